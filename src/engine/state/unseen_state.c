#include "engine/state/unseen_state.h"

#include "base/json_member.h"
#include "engine/state/queue_json.h"

#include <string.h>

/* A reason of a later release is unknown, and reads as none. */
static enum feedback parse_reason(struct span name) {
    for (enum feedback f = 0; f < FEEDBACK_COUNT; f++) {
        if (feedback_hides_failures(f) && span_equal_str(name, unseen_failures_texts(f)->name))
            return f;
    }
    return FEEDBACK_SETTLEMENTS;
}

struct unseen_failures unseen_state_read(struct span alert_state) {
    static const char name[] = UNSEEN_FAILURES_MEMBER;
    if (alert_state.n == 0 || memmem(alert_state.p, alert_state.n, name, sizeof name - 1) == NULL)
        return (struct unseen_failures){0};
    struct json *state = json_parse_stored(alert_state);
    const struct json *v = json_get(state, name);
    const struct unseen_failures u = {.reason = parse_reason(member_text(v, "reason")),
                                      .changed_at = member_integer(v, "changed_at", 0),
                                      .is_announced = member_is_true(v, "announced"),
                                      .is_dismissed = member_is_true(v, "dismissed")};
    json_free(state);
    return u;
}

void unseen_state_write(struct unseen_failures u, struct record_queue *r, struct buf *storage) {
    struct json_writer w;
    queue_json_begin_without(r, UNSEEN_FAILURES_MEMBER, &w, storage);
    if (feedback_hides_failures(u.reason) || u.is_announced || u.is_dismissed) {
        json_name(&w, UNSEEN_FAILURES_MEMBER);
        json_begin(&w, '{');
        if (feedback_hides_failures(u.reason))
            member_put_text(&w, "reason", span_str(unseen_failures_texts(u.reason)->name));
        member_put_number(&w, "changed_at", (uint64_t)u.changed_at);
        json_name(&w, "announced");
        json_put_bool(&w, u.is_announced);
        json_name(&w, "dismissed");
        json_put_bool(&w, u.is_dismissed);
        json_end(&w, '}');
    }
    queue_json_finish(r, &w, storage);
}
