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

static bool shows_failure_of(struct engine *e, const struct message_new *m, const struct slot *s) {
    const struct attempt_marks marks = attempt_marks_read(m);
    if (!attempt_shows_new_failure(&marks, &(struct attempt_marks){0}))
        return false;
    if (s->state == STATE_PROCESSING && marks.error != 0) /* it may have failed like that before */
        return true;
    struct buf storage = {.max = SIZE_MAX}, headers = {.max = SIZE_MAX};
    struct record_message stored;
    struct message_view v = {0};
    read_message_but(e, s, LIMIT_PAYLOAD_AT_ONCE, &storage, &stored);
    view_set_record(&v, &stored);
    const struct attempt_marks original = attempt_marks_read(
        &(struct message_new){.payload = v.payload.p != NULL ? v.payload : m->payload,
                              .headers = view_headers(&v, &headers),
                              .key = v.key,
                              .envelope = v.envelope});
    buf_release(&headers);
    buf_release(&storage);
    return attempt_shows_new_failure(&marks, &original);
}

/* A consumer may publish on another connection, or acknowledge first. Then only a new failure tells its copy from a duplicate. */
static bool is_retry_of(const struct batch *b, const struct message_new *m, const struct slot *s) {
    const struct publisher *publisher = &b->request->publisher;
    if (s->state == STATE_PROCESSING && publisher->holds != NULL &&
        publisher->holds(publisher, s->id))
        return true;
    const bool has_been_received = s->deliveries > 0 || slot_letter(&b->engine->st, s) != NULL;
    return has_been_received && shows_failure_of(b->engine, m, s);
}

bool batch_is_duplicate(const struct batch *b, size_t message, const struct queue *q) {
    const struct engine_state *st = &b->engine->st;
    const struct message_new *m = &b->request->messages[message];
    const uint64_t original = batch_find_original(b, message, q);
    if (original == 0)
        return false;
    const struct slot *s = slot_at(st, slot_find(st, original));
    if (allows_exceptions(b, m) && (is_cancelled(st, s) || is_retry_of(b, m, s)))
        return false;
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

/* Moves the copies for the queue at `place` to the end of those that stay, and returns that end. */
static struct copy *keep_copies(struct copy *kept_end, const struct copy *end, uint32_t place) {
    for (struct copy *c = kept_end; c < end; c++) {
        if (c->queue->place != place)
            continue;
        const struct copy kept = *c;
        *c = *kept_end;
        *kept_end++ = kept;
    }
    return kept_end;
}

/* The original's copies have consecutive ids, and the same route gives as many of them. */
void batch_remove_duplicates(struct batch *b, size_t message, size_t first, uint64_t original) {
    const struct engine_state *st = &b->engine->st;
    const struct message_new *m = &b->request->messages[message];
    const size_t count = b->count - first;
    size_t kept = 0;
    for (uint64_t id = original; id < original + count && allows_exceptions(b, m); id++) {
        const uint32_t i = slot_find(st, id);
        const struct slot *s = i != 0 ? slot_at(st, i) : NULL;
        struct copy *copies = b->copies + first;
        if (s != NULL && is_cancelled(st, s) && is_copy_of(b->engine, s, original))
            kept = (size_t)(keep_copies(copies + kept, copies + count, s->queue) - copies);
        else if (s != NULL && is_retry_of(b, m, s) && is_copy_of(b->engine, s, original))
            return;
    }
    while (b->count > first + kept)
        changed_message_free(b->copies[--b->count].changed);
    if (kept == 0)
        batch_note_duplicate(b, message, original);
}
