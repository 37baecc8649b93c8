#include "engine/inspect/republish.h"

#include "base/mem.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/context.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "model/metadata/told.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>

#define ENTRIES_MIN 256
#define OWN_RETRY_FORMAT 7  /* older nodes do not expect a dead letter that is open in a job */
#define CANDIDATES_MAX 1024 /* with equal content */
/* A periodic job repeats for ever, so a redrive waits only for a few repeats in a row, and not for slow ones. */
#define REPEATS_MAX 5
#define REPEAT_WAIT_MAX_MS (15 * 60 * 1000)

struct in_flight {
    uint64_t id; /* 0 once it was taken */
    uint32_t delivery, next;
    const void *connection; /* of its consumer, as in struct publisher */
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
    return slot_is_followed(&e->st, s) || q->effective.retries_rejected ||
           (q->effective.base.order == ORDER_PARK && slot_line_place(&e->st, s)) ||
           (q->extensions && policy_extension(q->extensions, "mask"));
}

static bool is_noted(const struct engine *e, const struct slot *s) {
    return e->st.topology.has_had_error_queues || matters(e, s);
}

/* NULL if the entry is stale. */
static const struct slot *slot_of(const struct engine *e, const struct in_flight *entry) {
    const uint32_t i = entry->id ? slot_find(&e->st, entry->id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    /* A letter that goes to a broker is in processing too, with the count of its last delivery. */
    const bool is_held = s && s->state == STATE_PROCESSING && !slot_extra(&e->st, s)->is_outbound;
    return is_held && s->deliveries == entry->delivery && is_noted(e, s) ? s : NULL;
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

void republish_note_claim(struct engine *e, struct slot *s, const void *connection) {
    struct republish_index *x = e->republish;
    struct queue *q = queue_at(&e->st, s->queue);
    if (q->is_lot_until_claim)
        q->has_resent_letters = q->is_lot_until_claim = false;
    if (!is_noted(e, s))
        return;
    s->has_successor = false;
    if (s->is_resent) {
        struct letter *l = slot_letter(&e->st, s);
        l->has_doubtful_copy = l->has_suspect_copy = l->has_lost_copy = false;
        if (l->died_at) { /* each redrive counts anew */
            l->repeats = 0;
            l->has_failed = false;
        }
    }
    x->has_had_retry_rejected |= queue_at(&e->st, s->queue)->effective.retries_rejected;
    if (x->count == x->cap)
        compact(e, x);
    x->entries[++x->count] = (struct in_flight){
        .id = s->id, .delivery = (uint32_t)s->deliveries, .connection = connection};
}

bool republish_is_possible(const struct engine *e, const struct queue *to,
                           const struct message_new *m) {
    const struct republish_index *x = e->republish;
    if (x->count == 0)
        return false;
    if (e->st.resent_in_flight > 0)
        return true;
    if (!x->has_had_retry_rejected && m->key.n == 0 && !e->st.topology.has_had_masks)
        return false;
    return to->effective.role == QUEUE_ROLE_DEAD_LETTERS || told_is_failure(m->headers) ||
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
        entry->marks.is_in_error_queue = queue_is_declared_dlq(queue_at(&e->st, s->queue));
        entry->marks.is_retry = s->is_resent && slot_letter(&e->st, s)->has_failed;
        hash_index_add(&x->by_content, x->indexed);
    }
    return true;
}

bool republish_prefetch(struct engine *e, const struct message_new *m) {
    struct republish_index *x = e->republish;
    const uint64_t content = attempt_content(m);
    bool is_cached = read_noted(e, x, PREFETCH_RECORD | PREFETCH_LARGE_PAYLOAD);
    for (uint32_t i = hash_index_first(&x->by_content, content), n = 0;
         i && is_cached && n < CANDIDATES_MAX; i = x->entries[i].next, n++) {
        const struct slot *s = slot_of(e, &x->entries[i]);
        if (s && x->entries[i].marks.content == content)
            is_cached = message_prefetch_in_order(e, s, PREFETCH_VIEW);
    }
    return is_cached;
}

bool republish_has_content(struct engine *e, const struct message_new *m) {
    struct republish_index *x = e->republish;
    (void)read_noted(e, x, PREFETCH_NONE);
    const uint64_t content = attempt_content(m);
    uint32_t i = hash_index_first(&x->by_content, content);
    while (i && x->entries[i].marks.content != content)
        i = x->entries[i].next;
    return i != 0;
}

static bool may_write(const struct engine *e, const struct publisher *publisher,
                      const struct slot *s) {
    const struct queue *q = republish_home(e, s);
    return !goes_with_queue(q, true) &&
           publisher->may_write(publisher, span_of(q->name, q->name_bytes));
}

/* NULL unless `s` is open in a job. */
static struct job *job_of(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return l && l->job_part == JOB_PART_OPEN ? job_by_number(&e->st, l->job) : NULL;
}

bool republish_job_awaits_retry(const struct engine *e, const struct slot *s) {
    const struct job *j = s->is_resent ? job_of(e, s) : NULL;
    if (!j || slot_letter(&e->st, s)->is_in_fan_out || !log_allows_format(e->log, OWN_RETRY_FORMAT))
        return false;
    /* A restart forgets the kind of the letters. A needless wait does less harm than a false death. */
    return j->sending.has_parked_letters ||
           (j->image.created_at < e->first_tick_at && e->st.topology.has_had_error_queues);
}

/* True for a redriven letter in a DLQ, whose copies come from a listener. */
static bool is_with_listener(const struct engine *e, const struct slot *s) {
    return !s->is_resent && slot_is_followed(&e->st, s);
}

struct queue *republish_owner(const struct engine *e, const struct slot *s) {
    const struct span source = slot_source(&e->st, s);
    return source.n > 0 ? queue_by_name(&e->st, source) : queue_at(&e->st, s->queue);
}

struct queue *republish_home(const struct engine *e, const struct slot *s) {
    struct queue *owner = is_with_listener(e, s) ? republish_owner(e, s) : NULL;
    return owner ? owner : queue_at(&e->st, s->queue);
}

/* A retry that has returned to its own queue also began in a delay, but that queue has senders. An edited copy is no retry. */
static bool is_in_relay(struct engine *e, const struct slot *s) {
    if (queue_at(&e->st, s->queue)->ledger.accepted > 0)
        return false;
    struct record_message m;
    read_message_head(e, s, &e->republish->message, &m);
    return m.parent_id == 0 && message_began_in_delay(e, &m);
}

bool republish_is_with_relay(struct engine *e, const struct slot *s) {
    return republish_job_awaits_retry(e, s) && !slot_letter(&e->st, s)->died_at &&
           is_in_relay(e, s);
}

/* A delay that several queues share ends in a relay: a queue whose consumer sends each retry back. True if the copy goes there, or
 * comes from there. */
static bool passes_relay(struct engine *e, const struct slot *s, struct copy_route route) {
    if (route.returns || route.enters_error_queue || !republish_job_awaits_retry(e, s))
        return false;
    return route.is_relayed ? route.wait_ms <= REPEAT_WAIT_MAX_MS
                            : route.reaches_workers && republish_is_with_relay(e, s);
}

/* True if a connection that has never consumed sends workers a message with other labels, and without a sign of failure. */
static bool is_from_producer(const struct copy_query *query, const struct in_flight *entry,
                             struct copy_route route) {
    return query->publisher->connection != NULL && query->publisher->consumed_queue.n == 0 &&
           route.reaches_workers && route.wait_ms == 0 && !route.enters_error_queue &&
           !attempt_shows_new_failure(&query->marks, &entry->marks) &&
           attempt_compare_labels(&query->marks, &entry->marks).different != 0;
}

/* Only a job is affected by a copy that shows no failure. It must neither open a breaker nor hold a key. */
static enum copy_kind classify(struct engine *e, const struct copy_query *query,
                               const struct in_flight *entry, const struct slot *s) {
    if (!matters(e, s))
        return COPY_UNRELATED;
    struct copy_route route = query->route(query->ctx, republish_home(e, s));
    route.enters_error_queue |= route.enters_redriven_queue && slot_is_followed(&e->st, s);
    const struct job *j = job_of(e, s);
    if (j && j->sending.has_parked_letters && is_from_producer(query, entry, route))
        return COPY_UNRELATED;
    if (route.returns && is_with_listener(e, s))
        return COPY_RETRY;
    if (slot_awaits_retry(&e->st, s))
        return route.enters_error_queue ? COPY_FAILURE : COPY_UNRELATED;
    route.returns |= passes_relay(e, s, route);
    const enum copy_kind kind = attempt_classify(&query->marks, &entry->marks, route);
    if (kind == COPY_FAILURE || attempt_shows_new_failure(&query->marks, &entry->marks))
        return kind;
    if (!j || kind != COPY_REPEAT)
        return j ? kind : COPY_UNRELATED;
    const struct letter *l = slot_letter(&e->st, s);
    const bool ends_wait = l->repeats == REPEATS_MAX || route.wait_ms > REPEAT_WAIT_MAX_MS;
    if (l->has_failed)
        return ends_wait ? COPY_SUSPECT : COPY_REPEAT;
    return ends_wait || j->sending.has_periodic_letters ? COPY_PASSED_ON : COPY_REPEAT;
}

struct candidates {
    struct in_flight *entries[CANDIDATES_MAX];
    size_t count;
    const struct queue *consumed; /* by the publisher, unless it holds the candidates; or NULL */
};

/* Removes each candidate that differs from the copy in a label that another one shares with it, unless none would remain. */
static void narrow_by_labels(const struct attempt_marks *copy, struct candidates *all) {
    unsigned shared = 0;
    for (size_t i = 0; i < all->count; i++)
        shared |= attempt_compare_labels(copy, &all->entries[i]->marks).equal;
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++)
        if ((attempt_compare_labels(copy, &all->entries[i]->marks).different & shared) == 0)
            all->entries[kept++] = all->entries[i];
    if (kept > 0)
        all->count = kept;
}

/* Removes the candidates whose queue uses another parking lot, unless none would remain. */
static void narrow_by_parking_lot(const struct engine *e, const struct queue *lot,
                                  struct candidates *all) {
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++) {
        const struct queue *owner = republish_owner(e, slot_of(e, all->entries[i]));
        if (!owner || owner->parking_lot == 0 || owner->parking_lot == lot->number)
            all->entries[kept++] = all->entries[i];
    }
    if (kept > 0)
        all->count = kept;
}

/* After a fan-out, several queues have the content in flight. If the publisher's own connection holds any, it has copied one of those. */
static void find_candidates(struct engine *e, const struct copy_query *query,
                            struct candidates *ret) {
    const struct publisher *publisher = query->publisher;
    const struct attempt_marks *copy = &query->marks;
    struct republish_index *x = e->republish;
    (void)read_noted(e, x, PREFETCH_NONE);
    ret->count = 0;
    bool has_own = false;
    for (uint32_t i = hash_index_first(&x->by_content, copy->content), next, n = 0;
         i && n < CANDIDATES_MAX; i = next) {
        struct in_flight *entry = &x->entries[i];
        next = entry->next;
        if (!slot_of(e, entry)) {
            hash_index_remove(&x->by_content, i);
            continue;
        }
        n++;
        const bool is_own = entry->connection != NULL && entry->connection == publisher->connection;
        if (!attempt_may_be_copy(copy, &entry->marks) || (has_own && !is_own))
            continue;
        if (is_own && !has_own)
            ret->count = 0;
        has_own = is_own;
        ret->entries[ret->count++] = entry;
    }
    narrow_by_labels(copy, ret);
    if (query->error_queue)
        narrow_by_parking_lot(e, query->error_queue, ret);
    const bool may_have_acked = !has_own && ret->count > 0 && publisher->consumed_queue.n > 0;
    ret->consumed = may_have_acked ? queue_by_name(&e->st, publisher->consumed_queue) : NULL;
}

/* True if the publisher subscribes to the same exchange through another queue, and so has probably copied an acknowledged message of
 * its own. */
static bool is_with_other_subscriber(const struct engine *e, const struct candidates *all,
                                     const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return all->consumed && all->consumed != q && queues_share_exchange(&e->st, all->consumed, q);
}

/* True if the copy takes a route that only a failure of `s` would take. */
static bool is_routed_for(const struct engine *e, const struct copy_query *query,
                          const struct slot *s) {
    const struct copy_route route = query->route(query->ctx, republish_home(e, s));
    return route.returns || route.enters_redriven_queue;
}

/* The kind decides, then equal ids, then a letter with a listener, and then the lack of an earlier copy. */
static unsigned rank_of(const struct engine *e, enum copy_kind kind, bool has_same_ids,
                        const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return 8U * kind + 4U * has_same_ids + 2U * is_with_listener(e, s) +
           !(l && l->has_doubtful_copy);
}

/* True if the copy is the retry of some candidate, which then leaves no doubt about the others. */
static bool returns_to_any(struct engine *e, const struct copy_query *query,
                           const struct candidates *all) {
    for (size_t i = 0; i < all->count; i++) {
        const struct slot *s = slot_of(e, all->entries[i]);
        if (query->route(query->ctx, republish_home(e, s)).returns && !is_in_relay(e, s))
            return true;
    }
    return false;
}

static bool is_doubtful(enum copy_kind kind) {
    return kind == COPY_PASSED_ON || kind == COPY_SUSPECT;
}

struct copy_match republish_match(struct engine *e, const struct copy_query *query) {
    struct candidates all;
    find_candidates(e, query, &all);
    struct copy_match match = {0};
    struct in_flight *best = NULL;
    unsigned best_rank = 0;
    for (size_t i = 0; i < all.count; i++) {
        struct in_flight *entry = all.entries[i];
        const struct slot *s = slot_of(e, entry);
        if (is_with_other_subscriber(e, &all, s) && !is_routed_for(e, query, s))
            continue;
        const enum copy_kind kind = classify(e, query, entry, s);
        const unsigned rank = rank_of(e, kind, entry->marks.ids == query->marks.ids, s);
        const bool is_better = !best || rank > best_rank || (rank == best_rank && entry < best);
        if (kind != COPY_UNRELATED && is_better && may_write(e, query->publisher, s)) {
            match = (struct copy_match){.original = s, .kind = kind};
            best = entry;
            best_rank = rank;
        }
    }
    if (!best)
        return match;
    if (is_doubtful(match.kind) && !is_routed_for(e, query, match.original) &&
        returns_to_any(e, query, &all))
        return (struct copy_match){0};
    if (!is_doubtful(match.kind))
        best->id = 0;
    if (match.original->is_resent && match.kind != COPY_FAILURE && match.kind != COPY_RETRY) {
        struct letter *l = slot_letter(&e->st, match.original);
        l->has_doubtful_copy = true;
        l->has_suspect_copy |= match.kind == COPY_SUSPECT;
    }
    return match;
}

void republish_each_in_flight(struct engine *e, const struct copy_query *query,
                              void (*visit)(void *ctx, const struct slot *s,
                                            enum copy_objection objection),
                              void *ctx) {
    struct candidates all;
    find_candidates(e, query, &all);
    for (size_t i = 0; i < all.count; i++) {
        const struct slot *s = slot_of(e, all.entries[i]);
        if (is_with_other_subscriber(e, &all, s))
            visit(ctx, s, OBJECTION_OTHER_SUBSCRIBER);
        else if (all.entries[i]->marks.died_in != query->marks.died_in && is_in_relay(e, s))
            visit(ctx, s, OBJECTION_IN_RELAY);
        else
            visit(ctx, s, OBJECTION_NONE);
    }
}

static struct copy_route no_route(void *ctx, const struct queue *home) {
    (void)ctx;
    (void)home;
    return (struct copy_route){0};
}

void republish_note_unrouted(struct engine *e, const struct publisher *publisher,
                             const struct message_new *m) {
    if (e->st.resent_in_flight == 0 || !publisher->may_write || !republish_has_content(e, m))
        return;
    struct publisher any = *publisher;
    any.consumed_queue = (struct span){0}; /* a false death does less harm than a lost message */
    const struct copy_query query = {
        .publisher = &any, .marks = attempt_marks_read(m), .route = no_route};
    const struct copy_match match = republish_match(e, &query);
    if (!match.original || !match.original->is_resent)
        return;
    struct letter *l = slot_letter(&e->st, match.original);
    l->has_doubtful_copy = true;
    l->has_suspect_copy |= match.kind != COPY_PASSED_ON;
    l->has_lost_copy |= match.kind != COPY_PASSED_ON;
}

bool republish_has_lost_retry(const struct engine *e, const struct slot *s) {
    return s->is_resent && slot_letter(&e->st, s)->has_lost_copy && !s->has_successor &&
           republish_job_awaits_retry(e, s);
}

void republish_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack) {
    struct job *j = job_of(e, s);
    if (!j)
        return;
    const struct letter *l = slot_letter(&e->st, s);
    if (l->has_suspect_copy) {
        job_add_suspect(&e->st, j, "their consumer passed them on after a failure");
        return;
    }
    j->sending.has_periodic_letters |= l->has_doubtful_copy && l->repeats == REPEATS_MAX;
    late_failure_note_ack(e, s, ack);
}
