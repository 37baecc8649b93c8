/* The doctor's checks of a queue's owner and alerts. */
#include "doctor/check.h"

#include "base/mem.h"

#include <stdlib.h>

bool doctor_has_alert(const struct doctor_queue *q, enum alert_kind kind) {
    struct alert *alerts = mem_alloc(ALERTS_EFFECTIVE_MAX * sizeof *alerts);
    const size_t count = alerts_read(q->texts->alerts, alerts, ALERTS_EFFECTIVE_MAX);
    bool is_found = false;
    for (size_t i = 0; i < count; i++)
        is_found |= alerts[i].kind == kind;
    free(alerts);
    return is_found;
}

void doctor_check_care(struct check *c) {
    if (c->q->texts->owner.n > 0 || span_equal_str(c->q->name, ALERTS_QUEUE))
        return;
    if (c->q->texts->alerts.n == 0) {
        buf_add_str(&c->fact, "the queue has no alert and no owner");
        buf_add_str(&c->fix,
                    "set owner: NAME, and give the server a pager and a chat, as nixie init does");
        tell(c, "D11", SEVERITY_INFO);
    } else {
        buf_add_str(&c->fact, "the queue has alerts but no owner");
        buf_add_str(&c->fix, "set owner: NAME");
        tell(c, "D21", SEVERITY_INFO);
    }
}

void doctor_check_sharer(struct check *c) {
    if (c->q->sharer.n == 0)
        return;
    put_text(&c->fact, "its dead letters and those of ", c->q->sharer, ", owned by ");
    buf_add_span(&c->fact, c->q->sharer_owner);
    put_text(&c->fact, ", all go to ", c->q->texts->target, "; it is owned by ");
    buf_add_span(&c->fact, c->q->texts->owner);
    buf_add_str(&c->fix, "use a separate dead_target for each owner");
    tell(c, "D22", SEVERITY_WARN);
}
