#include "push/history.h"

#include "base/json_member.h"
#include "engine/alert_state.h"
#include "engine/queues.h"

#include <stdio.h>
#include <sys/param.h>

enum { SEVERAL_MESSAGES = 3 };
/* The shortest times between two records of one queue: after a failure has begun or ended, and otherwise. */
enum { STORE_CHANGE_MS = 60 * 1000, STORE_CALLS_MS = 10 * 60 * 1000 };

struct endpoint_history endpoint_history_read(const struct queue_view *q) {
    struct json *state = json_parse_stored(q->alert_state);
    const struct json *member = json_get(state, ENDPOINT_HISTORY_MEMBER);
    const struct endpoint_times times = {
        .called_at = member_integer(member, "called_at", 0),
        .succeeded_at =
            member_integer(member, "succeeded_at", q->ledger.succeeded > 0 ? q->created_at : 0),
        .failing_since = member_integer(member, "failing_since", 0),
        .has_failed_several = member_is_true(member, "has_failed_several")};
    json_free(state);
    return (struct endpoint_history){.times = times, .stored = times};
}

void endpoint_history_note_call(struct endpoint_history *h, struct span error_class,
                                bool is_first_delivery, int64_t now) {
    h->times.called_at = now;
    if (error_class.n == 0) {
        h->times.succeeded_at = now;
        h->times.failing_since = 0;
        h->times.has_failed_several = false;
        h->new_failures = 0;
        h->error_class[0] = '\0';
        return;
    }
    snprintf(h->error_class, sizeof h->error_class, "%.*s", (int)error_class.n,
             (const char *)error_class.p);
    if (!is_first_delivery)
        return;
    if (h->times.failing_since == 0)
        h->times.failing_since = now;
    h->times.has_failed_several |= ++h->new_failures >= SEVERAL_MESSAGES;
}

void endpoint_history_limit(struct endpoint_history *h, int64_t now) {
    h->times.called_at = MIN(h->times.called_at, now);
    h->times.succeeded_at = MIN(h->times.succeeded_at, now);
    h->times.failing_since = MIN(h->times.failing_since, now);
    h->stored_at = MIN(h->stored_at, now);
}

static bool is_store_due(const struct endpoint_history *h, int64_t now) {
    if (h->times.failing_since != h->stored.failing_since ||
        h->times.has_failed_several != h->stored.has_failed_several)
        return now - h->stored_at >= STORE_CHANGE_MS;
    return h->times.called_at != h->stored.called_at && now - h->stored_at >= STORE_CALLS_MS;
}

bool endpoint_history_store(struct endpoint_history *h, struct engine *e, struct span queue,
                            int64_t now) {
    if (!is_store_due(h, now))
        return false;
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_number(&w, "called_at", (uint64_t)h->times.called_at);
    member_put_number(&w, "succeeded_at", (uint64_t)h->times.succeeded_at);
    member_put_number(&w, "failing_since", (uint64_t)h->times.failing_since);
    json_name(&w, "has_failed_several");
    json_put_bool(&w, h->times.has_failed_several);
    json_end(&w, '}');
    if (engine_set_alert_member(e, queue, ENDPOINT_HISTORY_MEMBER, buf_span(&text)) == OK)
        h->stored = h->times;
    h->stored_at = now;
    buf_release(&text);
    return true;
}
