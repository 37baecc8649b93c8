/* The doctor's checks of the queues that receive dead letters and redrives. */
#include "base/shell.h"
#include "doctor/check.h"

#include <inttypes.h>

void doctor_check_target(struct check *c) {
    struct span target = c->q->texts->target;
    switch (c->q->target) {
    case TARGET_FINE:
        return;
    case TARGET_MISSING:
        put_text(&c->fact, "its dead_target ", target,
                 " does not exist: dead letters stay in this queue");
        buf_add_str(&c->fix, "echo '{}' | nixie queues ");
        shell_put_argument(&c->fix, target);
        buf_add_str(&c->fix, " --put -");
        break;
    case TARGET_REFUSES:
        put_text(&c->fact, "its dead_target ", target,
                 " does not list it in allow_from: dead letters stay in this queue");
        put_text(&c->fix, "name ", c->q->name, " in allow_from of ");
        buf_add_span(&c->fix, target);
        break;
    case TARGET_MOVES_ON:
        put_text(&c->fact, "its dead_target ", target,
                 " has a dead_target of its own: dead letters can be forwarded again");
        put_text(&c->fix, "set dead_target: null in the policy of ", target, "");
        break;
    case TARGET_PAUSED:
        put_text(&c->fact, "its dead_target ", target, " is paused: dead letters accumulate there");
        buf_add_str(&c->fix, "nixie resume ");
        shell_put_argument(&c->fix, target);
        tell(c, "D15", SEVERITY_WARN);
        return;
    }
    tell(c, "D07", SEVERITY_WARN);
}

void doctor_check_redrive(struct check *c, const struct doctor_redrive *r) {
    if (r->number == 0)
        return;
    buf_printf(&c->fact, "redrive %" PRIu32 " sends messages to ", r->number);
    put_text(&c->fact, "", r->to, r->is_missing ? ", which does not exist" : ", which is paused");
    if (r->is_missing) {
        buf_printf(&c->fix, "nixie jobs %" PRIu32 " --cancel", r->number);
    } else {
        buf_add_str(&c->fix, "nixie resume ");
        shell_put_argument(&c->fix, r->to);
    }
    tell(c, "D15", SEVERITY_WARN);
}
