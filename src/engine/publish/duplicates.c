#include "engine/publish/duplicates.h"

#include "engine/store/envelopes.h"
#include "engine/store/key_hashes.h"
#include "engine/store/read.h"
#include "model/dialect/attempt.h"
#include "model/retry_key.h"

uint64_t batch_find_original(const struct batch *b, size_t message, const struct queue *q) {
    const struct span key = b->request->messages[message].idempotency_key;
    return key.n == 0 ? 0
           : b->topic ? find_topic_key(b->engine, b->topic->number, key, b->now)
                      : find_queue_key(b->engine, q->number, key, b->now);
}

void batch_note_duplicate(const struct batch *b, size_t message, uint64_t original) {
    if (b->results[message].queues == 0)
        b->results[message] = (struct enqueued){.id = original, .duplicate = true};
}

/* A library's own key repeats a single call, which must not undo a cancellation that has overtaken it. */
static bool allows_exceptions(const struct batch *b, const struct message_new *m) {
    return !b->request->deduplicates_strictly &&
           retry_key_window_ms(m->idempotency_key, INT64_MAX) == INT64_MAX;
}

static bool is_cancelled(const struct engine_state *st, const struct slot *s) {
    return s->state == STATE_DISCARDED && slot_extra(st, s)->reason == REASON_MANUAL;
}

/* The id of the delivery whose headers these repeat, or 0. */
static int64_t copied_id(struct span headers) {
    struct json *all = json_parse_container(headers);
    const struct json *value = json_get(all, ORIGINAL_HEADER);
    const int64_t id = json_is(value, JSON_INTEGER) ? json_integer(value) : 0;
    json_free(all);
    return id;
}

/* What a published message shows of an earlier delivery. */
struct retry_signs {
    const struct message_new *message;
    int64_t copied_id;
    struct attempt_marks marks;
};

static struct retry_signs read_retry_signs(const struct message_new *m) {
    return (struct retry_signs){m, copied_id(m->headers), attempt_marks_read(m)};
}

/* True if the message is a copy of another delivery than `s` is, or shows a failure that is new. */
static bool differs_as_retry(struct engine *e, const struct retry_signs *signs,
                             const struct slot *s) {
    const int64_t copied = signs->copied_id;
    const bool shows_failure = (s->deliveries > 0 || slot_letter(&e->st, s) != NULL) &&
                               attempt_shows_new_failure(&signs->marks, &(struct attempt_marks){0});
    if (copied == 0 && !shows_failure)
        return false;
    struct buf storage = {.max = SIZE_MAX}, headers = {.max = SIZE_MAX};
    struct record_message stored;
    struct message_view v = {0};
    read_message_but(e, s, LIMIT_PAYLOAD_AT_ONCE, &storage, &stored);
    view_set_record(&v, &stored);
    const struct message_new earlier = {.payload = v.payload.p != NULL ? v.payload
                                                                       : signs->message->payload,
                                        .headers = view_headers(&v, &headers),
                                        .key = v.key,
                                        .envelope = v.envelope};
    const struct attempt_marks earlier_marks = attempt_marks_read(&earlier);
    const bool differs =
        (copied != 0 && copied != copied_id(earlier.headers)) ||
        (shows_failure && attempt_shows_new_failure(&signs->marks, &earlier_marks));
    buf_release(&headers);
    buf_release(&storage);
    return differs;
}

/* `s` has the key. A consumer that writes new headers is recognized by its channel, or by the failure that they show. */
static bool is_retry_of(const struct batch *b, const struct retry_signs *signs,
                        const struct slot *s) {
    const struct publisher *p = &b->request->publisher;
    return (s->state == STATE_PROCESSING && p->holds != NULL && p->holds(p->channel, s->id)) ||
           differs_as_retry(b->engine, signs, s);
}

bool batch_is_duplicate(const struct batch *b, size_t message, const struct queue *q) {
    const struct engine_state *st = &b->engine->st;
    const struct message_new *m = &b->request->messages[message];
    const uint64_t original = batch_find_original(b, message, q);
    if (original == 0)
        return false;
    const struct slot *s = slot_at(st, slot_find(st, original));
    if (allows_exceptions(b, m)) {
        const struct retry_signs signs = read_retry_signs(m);
        if (is_cancelled(st, s) || is_retry_of(b, &signs, s))
            return false;
    }
    batch_note_duplicate(b, message, original);
    return true;
}

static bool is_copy_of(struct engine *e, const struct slot *s, uint64_t original) {
    if (s->id == original)
        return true;
    struct buf storage = {.max = SIZE_MAX};
    struct record_message stored;
    read_message_head(e, s, &storage, &stored);
    buf_release(&storage);
    return stored.publish_id == original;
}

struct hash128 replacement_key_hash(const struct batch *b, const struct copy *c) {
    const struct span key = b->request->messages[c->message].idempotency_key;
    return key_hash_in_queue(c->queue->number, key_hash(b->topic->number, key));
}

/* Marks the copies for the queue of `s`, unless the original's copy there has a replacement that is not cancelled. */
static void mark_replacements(const struct batch *b, size_t first, const struct slot *s) {
    const struct engine_state *st = &b->engine->st;
    for (struct copy *c = b->copies + first; c < b->copies + b->count; c++) {
        if (c->queue->place != s->queue)
            continue;
        const uint64_t newer = key_find(st, replacement_key_hash(b, c), b->now);
        c->is_replacement = newer < s->id || is_cancelled(st, slot_at(st, slot_find(st, newer)));
    }
}

/* The original's copies have consecutive ids, and the same route gives as many of them. Returns true for a retry. */
static bool examine_copies(const struct batch *b, const struct message_new *m, size_t first,
                           uint64_t original) {
    const struct engine_state *st = &b->engine->st;
    const struct retry_signs signs = read_retry_signs(m);
    if (slot_find(st, original) == 0 && signs.copied_id != 0)
        return true;
    for (uint64_t id = original; id < original + b->count - first; id++) {
        const uint32_t i = slot_find(st, id);
        const struct slot *s = i != 0 ? slot_at(st, i) : NULL;
        if (s != NULL && is_retry_of(b, &signs, s) && is_copy_of(b->engine, s, original))
            return true;
        if (s != NULL && is_cancelled(st, s) && is_copy_of(b->engine, s, original))
            mark_replacements(b, first, s);
    }
    return false;
}

void batch_remove_duplicates(struct batch *b, size_t message, size_t first, uint64_t original) {
    const struct message_new *m = &b->request->messages[message];
    if (allows_exceptions(b, m) && examine_copies(b, m, first, original))
        return;
    size_t kept = first;
    for (size_t i = first; i < b->count; i++) {
        if (b->copies[i].is_replacement)
            b->copies[kept++] = b->copies[i];
        else
            changed_message_free(b->copies[i].changed);
    }
    for (size_t i = first; kept == b->count && i < kept; i++) /* a new publish takes over the key */
        b->copies[i].is_replacement = false;
    b->count = kept;
    if (kept == first)
        batch_note_duplicate(b, message, original);
}
