#include "app/leadership.h"

#include "app/cluster.h"
#include "base/clock.h"
#include "base/logging.h"

#include <stddef.h>

/* A former leader does not ask for the role back for this long. Otherwise nodes that cannot reach each other, or a
 * preferred leader with a recurring fault, would swap roles all the time. */
#define YIELD_MS (5 * 60 * 1000)

void leadership_stand_by(const struct leadership *l, struct cluster *c, int64_t now,
                         bool is_cut_off) {
    cluster_say_cut_off(c, is_cut_off && now >= l->yields_until);
    cluster_request_lead(c, l->is_preferred && now >= l->requests_at);
}

const char *leadership_successor(struct leadership *l, struct cluster *c, int64_t now,
                                 bool is_full) {
    const char *cut_off = cluster_cut_off(c);
    if (cut_off != NULL) {
        log_warn("cluster: clients of node %s can't reach this one", cut_off);
        l->yields_until = now + YIELD_MS;
        cluster_set_resign_reason(c, FAILOVER_UNREACHABLE);
        return cut_off;
    }
    if (is_full && cluster_has_room_elsewhere(c)) {
        cluster_set_resign_reason(c, FAILOVER_DISK_FULL);
        return "";
    }
    const char *requester = l->is_preferred ? NULL : cluster_lead_requester(c);
    if (requester != NULL) {
        log_info("cluster: node %s is the preferred leader", requester);
        cluster_set_resign_reason(c, FAILOVER_PREFERRED);
    }
    return requester;
}

void leadership_lost(struct leadership *l, int64_t now, bool by_operator) {
    if (l->requests_at != TIME_NEVER)
        l->requests_at = by_operator ? TIME_NEVER : now + YIELD_MS;
}
