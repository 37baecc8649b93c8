/* 1. A search reads the entity once from its start, and records the sequence numbers of the cohort's messages. Those that
 *    it does not find have already left. Later calls peek only at the head and at the recorded numbers.
 * 2. A message leaves only when it is completed or dead-lettered, so the broker's retries are then over. It can also expire,
 *    or be dropped as a duplicate; where that is possible, its absence is no evidence.
 * 3. A peek of a partitioned entity can omit messages, so there the only proof is a message count of zero. */
#include "sources/servicebus/evidence.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/depth.h"
#include "sources/servicebus/inspect.h"
#include "sources/servicebus/peek.h"

#include <stdlib.h>
#include <sys/param.h>

#define PARTITION_SHIFT 48 /* a sequence number begins with that of its partition */

enum {
    PAGES_PER_CALL = 4,   /* each message counts against the namespace's quota of operations */
    COUNT_LAG_MS = 10000, /* until the counts of all partitions are taken to include a send */
};

/* In cohort->state, followed by the messages that are still in the entity, in ascending order. */
struct watch {
    char path[BUS_PATH_SIZE];
    int64_t retry_ms, started_at;
    int64_t ttl_ms; /* after which a message can leave without reaching the source; -1: never */
    bool may_drop_duplicates, is_counted, is_searched, has_failed_delivery;
    int64_t search_from, search_end; /* the cohort is below the end; 0: not known yet */
    size_t found;
    bool awaits_all; /* a message of the cohort cannot be recognized */
    struct depth_history depth;
    size_t next_check; /* among the pending messages behind the first */
    struct pending {
        int64_t sequence;
        size_t sent_id; /* its index, if all messages can be recognized */
    } pending[];
};

static struct watch *watch_of(const struct source_cohort *cohort) {
    return (struct watch *)(void *)cohort->state.p;
}

static size_t pending_count(const struct source_cohort *cohort) {
    return (cohort->state.n - sizeof(struct watch)) / sizeof(struct pending);
}

static void conclude(struct source_cohort *cohort, enum evidence evidence, const char *problem,
                     const char *detail) {
    source_cohort_conclude(cohort, evidence, "%.160s %.120s%.220s", watch_of(cohort)->path, problem,
                           detail);
}

static void conclude_duplicates(struct source_cohort *cohort) {
    conclude(cohort, EVIDENCE_UNAVAILABLE, "may have dropped the letters as duplicates",
             "; a proof needs the source's option message-id=new");
}

/* -- the first call -------------------------------------------------------------------------- */

static bool collects_expired(const struct source_config *config, const struct bus_route *r) {
    const struct span errors = span_str(r->consumed.forward_dead_letters_to);
    return r->consumed.dead_letters_expired &&
           (errors.n > 0 ? bus_collects_error_queue(config, errors)
                         : bus_collects_dead_letters(config, span_str(r->final)));
}

static bool is_partitioned(const struct bus_route *r) {
    bool result = r->consumed.is_partitioned || r->target.is_partitioned;
    for (size_t i = 0; !r->target.is_known && i < r->destination->example_count; i++) {
        const struct source_origin *o = &r->destination->examples[i].origin;
        result |= span_equal(o->topic, r->destination->topic) && o->offset >> PARTITION_SHIFT > 0;
    }
    return result;
}

static bool start_watch(struct bus_writer *w, struct source_cohort *cohort) {
    struct bus_route *r = mem_alloc(sizeof *r);
    r->destination = cohort->destination;
    bool ok = bus_routes_resolve(w, r, 1);
    if (ok) {
        const struct source_destination *d = cohort->destination;
        struct watch watch = {.retry_ms = r->consumed.retry_ms,
                              .started_at = clock_awake_ms(),
                              .ttl_ms = collects_expired(w->context->config, r)
                                            ? -1
                                            : bus_shortest_ttl_ms(w, &r->target, &r->consumed,
                                                                  d->examples, d->example_count),
                              .may_drop_duplicates =
                                  bus_keeps_message_id(w->context->config) &&
                                  (!r->target.is_known || r->target.detects_duplicates ||
                                   r->consumed.detects_duplicates),
                              .is_counted = is_partitioned(r)};
        for (size_t i = 0; i < cohort->sent_id_count; i++)
            watch.awaits_all |= span_equal_str(cohort->sent_ids[i], BUS_UNMARKED);
        memcpy(watch.path, r->final, sizeof watch.path);
        buf_add(&cohort->state, &watch, sizeof watch);
        if (bus_route_is_lost(r))
            conclude(cohort, EVIDENCE_UNAVAILABLE, "forwards its messages to an unknown entity",
                     "; the administration API and the right Manage would show it");
    }
    free(r);
    return ok;
}

/* -- peeking --------------------------------------------------------------------------------- */

/* After a restart the ids are unknown, so any redriven message counts. */
static bool is_in_cohort(const struct source_cohort *cohort, const struct amqp1_message *m,
                         size_t *ret_index) {
    const struct amqp1_value property =
                                 amqp1_map_get(&m->application_properties, SOURCE_REDRIVE_HEADER),
                             id = amqp1_list_field(&m->properties, AMQP1_MESSAGE_ID);
    const struct span mark = amqp1_text(amqp1_is_text(&property) ? &property : &id);
    if (watch_of(cohort)->awaits_all || redrive_mark_parse(mark).id == 0)
        return watch_of(cohort)->awaits_all;
    for (size_t i = 0; i < cohort->sent_id_count; i++) {
        const struct span sent = cohort->sent_ids[i];
        if (sent.n > mark.n && sent.p[mark.n] == ' ' && span_equal(span_of(sent.p, mark.n), mark)) {
            *ret_index = i;
            return true;
        }
    }
    return cohort->sent_id_count == 0;
}

static bool has_found_all(const struct source_cohort *cohort) {
    const struct watch *watch = watch_of(cohort);
    return !watch->awaits_all && cohort->sent_id_count > 0 && watch->found >= cohort->sent_id_count;
}

/* A refusal sets the cohort's reason, and leaves the page empty. */
static bool peek(struct bus_writer *w, struct source_cohort *cohort, int64_t from, uint64_t count,
                 struct bus_page *ret) {
    if (!bus_peek(w->client, &w->node, watch_of(cohort)->path, from, count, ret))
        return false;
    if (!ret->reply.is_success)
        conclude(cohort, ret->reply.error.is_permanent ? EVIDENCE_UNAVAILABLE : EVIDENCE_BEHIND,
                 "cannot be peeked, which needs the right Listen: ", ret->reply.error.text);
    return true;
}

static bool search(struct bus_writer *w, struct source_cohort *cohort) {
    for (int i = 0; i < PAGES_PER_CALL && !watch_of(cohort)->is_searched; i++) {
        const int64_t from = watch_of(cohort)->search_from;
        struct bus_page page;
        if (!peek(w, cohort, from, BUS_PAGE_MAX, &page))
            return false;
        if (!page.reply.is_success)
            return true;
        for (struct bus_peeked m; bus_page_next(&page, &m);) {
            struct pending found = {.sequence = m.sequence};
            const bool is_found =
                m.sequence >= from && is_in_cohort(cohort, &m.message, &found.sent_id);
            if (is_found)
                buf_add(&cohort->state, &found, sizeof found);
            struct watch *watch = watch_of(cohort);
            watch->found += is_found;
            watch->search_from = MAX(watch->search_from, m.sequence + 1);
            watch->is_counted |= m.sequence >> PARTITION_SHIFT > 0;
        }
        struct watch *watch = watch_of(cohort);
        watch->is_searched = watch->search_from == from ||
                             (watch->search_end > 0 && watch->search_from >= watch->search_end) ||
                             has_found_all(cohort);
    }
    return true;
}

/* A busy entity is never read to its end, so the search stops at a number that no message had after the cohort was sent. */
static bool find_search_end(struct bus_writer *w, struct source_cohort *cohort) {
    struct watch *watch = watch_of(cohort);
    for (int64_t step = BUS_PAGE_MAX; !watch->is_searched && !watch->is_counted &&
                                      watch->search_end == 0 && cohort->reason[0] == '\0';
         step *= 2) {
        struct bus_page page;
        if (!peek(w, cohort, watch->search_from + step, 1, &page))
            return false;
        if (page.reply.is_success && page.items.left == 0)
            watch->search_end = watch->search_from + step;
        watch->is_counted = step >> PARTITION_SHIFT > 0;
    }
    return true;
}

/* Forgets the messages that have left, up to the first that has not. If that one has failed, later ones can pass it, and are
 * checked in turns. */
static bool check_pending(struct bus_writer *w, struct source_cohort *cohort) {
    struct watch *watch = watch_of(cohort);
    size_t at = 0;
    for (int i = 0; i < PAGES_PER_CALL && at < pending_count(cohort); i++) {
        struct pending *first = &watch->pending[at];
        struct bus_page page;
        struct bus_peeked m;
        if (!peek(w, cohort, first->sequence, 1, &page))
            return false;
        if (!page.reply.is_success)
            return true;
        const int64_t next = bus_page_next(&page, &m) ? m.sequence : INT64_MAX;
        size_t gone = 0, count = pending_count(cohort) - at;
        while (gone < count && first[gone].sequence < next)
            gone++;
        memmove(first, first + gone, (count - gone) * sizeof *first);
        cohort->state.n -= gone * sizeof *first;
        if (gone == count || first->sequence != next)
            continue;
        watch->has_failed_delivery |=
            amqp1_list_field(&m.message.header, AMQP1_DELIVERY_COUNT).number > 0;
        if (!watch->has_failed_delivery)
            break;
        const bool resumes =
            at == 0 && watch->next_check > 0 && watch->next_check < pending_count(cohort);
        at = watch->next_check = resumes ? watch->next_check : at + 1;
    }
    return true;
}

static void prove_departed(struct source_cohort *cohort) {
    const struct watch *watch = watch_of(cohort);
    if (!watch->is_searched || watch->awaits_all || watch->may_drop_duplicates ||
        evidence_may_have_expired(cohort->age_ms, watch->ttl_ms) || cohort->sent_id_count == 0)
        return;
    memset(cohort->is_proven, true, cohort->sent_id_count);
    for (size_t i = 0; i < pending_count(cohort); i++)
        cohort->is_proven[watch->pending[i].sent_id] = false;
}

/* Follows the first active message. Deferred and scheduled ones do not block the consumer. */
static bool measure_progress(struct bus_writer *w, struct source_cohort *cohort) {
    struct bus_page page;
    if (!peek(w, cohort, 0, BUS_PAGE_MAX / 4, &page))
        return false;
    int64_t head = watch_of(cohort)->search_from;
    for (struct bus_peeked m; bus_page_next(&page, &m);)
        if (amqp1_map_get(&m.message.annotations, "x-opt-message-state").number == 0)
            head = MIN(head, m.sequence);
    cohort->progress = MAX(head, 0) - (int64_t)pending_count(cohort);
    return true;
}

static bool observe_by_peeking(struct bus_writer *w, struct source_cohort *cohort) {
    if (!search(w, cohort) || !find_search_end(w, cohort) || !check_pending(w, cohort))
        return false;
    const struct watch *watch = watch_of(cohort);
    if (cohort->reason[0] != '\0' || watch->is_counted)
        return true;
    if (pending_count(cohort) > 0 || !watch->is_searched) {
        conclude(cohort, EVIDENCE_BEHIND, "still holds messages of the job",
                 watch->has_failed_delivery ? ", whose delivery has failed"
                                            : ", and may have no consumer");
        prove_departed(cohort);
        return measure_progress(w, cohort);
    }
    if (watch->may_drop_duplicates && !has_found_all(cohort))
        conclude_duplicates(cohort);
    else
        cohort->evidence = EVIDENCE_PROVEN;
    return true;
}

/* The wait for current counts is no observation period, or a job without a sample would end before its proof. */
static void observe_by_counting(struct bus_writer *w, struct source_cohort *cohort) {
    struct watch *watch = watch_of(cohort);
    const struct bus_settings now = bus_settings_get(&w->admin, span_str(watch->path));
    const bool is_current = clock_awake_ms() >= watch->started_at + COUNT_LAG_MS;
    cohort->progress += !is_current;
    if (now.is_known && now.active == 0 && is_current)
        depth_note(&watch->depth, (struct depth_reading){0});
    if (!now.is_known || now.active < 0)
        conclude(cohort, EVIDENCE_UNAVAILABLE,
                 "is partitioned, and its messages cannot be counted: ", w->admin.error);
    else if (watch->may_drop_duplicates)
        conclude_duplicates(cohort);
    else if (now.active == 0 && !is_current)
        conclude(cohort, EVIDENCE_IDLE, "has counts that may not include the letters yet", "");
    else if (now.active == 0 && now.scheduled > 0)
        conclude(cohort, EVIDENCE_ACTIVE,
                 "has scheduled messages, which may be retries of the letters", "");
    else if (now.active == 0)
        cohort->evidence = EVIDENCE_PROVEN;
    else
        depth_conclude(&watch->depth, span_str(watch->path),
                       (struct depth_reading){.messages = now.active, .waiting = now.active},
                       cohort);
}

bool bus_observe(void *writer, struct source_cohort *cohort) {
    struct bus_writer *w = writer;
    cohort->evidence = EVIDENCE_BEHIND;
    cohort->reason[0] = '\0';
    if (cohort->state.n == 0 && !start_watch(w, cohort))
        return false;
    if (cohort->evidence != EVIDENCE_BEHIND)
        return true;
    if (!watch_of(cohort)->is_counted && !observe_by_peeking(w, cohort))
        return false;
    const struct watch *watch = watch_of(cohort);
    if (watch->is_counted)
        observe_by_counting(w, cohort);
    if (cohort->evidence == EVIDENCE_PROVEN &&
        evidence_may_have_expired(cohort->age_ms, watch->ttl_ms))
        conclude(
            cohort, EVIDENCE_UNAVAILABLE,
            "may have discarded the letters, because their time to live has passed",
            "; dead-lettering on expiry, to a queue that this source collects, would show that");
    cohort->retry_ms = cohort->evidence == EVIDENCE_PROVEN ? 0 : watch->retry_ms;
    return true;
}
