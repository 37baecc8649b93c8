#include "engine/inspect/republish.h"

#include "engine/inspect/late_failure.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/routing/role.h"
#include "engine/publish.h"
#include "engine/store/context.h"
#include "engine/store/read.h"
#include "model/metadata/told.h"

#include <stdio.h>

/* A periodic job repeats for ever, so a redrive waits only for a few repeats in a row, and not for slow ones. */
#define REPEATS_MAX 5
#define REPEAT_WAIT_MAX_MS (15 * 60 * 1000)

void republish_note_claim(struct engine *e, struct slot *s, const void *connection) {
    struct republish_index *x = e->republish;
    const struct queue *q = queue_at(&e->st, s->queue);
    if (!republish_index_add(e, s, connection))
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
    x->has_had_retry_rejected |= q->effective.counts_requeues;
}

bool republish_is_possible(const struct engine *e, const struct queue *to,
                           const struct message_new *m) {
    const struct republish_index *x = e->republish;
    if (x->count == 0)
        return false;
    if (e->st.resent_in_flight > 0)
        return true;
    if (!x->has_had_retry_rejected && m->key.n == 0 && !e->st.topology.has_had_masks &&
        e->st.schedule_count == 0)
        return false;
    return to->effective.role == QUEUE_ROLE_DEAD_LETTERS || told_is_failure(m->headers) ||
           attempt_may_be_retry(m);
}

static bool may_write(const struct engine *e, const struct publisher *publisher,
                      const struct slot *s) {
    const struct queue *q = republish_home(e, s);
    return !goes_with_queue(q, true) &&
           publisher->may_write(publisher, span_of(q->name, q->name_bytes));
}

struct job *republish_job_of(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return l && l->job_part == JOB_PART_OPEN ? job_by_number(&e->st, l->job) : NULL;
}

bool republish_job_awaits_retry(const struct engine *e, const struct slot *s) {
    const struct job *j = s->is_resent ? republish_job_of(e, s) : NULL;
    if (!j || slot_letter(&e->st, s)->is_in_fan_out)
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
    if (!republish_matters(e, s))
        return COPY_UNRELATED;
    struct copy_route route = query->route(query->ctx, s);
    route.enters_redriven_queue &= slot_is_followed(&e->st, s);
    route.enters_error_queue |= route.enters_redriven_queue;
    const struct job *j = republish_job_of(e, s);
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

/* -- the facts of a match ---------------------------------------------------------------------- */

/* Leaves the plausible candidates in the index, and returns their number. */
static size_t find_candidates(struct engine *e, const struct copy_query *query) {
    struct republish_index *x = e->republish;
    size_t count = 0;
    for (size_t i = 0, found = republish_index_search(e, query->marks.content); i < found; i++) {
        struct copy_candidate c = x->candidates[i];
        const struct in_flight *entry = &x->entries[c.handle];
        const struct queue *owner = republish_owner(e, republish_candidate(e, i));
        if (!attempt_may_be_copy(&query->marks, &entry->marks))
            continue;
        if (query->is_declared && owner != query->named)
            continue;
        c.is_held_by_publisher =
            entry->connection != NULL && entry->connection == query->publisher->connection;
        c.labels = attempt_compare_labels(&query->marks, &entry->marks);
        c.owner = owner ? owner->number : 0;
        if (owner && query->error_queue)
            c.uses_other_lot =
                owner->parking_lot != 0 && owner->parking_lot != query->error_queue->number;
        x->candidates[count++] = c;
    }
    return copy_match_narrow(x->candidates, count);
}

static bool is_other_subscriber(const struct engine *e, const struct copy_query *query,
                                const struct slot *s) {
    if (query->is_declared || query->publisher->consumed_queue.n == 0)
        return false;
    const struct queue *consumed = queue_by_name(&e->st, query->publisher->consumed_queue);
    const struct queue *q = queue_at(&e->st, s->queue);
    return consumed && consumed != q && queues_share_exchange(&e->st, consumed, q);
}

bool republish_may_be_origin(const struct queue *error_queue, const struct queue *origin) {
    return origin != NULL && origin != error_queue && !origin->deleted_at;
}

/* A listener on a dead-letter queue parks a letter on behalf of its owner. */
static void add_origin_facts(struct engine *e, const struct copy_query *query, const struct slot *s,
                             struct copy_candidate *c) {
    const struct in_flight *entry = &e->republish->entries[c->handle];
    const struct queue *owner = republish_owner(e, s);
    c->is_forbidden =
        !republish_may_be_origin(query->error_queue, owner) ||
        !query->publisher->may_write(query->publisher, span_of(owner->name, owner->name_bytes));
    c->is_unlisted =
        owner && !queue_admits(query->error_queue, span_of(owner->name, owner->name_bytes));
    c->is_routed_for = c->is_redriven && parking_lot_is_possible(query->error_queue);
    c->is_in_relay = !c->is_other_subscriber && entry->marks.died_in != query->marks.died_in &&
                     is_in_relay(e, s);
    c->is_in_x_death = owner == query->died_in;
}

static void add_predecessor_facts(struct engine *e, const struct copy_query *query,
                                  const struct slot *s, struct copy_candidate *c) {
    const struct in_flight *entry = &e->republish->entries[c->handle];
    const struct letter *l = slot_letter(&e->st, s);
    const struct copy_route route = query->route(query->ctx, s);
    c->is_forbidden = !may_write(e, query->publisher, s);
    c->is_routed_for = route.returns || route.enters_redriven_queue;
    c->kind = classify(e, query, entry, s);
    c->job = l && l->job_part == JOB_PART_OPEN ? l->job : 0;
    c->has_same_ids = entry->marks.ids == query->marks.ids;
    c->is_with_listener = is_with_listener(e, s);
    c->has_earlier_copy = entry->delivery.has_ambiguous_copy || (l && l->has_doubtful_copy);
    c->is_named = query->named && query->named->number == c->owner;
    c->is_returned_to = route.returns && !is_in_relay(e, s);
}

static struct copy_match decide(struct engine *e, enum copy_question question,
                                const struct copy_query *query) {
    struct copy_match match = {.plausible_count = find_candidates(e, query)};
    struct copy_candidate *candidates = e->republish->candidates;
    for (size_t i = 0; i < match.plausible_count; i++) {
        struct copy_candidate *c = &candidates[i];
        const struct slot *s = republish_candidate(e, i);
        c->is_redriven = slot_is_followed(&e->st, s);
        c->is_other_subscriber = !c->is_held_by_publisher && is_other_subscriber(e, query, s);
        if (question == COPY_FIND_ORIGIN)
            add_origin_facts(e, query, s, c);
        else
            add_predecessor_facts(e, query, s, c);
    }
    size_t count;
    const enum copy_verdict verdict =
        copy_match_decide(question, candidates, match.plausible_count, &count);
    if (verdict != COPY_MATCH_NONE)
        match.kind = candidates[0].kind;
    match.is_held_by_publisher = verdict == COPY_MATCH_ONE && candidates[0].is_held_by_publisher;
    if (verdict == COPY_MATCH_ONE)
        match.original = republish_candidate(e, 0);
    else
        match.tied_count = count;
    return match;
}

/* -- the effects of a match -------------------------------------------------------------------- */

struct copy_match republish_find_origin(struct engine *e, const struct copy_query *query) {
    return decide(e, COPY_FIND_ORIGIN, query);
}

/* Its acknowledgement is then no success of its job. A suspect also counts for `stop_if`. */
static void cast_doubt(struct engine *e, const struct slot *s, bool is_suspect) {
    if (!s->is_resent)
        return;
    struct letter *l = slot_letter(&e->st, s);
    l->has_doubtful_copy = true;
    l->has_suspect_copy |= is_suspect;
}

struct copy_match republish_match(struct engine *e, const struct copy_query *query) {
    const struct copy_match match = decide(e, COPY_FIND_PREDECESSOR, query);
    struct republish_index *x = e->republish;
    const bool shows_failure = match.kind == COPY_FAILURE || match.kind == COPY_RETRY;
    for (size_t i = 0; i < match.tied_count; i++) {
        x->entries[x->candidates[i].handle].delivery.has_ambiguous_copy = true;
        cast_doubt(e, republish_candidate(e, i), shows_failure || match.kind == COPY_SUSPECT);
    }
    if (!match.original)
        return match;
    if (!copy_kind_is_doubtful(match.kind))
        x->entries[x->candidates[0].handle].delivery.id = 0;
    if (!shows_failure)
        cast_doubt(e, match.original, match.kind == COPY_SUSPECT);
    return match;
}

void republish_note_passed_on(struct engine *e, const struct slot *s, struct copy_route route,
                              const struct queue *to) {
    struct job *j = republish_job_of(e, s);
    if (!j)
        return;
    char text[LIMIT_QUEUE_NAME + 200] =
        "their consumer keeps publishing them to their own queue, so a retry cannot be told from a periodic job";
    if (!route.returns)
        snprintf(
            text, sizeof text, "their consumer published them to the queue %.*s%s",
            (int)to->name_bytes, (const char *)to->name,
            route.reaches_workers
                ? " with an error or a retry counter; declare error_queue=true on that queue if it stores failures"
                : PASSED_ON_ADVICE);
    text_replace(&j->sending.missing_proof, span_str(text));
}

void republish_note_automatic_ack(struct engine *e, const struct slot *s) {
    struct job *j = republish_job_of(e, s);
    if (!j)
        return;
    cast_doubt(e, s, false);
    text_replace(
        &j->sending.missing_proof,
        span_str(
            "their consumer does not acknowledge its messages, so nothing shows that it has processed them; turn off its auto-ack"));
}

static void note_lost_copy(struct engine *e, const struct slot *s, enum copy_kind kind) {
    cast_doubt(e, s, kind != COPY_PASSED_ON);
    if (s->is_resent && kind != COPY_PASSED_ON)
        slot_letter(&e->st, s)->has_lost_copy = true;
}

static struct copy_route no_route(void *ctx, const struct slot *original) {
    (void)ctx;
    (void)original;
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
    if (match.original)
        note_lost_copy(e, match.original, match.kind);
    for (size_t i = 0; i < match.tied_count; i++)
        note_lost_copy(e, republish_candidate(e, i), match.kind);
}

bool republish_has_lost_retry(const struct engine *e, const struct slot *s) {
    return s->is_resent && slot_letter(&e->st, s)->has_lost_copy && !s->has_successor &&
           republish_job_awaits_retry(e, s);
}

void republish_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack) {
    struct job *j = republish_job_of(e, s);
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
