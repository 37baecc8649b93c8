/* What the API and the alerts may ask of a cluster node (service/cluster.h). */
#include "app/serve_int.h"

#include "net/loop.h"
#include "replica/members.h"

#include <stdio.h>
#include <string.h>

static void look_at_cluster(const struct service *s, struct cluster_view *ret) {
    const struct serve *v = (const struct serve *)(const void *)s; /* its first member */
    cluster_look(v->cluster, ret);
}

/* It begins when the request that wants it is out of hand: draining closes connections. */
static enum hand_over hand_over(struct service *s, const char *name) {
    struct serve *v = (struct serve *)(void *)s;
    struct cluster_view view;
    cluster_look(v->cluster, &view);
    for (unsigned i = 0; i < view.count; i++) {
        const struct cluster_node *n = &view.nodes[i];
        if (strcmp(n->name, name) != 0)
            continue;
        if (n->leads || n->is_away || n->is_full || n->is_incomplete)
            return n->leads ? HAND_OVER_LEADS : HAND_OVER_UNFIT;
        snprintf(v->successor, sizeof v->successor, "%s", name);
        v->is_handing_over = true;
        leadership_lost(&v->leadership, loop_now(s->loop), true);
        return HAND_OVER_BEGINS;
    }
    return HAND_OVER_UNKNOWN;
}

static enum err remove_member(struct service *s, struct span name, const struct act *act) {
    struct serve *v = (struct serve *)(void *)s;
    return members_remove(cluster_replica(v->cluster), service_now(s), name, act);
}

static void inherit_member(struct service *s, struct span name, int64_t missing_ms) {
    struct serve *v = (struct serve *)(void *)s;
    members_inherit(cluster_replica(v->cluster), name, missing_ms);
}

const struct cluster_calls serve_cluster_calls = {.look = look_at_cluster,
                                                  .hand_over = hand_over,
                                                  .remove_member = remove_member,
                                                  .inherit_member = inherit_member};
