#include "engine/inspect/republish_index.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/context.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/schedule_records.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>

enum {
    ENTRIES_MIN = 256,
    UNREAD_MAX = 256, /* small messages that a publish reads without yielding */
    LONG_DELIVERY_MS = 1000,
};

static uint64_t content_of(void *ctx, uint32_t i) {
    return ((struct republish_index *)ctx)->entries[i].marks.content;
}

static uint32_t *content_link(void *ctx, uint32_t i) {
    return &((struct republish_index *)ctx)->entries[i].next_by_content;
}

static uint64_t identity_of(void *ctx, uint32_t i) {
    return ((struct republish_index *)ctx)->entries[i].identity;
}

static uint32_t *identity_link(void *ctx, uint32_t i) {
    return &((struct republish_index *)ctx)->entries[i].next_by_identity;
}

static void clear_tables(struct republish_index *x) {
    hash_index_release(&x->by_content);
    hash_index_release(&x->by_identity);
    hash_index_init(&x->by_content, x, content_of, content_link);
    hash_index_init(&x->by_identity, x, identity_of, identity_link);
}

void republish_index_init(struct republish_index *x) {
    *x = (struct republish_index){.message = {.max = SIZE_MAX}};
    clear_tables(x);
}

void republish_index_release(struct republish_index *x) {
    hash_index_release(&x->by_content);
    hash_index_release(&x->by_identity);
    buf_release(&x->message);
    free(x->entries);
    free(x->candidates);
}

bool republish_matters(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return slot_is_followed(&e->st, s) || q->effective.counts_requeues ||
           (e->st.schedule_count > 0 && message_is_scheduled_run(e, s->id)) ||
           (q->effective.base.order == ORDER_PARK && slot_line_place(&e->st, s)) ||
           (q->extensions && policy_extension(q->extensions, "mask"));
}

static bool is_noted(const struct engine *e, const struct slot *s) {
    return e->st.topology.has_had_error_queues || republish_matters(e, s);
}

/* NULL if the entry is stale. */
static const struct slot *slot_of(const struct engine *e, const struct in_flight *entry) {
    const uint32_t i = entry->delivery.id ? slot_find(&e->st, entry->delivery.id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    /* A letter that goes to a broker is in processing too, with the count of its last delivery. */
    const bool is_held = s && s->state == STATE_PROCESSING && !slot_extra(&e->st, s)->is_outbound;
    return is_held && s->deliveries == entry->delivery.number && is_noted(e, s) ? s : NULL;
}

/* -- twins ------------------------------------------------------------------------------------- */

/* Covers every fact that a match uses. A letter has further ones, and so has a message whose queue may be a relay. */
static uint64_t hash_identity(const struct engine *e, const struct slot *s,
                              const struct in_flight *entry) {
    const struct attempt_marks *m = &entry->marks;
    const bool is_unique =
        slot_letter(&e->st, s) || queue_at(&e->st, s->queue)->ledger.accepted == 0;
    const uint64_t facts[] = {is_unique ? s->id : 0,
                              s->queue,
                              (uintptr_t)entry->connection,
                              m->content,
                              m->ids,
                              m->retries,
                              m->error,
                              m->died_in,
                              m->has_retry_stamp,
                              m->is_audit,
                              m->is_failure,
                              m->is_in_error_queue};
    return hash64(span_of(m->labels, m->label_count * sizeof *m->labels),
                  hash64(span_of(facts, sizeof facts), 0));
}

static void link_entry(struct republish_index *x, uint32_t i) {
    struct in_flight *entry = &x->entries[i];
    entry->next_twin = 0;
    uint32_t first = hash_index_first(&x->by_identity, entry->identity);
    while (first && x->entries[first].identity != entry->identity)
        first = x->entries[first].next_by_identity;
    if (!first) {
        hash_index_add(&x->by_content, i);
        hash_index_add(&x->by_identity, i);
        return;
    }
    struct in_flight *head = &x->entries[first];
    x->entries[head->next_twin ? head->last_twin : first].next_twin = i;
    head->last_twin = i;
}

/* Restores I3. False if none of the twins is left. */
static bool skip_stale_twins(const struct engine *e, struct in_flight *head) {
    while (!slot_of(e, head)) {
        if (!head->next_twin)
            return false;
        struct in_flight *twin = &e->republish->entries[head->next_twin];
        head->delivery = twin->delivery;
        head->next_twin = twin->next_twin;
        twin->delivery.id = 0;
    }
    return true;
}

/* -- adding ------------------------------------------------------------------------------------ */

/* Removes stale entries, and leaves room for as many new ones as remain. */
static void compact(const struct engine *e, struct republish_index *x) {
    const uint32_t count = x->count, indexed = x->indexed;
    clear_tables(x);
    x->count = x->indexed = 0;
    for (uint32_t i = 1; i <= count; i++) {
        if (!slot_of(e, &x->entries[i]))
            continue;
        x->entries[++x->count] = x->entries[i];
        if (i <= indexed)
            link_entry(x, ++x->indexed);
    }
    x->cap = 2 * x->count + ENTRIES_MIN;
    x->entries = mem_grow(x->entries, (x->cap + (size_t)1) * sizeof *x->entries);
}

bool republish_index_add(struct engine *e, const struct slot *s, const void *connection) {
    struct republish_index *x = e->republish;
    if (!is_noted(e, s))
        return false;
    if (x->count == x->cap)
        compact(e, x);
    x->entries[++x->count] = (struct in_flight){
        .delivery = {.id = s->id, .sequence = ++x->claims, .number = (uint32_t)s->deliveries},
        .connection = connection};
    return true;
}

/* With a budget, it returns false if that is spent or the message is uncached. */
static bool read_next(struct engine *e, struct time_budget *budget) {
    struct republish_index *x = e->republish;
    struct in_flight *entry = &x->entries[x->indexed + 1];
    const struct slot *s = slot_of(e, entry);
    if (s && budget && !message_may_read(e, s, PREFETCH_RECORD | PREFETCH_LARGE_PAYLOAD, budget))
        return false;
    x->indexed++;
    if (!s) {
        entry->delivery.id = 0;
        return true;
    }
    struct record_message m;
    read_message(e, s, &x->message, &m);
    entry->marks = attempt_marks_read(&(struct message_new){
        .payload = m.payload, .headers = m.headers, .key = m.key, .envelope = m.envelope});
    entry->marks.is_in_error_queue = queue_is_declared_dlq(queue_at(&e->st, s->queue));
    entry->marks.is_retry = s->is_resent && slot_letter(&e->st, s)->has_failed;
    entry->identity = hash_identity(e, s, entry);
    link_entry(x, x->indexed);
    return true;
}

static bool read_all(struct engine *e, struct time_budget *budget) {
    while (e->republish->indexed < e->republish->count)
        if (!read_next(e, budget))
            return false;
    return true;
}

/* While a copy waits for the index, an acknowledgement on another connection can overtake it. */
int64_t republish_index_step(struct engine *e, int64_t now) {
    const struct republish_index *x = e->republish;
    if (x->count - x->indexed <= UNREAD_MAX || !e->st.topology.has_had_error_queues)
        return TIME_NEVER;
    for (struct time_budget budget = engine_budget(e); x->count - x->indexed > UNREAD_MAX;) {
        const struct slot *s = slot_of(e, &x->entries[x->indexed + 1]);
        if (s && now < (int64_t)s->updated_at + LONG_DELIVERY_MS)
            return (int64_t)s->updated_at + LONG_DELIVERY_MS;
        if (!read_next(e, &budget))
            return budget.is_spent ? now : now + PREFETCH_RETRY_MS;
    }
    return TIME_NEVER;
}

/* -- searching --------------------------------------------------------------------------------- */

size_t republish_index_search(struct engine *e, uint64_t content) {
    struct republish_index *x = e->republish;
    (void)read_all(e, NULL);
    if (!x->candidates)
        x->candidates = mem_alloc(REPUBLISH_CANDIDATES_MAX * sizeof *x->candidates);
    size_t count = 0;
    for (uint32_t i = hash_index_first(&x->by_content, content), next;
         i && count < REPUBLISH_CANDIDATES_MAX; i = next) {
        struct in_flight *entry = &x->entries[i];
        next = entry->next_by_content;
        if (entry->marks.content != content)
            continue;
        if (skip_stale_twins(e, entry)) {
            x->candidates[count++] =
                (struct copy_candidate){.handle = i, .sequence = entry->delivery.sequence};
        } else {
            hash_index_remove(&x->by_content, i);
            hash_index_remove(&x->by_identity, i);
        }
    }
    return count;
}

const struct slot *republish_candidate(const struct engine *e, size_t index) {
    const struct republish_index *x = e->republish;
    return slot_at(&e->st, slot_find(&e->st, x->entries[x->candidates[index].handle].delivery.id));
}

bool republish_prefetch(struct engine *e, const struct message_new *m) {
    struct republish_index *x = e->republish;
    /* A postponed publish must gain on the consumers. */
    const uint64_t new_claims =
        x->claims_at_postponement ? x->claims - x->claims_at_postponement : 0;
    struct time_budget budget = engine_budget(e);
    budget.guaranteed = (UNREAD_MAX + new_claims) * COST_READ;
    const bool is_read = read_all(e, &budget);
    x->claims_at_postponement = is_read ? 0 : x->claims;
    if (!is_read)
        return false;
    for (size_t i = 0, count = republish_index_search(e, attempt_content(m)); i < count; i++)
        if (!message_prefetch_in_order(e, republish_candidate(e, i), PREFETCH_VIEW))
            return false;
    return true;
}

bool republish_may_have_content(const struct engine *e, uint64_t content) {
    const struct republish_index *x = e->republish;
    uint32_t i = hash_index_first(&x->by_content, content);
    while (i && x->entries[i].marks.content != content)
        i = x->entries[i].next_by_content;
    return i != 0 || x->indexed < x->count;
}

bool republish_has_content(struct engine *e, const struct message_new *m) {
    (void)read_all(e, NULL);
    return republish_may_have_content(e, attempt_content(m));
}
