#include "engine/lifecycle/republish.h"

#include "base/mem.h"
#include "engine/storage/prefetch_int.h"
#include "model/metadata/told.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>

#define ENTRIES_MIN 256
#define CANDIDATES_MAX 1024 /* with equal content */

struct in_flight {
    uint64_t id; /* 0 once it was taken */
    uint32_t delivery, next;
    struct attempt_marks marks;
};

static uint64_t hash_of(void *ctx, uint32_t i) {
    return ((struct republish_index *)ctx)->entries[i].marks.content;
}

static uint32_t *link_of(void *ctx, uint32_t i) {
    return &((struct republish_index *)ctx)->entries[i].next;
}

void republish_index_init(struct republish_index *x) {
    *x = (struct republish_index){.message = {.max = SIZE_MAX}};
    hash_index_init(&x->by_content, x, hash_of, link_of);
}

void republish_index_release(struct republish_index *x) {
    hash_index_release(&x->by_content);
    buf_release(&x->message);
    free(x->entries);
}

static bool matters(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return s->is_resent || q->effective.retries_rejected ||
           (q->effective.base.order == ORDER_PARK && slot_line_place(&e->st, s)) ||
           (q->extensions && policy_extension(q->extensions, "mask"));
}

/* NULL if the entry is stale. */
static const struct slot *slot_of(const struct engine *e, const struct in_flight *entry) {
    const uint32_t i = entry->id ? slot_find(&e->st, entry->id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    /* A letter that goes to a broker is in processing too, with the count of its last delivery. */
    const bool is_held = s && s->state == STATE_PROCESSING && !slot_extra(&e->st, s)->is_outbound;
    return is_held && s->deliveries == entry->delivery && matters(e, s) ? s : NULL;
}

/* Removes stale entries, and leaves room for as many new ones as remain. */
static void compact(const struct engine *e, struct republish_index *x) {
    const uint32_t count = x->count, indexed = x->indexed;
    hash_index_release(&x->by_content);
    hash_index_init(&x->by_content, x, hash_of, link_of);
    x->count = x->indexed = 0;
    for (uint32_t i = 1; i <= count; i++) {
        if (!slot_of(e, &x->entries[i]))
            continue;
        x->entries[++x->count] = x->entries[i];
        if (i <= indexed)
            hash_index_add(&x->by_content, ++x->indexed);
    }
    x->cap = 2 * x->count + ENTRIES_MIN;
    x->entries = mem_grow(x->entries, (x->cap + (size_t)1) * sizeof *x->entries);
}

void republish_note_claim(struct engine *e, struct slot *s) {
    struct republish_index *x = &e->republish;
    if (!matters(e, s))
        return;
    s->has_successor = false;
    x->has_had_retry_rejected |= queue_at(&e->st, s->queue)->effective.retries_rejected;
    if (x->count == x->cap)
        compact(e, x);
    x->entries[++x->count] = (struct in_flight){.id = s->id, .delivery = (uint32_t)s->deliveries};
}

bool republish_is_possible(const struct engine *e, const struct message_new *m) {
    const struct republish_index *x = &e->republish;
    const bool has_resent = e->st.resent_in_flight > 0;
    if (x->count == 0)
        return false;
    if ((has_resent && m->headers.n > 0) ||
        (x->has_had_retry_rejected && told_is_failure(m->headers)))
        return true; /* it may report a final failure */
    return (has_resent || x->has_had_retry_rejected || m->key.n > 0 ||
            e->st.topology.has_had_masks) &&
           attempt_may_be_retry(m);
}

/* False if it stopped at an uncached message. */
static bool read_noted(struct engine *e, struct republish_index *x, enum prefetch_parts parts) {
    while (x->indexed < x->count) {
        struct in_flight *entry = &x->entries[x->indexed + 1];
        const struct slot *s = slot_of(e, entry);
        if (s && !message_prefetch_in_order(e, s, parts))
            return false;
        x->indexed++;
        if (!s) {
            entry->id = 0;
            continue;
        }
        struct record_message m;
        read_message(e, s, &x->message, &m);
        entry->marks = attempt_marks_read(&(struct message_new){
            .payload = m.payload, .headers = m.headers, .key = m.key, .envelope = m.envelope});
        entry->marks.is_in_error_queue = queue_at(&e->st, s->queue)->effective.is_error_queue;
        hash_index_add(&x->by_content, x->indexed);
    }
    return true;
}

bool republish_prefetch(struct engine *e, const struct message_new *m) {
    struct republish_index *x = &e->republish;
    struct attempt_marks copy = attempt_marks_read(m);
    if (!attempt_is_marked(&copy))
        return true;
    copy.is_in_error_queue = copy.is_failure; /* one of its destinations may be */
    bool is_cached = read_noted(e, x, PREFETCH_RECORD | PREFETCH_LARGE_PAYLOAD);
    for (uint32_t i = hash_index_first(&x->by_content, copy.content), n = 0;
         i && is_cached && n < CANDIDATES_MAX; i = x->entries[i].next, n++) {
        const struct slot *s = slot_of(e, &x->entries[i]);
        if (s && attempt_follows(&copy, &x->entries[i].marks))
            is_cached = message_prefetch_in_order(e, s, PREFETCH_VIEW);
    }
    return is_cached;
}

static bool may_write(const struct engine *e, const struct publisher *publisher,
                      const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return !goes_with_queue(q, true) &&
           publisher->may_write(publisher, span_of(q->name, q->name_bytes));
}

/* Among messages with equal content, equal ids decide, and then the earlier claim. */
static bool is_better(const struct in_flight *a, const struct in_flight *b, uint64_t ids) {
    return (a->marks.ids == ids) != (b->marks.ids == ids) ? a->marks.ids == ids : a < b;
}

const struct slot *republish_take_original(struct engine *e, const struct publisher *publisher,
                                           const struct attempt_marks *copy) {
    struct republish_index *x = &e->republish;
    (void)read_noted(e, x, PREFETCH_NONE);
    struct in_flight *best = NULL;
    uint32_t candidates = 0;
    for (uint32_t i = hash_index_first(&x->by_content, copy->content), next;
         i && candidates < CANDIDATES_MAX; i = next) {
        struct in_flight *entry = &x->entries[i];
        const struct slot *s = slot_of(e, entry);
        next = entry->next;
        candidates += s != NULL;
        if (!s)
            hash_index_remove(&x->by_content, i);
        else if (attempt_follows(copy, &entry->marks) &&
                 (!best || is_better(entry, best, copy->ids)) && may_write(e, publisher, s))
            best = entry;
    }
    if (!best)
        return NULL;
    const struct slot *original = slot_of(e, best);
    best->id = 0;
    return original;
}
