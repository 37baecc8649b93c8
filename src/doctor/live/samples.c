#include "doctor/live/samples.h"

#include "doctor/parked.h"
#include "engine/letters.h"
#include "engine/masking.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "model/content/mask.h"
#include "model/metadata/told.h"

/* Payloads come along when the key of a letter is read: when one reply has read so many bytes, it
     * looks at no further keys. */
enum { KEYS_READ_MAX = 8 * 1024 * 1024 };

bool round_look_at_keys(struct doctor_round *d, struct span name) {
    const struct letter_query query = {.queue = name, .limit = DOCTOR_KEYS};
    uint64_t ids[DOCTOR_KEYS];
    struct letter_page page;
    d->keys.looked_at = d->keys.count = 0;
    engine_letters(d->engine, d->now, &query, ids, &page);
    for (size_t i = 0; i < page.n && d->key_bytes < KEYS_READ_MAX; i++) {
        struct message_view m;
        if (!engine_prefetch_next(d->engine, ids + i, page.n - i, PREFETCH_VIEW))
            return false;
        if (engine_message_in_parts(d->engine, name, ids[i], &m, NULL) != OK)
            continue;
        d->key_bytes += m.payload.n + m.headers.n;
        engine_mask(d->engine, &m);
        bool is_shown = span_is_utf8(m.key) && !span_equal_str(m.key, MASK_PLACEHOLDER);
        doctor_add_key(&d->keys, is_shown ? m.key : (struct span){0});
    }
    return d->key_bytes < KEYS_READ_MAX;
}

/* False if it is absent or far behind other messages, or if `*bytes_read` is at its limit. */
static bool read_oldest(struct doctor_round *d, struct span name, enum state state,
                        size_t *bytes_read, struct message_view *ret) {
    struct list first = {.state = (int)state, .limit = 1};
    uint64_t id;
    size_t n = 0;
    if (*bytes_read >= KEYS_READ_MAX || !engine_list_some(d->engine, name, &first, &id, &n) ||
        n == 0 || !engine_prefetch(d->engine, &id, 1, PREFETCH_VIEW) ||
        engine_message_in_parts(d->engine, name, id, ret, NULL) != OK)
        return false;
    *bytes_read += ret->payload.n + ret->headers.n;
    return true;
}

bool round_keeps_failures(struct doctor_round *d, struct span name) {
    struct message_view m;
    return read_oldest(d, name, STATE_PENDING, &d->key_bytes, &m) && told_is_failure(m.headers);
}

void round_check_parked_messages(struct doctor_round *d, struct span name,
                                 struct role_verdict role) {
    struct queue_view q;
    if (engine_queue(d->engine, name, &q) != OK || q.ledger.accepted == 0 ||
        q.count[STATE_PENDING] <= q.moved_letters)
        return;
    struct doctor_parked parked = {.queue = name,
                                   .count = q.count[STATE_PENDING] - q.moved_letters,
                                   .is_error_queue = q.effective->is_error_queue,
                                   .has_role = q.effective->role == QUEUE_ROLE_DEAD_LETTERS};
    if (!effective_is_dlq(q.effective) && (role.has_workers || role.role == QUEUE_ROLE_DELAY))
        return;
    struct message_view oldest;
    parked.oldest = read_oldest(d, name, STATE_PENDING, &d->sample_bytes, &oldest) ? &oldest : NULL;
    doctor_check_parked(&parked, d->found, d->ctx);
}

/* A queue without an order does not track keys, so this samples its messages. A key may merely name a task or a tenant, and an
 * order would then stall the queue. */
void round_check_unordered_keys(struct doctor_round *d, struct span name) {
    static const enum state states[] = {STATE_PROCESSING, STATE_PENDING, STATE_SUCCEEDED};
    struct queue_view q;
    if (engine_queue_brief(d->engine, name, &q) != OK || q.effective->base.order != ORDER_NONE ||
        q.effective->base.is_fair || q.effective->protects)
        return;
    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        struct message_view m;
        if (!read_oldest(d, name, states[i], &d->sample_bytes, &m) || m.key.n == 0)
            continue;
        const struct finding f = {
            .code = "D135",
            .is_advisory = true,
            .severity = SEVERITY_INFO,
            .queue = name,
            .fact = span_str(
                "messages have keys that no setting uses, so messages with one key can run at once"),
            .fix = span_str(
                "set protect: true, which isolates a failing key; choose an order only if the messages of a key must wait for each other (docs/guides/ordering.md)"),
        };
        d->found(d->ctx, &f);
        return;
    }
}
