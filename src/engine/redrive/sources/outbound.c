#include "engine/redrive/sources/outbound.h"

#include "engine/delivery/dead_letters/recall.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/search/letter_search.h"
#include "engine/redrive/jobs/destinations.h"
#include "engine/redrive/sources/cohorts.h"
#include "engine/redrive/sources/duplicate_links.h"
#include "engine/redrive/sources/identities.h"
#include "engine/redrive/sources/outbox_letter.h"
#include "engine/redrive/sources/return_time.h"
#include "engine/redrive/unwrap.h"
#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "engine/store/transition.h"

#include <sys/param.h>

#define REFUSAL_CLASS "RedriveRefused"
enum { RECHECK_MIN_MS = 250, RECHECK_MAX_MS = 30000 };

static const char incomplete[] =
    "the record is incomplete, so only a copy with a new payload can be sent";

/* NULL also for an outbox, which sends nothing. */
static const struct source_entry *source_of(const struct engine *e, const struct slot *s) {
    const struct source_entry *source =
        source_definition(e, queue_name(queue_at(&e->st, s->queue)));
    return source && !source_is_outbox(source->definition) ? source : NULL;
}

/* -- routing --------------------------------------------------------------------------------- */

bool source_allows(const struct source_entry *source, struct span topic) {
    const struct json *allow = json_get(source->definition, "allow");
    for (size_t i = 0; json_is(allow, JSON_ARRAY) && i < json_count(allow); i++)
        if (json_is(json_at(allow, i), JSON_STRING) &&
            source_pattern_matches(json_string(json_at(allow, i)), topic))
            return true;
    return false;
}

struct outbound_route outbound_route(struct engine *e, const struct slot *s, struct span topic,
                                     bool has_new_payload) {
    const struct source_entry *source = source_of(e, s);
    const struct letter_destination d = letter_destination_of(e, s);
    if (d.is_outbox_row)
        return (struct outbound_route){.refusal = outbox_letter_refusal(e, s, topic)};
    struct outbound_route route = {.is_outbound = source && d.is_outbound,
                                   .topic = topic.n > 0 ? topic : d.topic,
                                   .consumer = d.consumer};
    if (d.is_incomplete && !has_new_payload)
        route.refusal = incomplete;
    else if (!route.is_outbound && topic.n > 0)
        route.refusal = "only a letter that the queue's source collected can be sent to a topic";
    else if (route.is_outbound && route.topic.n == 0)
        route.refusal =
            "the record has no default destination; choose one with `nixie redrive --topic`";
    else if (route.is_outbound && !source_allows(source, route.topic))
        route.refusal = "the topic matches none of the source's `allow` patterns";
    else if (!d.is_outbound && !has_new_payload)
        route.refusal = letter_unwrap_refusal(e, s, NULL, NULL);
    return route;
}

/* The spans are valid until the next routing call. False if the letter has no origin. */
static bool read_origin(struct engine *e, const struct slot *s, struct record_message *ret_message,
                        struct source_origin *ret) {
    read_message_but(e, s, 0, &e->provenance, ret_message);
    return source_origin_unpack(ret_message->provenance, ret);
}

static struct outbound_route route_back(struct engine *e, const struct slot *s) {
    struct record_message m;
    struct source_origin origin;
    if (!source_of(e, s) || !letter_destination_of(e, s).is_outbound ||
        !read_origin(e, s, &m, &origin) || origin.read_from.n == 0)
        return (struct outbound_route){.refusal = "the source did not collect it as a dead letter"};
    return (struct outbound_route){.is_outbound = true,
                                   .is_return = true,
                                   .topic = origin.read_from,
                                   .refusal = origin.is_incomplete ? incomplete : NULL};
}

struct outbound_route outbound_route_of_job(struct engine *e, const struct slot *s,
                                            const struct record_job *job) {
    if (job->is_return)
        return route_back(e, s);
    if (job->to && !letter_is_outbox_row(e, s))
        return (struct outbound_route){
            .refusal = letter_destination_of(e, s).is_incomplete
                           ? incomplete
                           : letter_unwrap_refusal(e, s, queue_by_number(&e->st, job->to), NULL)};
    return outbound_route(e, s, job->to_name, false);
}

struct job *outbound_job(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return l->job_part == JOB_PART_OPEN ? job_by_number(&e->st, l->job) : NULL;
}

struct span outbound_topic(struct engine *e, const struct slot *s) {
    const struct job *j = outbound_job(e, s);
    if (j && j->image.is_return)
        return route_back(e, s).topic;
    return j && j->image.to_name.n > 0 ? j->image.to_name : letter_destination_of(e, s).topic;
}

uint64_t outbound_destination_hash(struct engine *e, const struct slot *s) {
    const uint64_t topic = hash64(outbound_topic(e, s), 0);
    return hash64(letter_destination_of(e, s).consumer, topic);
}

/* The messages of a batch share a timestamp, so the low bits order them by the time until their first death: in
 * milliseconds for 35 minutes, and then in seconds. */
static uint64_t rank_of_times(int64_t timestamp, int64_t died_at) {
    enum { DELAY_BITS = 22, EXACT_MS = 1 << (DELAY_BITS - 1) };
    const int64_t time = MIN(timestamp, (int64_t)UPDATED_AT_MOST - 1), ms = MAX(died_at - time, 0);
    const int64_t delay = ms < EXACT_MS ? ms : EXACT_MS + MIN(ms / 1000, EXACT_MS - 1);
    return (uint64_t)time << DELAY_BITS | (uint64_t)delay;
}

uint64_t outbound_rank(struct engine *e, const struct slot *s, uint64_t *ret_key) {
    struct record_message m;
    struct source_origin origin;
    const bool has_origin = read_origin(e, s, &m, &origin);
    const bool is_ordered = has_origin && (m.key.n > 0 || origin.partition >= 0);
    struct job *j = job_by_number(&e->st, slot_letter(&e->st, s)->job);
    if (j && has_origin && m.parent_id == 0)
        death_times_add(&j->sending.death_times, e, s, &origin, m.created_at);
    *ret_key = 0;
    if (is_ordered)
        *ret_key = hash64(origin.topic,
                          origin.partition >= 0 ? (uint64_t)origin.partition : hash64(m.key, 0)) |
                   1;
    if (is_ordered && origin.offset >= 0)
        return (uint64_t)origin.offset + 1;
    bool has_timestamp = is_ordered && origin.timestamp >= 0;
    return rank_of_times(has_timestamp ? origin.timestamp : m.created_at, m.created_at) + 1;
}

void outbound_edit_origin(struct engine *e, struct record_message *copy, const struct edit *edit) {
    struct source_origin origin;
    if (!source_origin_unpack(copy->provenance, &origin))
        return;
    origin.is_incomplete &= !edit->has_payload;
    if (edit->topic.n > 0 && !span_equal(edit->topic, origin.topic)) {
        origin.partition = source_origin_may_be(&origin, edit->topic) ? origin.partition : -1;
        origin.topic = edit->topic;
        origin.consumer = origin.message_id = (struct span){0};
        origin.offset = -1;
    }
    origin.needs_target &= edit->topic.n == 0;
    buf_clear(&e->provenance);
    source_origin_pack(&origin, &e->provenance);
    copy->provenance = buf_span(&e->provenance);
}

void outbound_divert(struct engine *e, const struct slot *s, struct message_image *image) {
    if (!source_of(e, s) || !letter_destination_of(e, s).is_outbound)
        return;
    image_transition(e, image, ON_OUTBOUND);
    image->is_ordered = false;
    image->expires_at = 0;
    /* For the case that it is withdrawn or recalled. */
    image->reason = (enum reason)slot_extra(&e->st, s)->reason;
    image->retry_count = slot_extra(&e->st, s)->retry_count;
    if (image->deliveries > 0)
        image->letter.deliveries_before = slot_letter(&e->st, s)->deliveries_before;
}

/* -- writing back ---------------------------------------------------------------------------- */

/* False when the selection is full afterwards. */
static bool select_slot(struct outbound_selection *selection, const struct slot *s) {
    size_t bytes = slot_content_bytes(s);
    selection->ids[selection->count++] = s->id;
    selection->bytes_max -= bytes < selection->bytes_max ? bytes : selection->bytes_max;
    return selection->count < selection->count_max && selection->bytes_max > 0;
}

bool engine_outbound_has_room(const struct engine *e) {
    return log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM);
}

uint64_t engine_outbound_count(const struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    return q ? q->unsent : 0;
}

struct write_back_walk {
    struct outbound_selection *selection;
    struct letter_place *cursor;
    int64_t now;
};

static bool select_letter(void *ctx, const struct slot *s, const struct letter *l) {
    struct write_back_walk *w = ctx;
    if (l->died_at >
        w->now) /* imported; the cursor must not pass the deaths that are still to come */
        return false;
    *w->cursor = (struct letter_place){l->died_at, l->dead_seq};
    return select_slot(w->selection, s);
}

void engine_write_back_select(struct engine *e, int64_t now, struct span name,
                              struct letter_place *cursor, struct outbound_selection *s) {
    if (cursor->died_at > now) /* server time has moved back */
        *cursor = (struct letter_place){0};
    struct walk walk = {.query = {.oldest_first = true, .has_after = true, .after = *cursor},
                        .only = queue_by_name(&e->st, name)};
    struct write_back_walk w = {.selection = s, .cursor = cursor, .now = now};
    struct letter_place next;
    if (walk.only)
        (void)letters_walk(e, &walk, select_letter, &w, &next);
}

/* -- outcomes -------------------------------------------------------------------------------- */

struct record_state outbound_death(const struct engine *e, const struct slot *s, int64_t now,
                                   const struct failure_facts *facts) {
    struct record_state r = change_of(e, s, now, EVENT_FAILED);
    message_transition(e, &r, ON_FAILURE);
    r.image.reason = facts->reason;
    r.image.next_at = 0;
    r.image.letter.deliveries_before = r.image.deliveries;
    r.image.deliveries += r.image.deliveries < LIMIT_DELIVERIES;
    r.image.letter.died_at = now;
    r.image.letter.version = VERSION_NONE;
    r.event.attempt = r.image.deliveries;
    r.event.error_class = facts->error_class;
    r.event.error = facts->error;
    r.event.detail = facts->detail;
    r.event.fingerprint = facts->fingerprint;
    return r;
}

enum err outbound_withdraw(struct engine *e, const struct slot *s, int64_t now, bool is_refused,
                           struct span text) {
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
        return ERR_DISK_FULL;
    struct job *j = outbound_job(e, s);
    if (j && is_refused)
        text_replace(&j->sending.refusal, text);
    const uint64_t id = s->id;
    const enum err err =
        letter_withdraw(e, s, now, ON_WITHDRAW, span_str(is_refused ? REFUSAL_CLASS : ""), text);
    if (j && err == OK)
        destination_note_withdrawal(j, id);
    return err;
}

static void emit_closing(struct engine *e, const struct slot *s, int64_t now, bool is_proven) {
    struct record_state r = change_of(e, s, now, EVENT_SUCCEEDED);
    message_transition(e, &r, is_proven ? ON_NOT_RETURNED : ON_UNVERIFIED);
    emit_state(e, &r);
}

/* The proof for another job's letter is evidence for the duplicate's own sample too. */
static void close_duplicate(struct engine *e, const struct slot *s, int64_t now, bool is_proven) {
    struct job *j = outbound_job(e, s);
    is_proven &= !identity_is_suspected(e, s);
    if (j)
        j->sending.has_evidence |= is_proven;
    emit_closing(e, s, now, is_proven);
}

static void emit_not_returned(struct engine *e, const struct slot *s, int64_t now, bool is_proven) {
    const struct source_entry *source = source_of(e, s);
    struct job *j = outbound_job(e, s);
    if (j && source && source->coverage == COVERAGE_AT_MAX) {
        const struct span reason =
            span_str("the source has collected its `max`, so a second failure would not be seen");
        text_replace(&j->sending.sample_obstacle, reason);
        text_replace(&j->sending.suspected_failure, reason);
    }
    const bool has_suspects = j && (j->sending.suspected_failure || j->sending.equal_contents > 0);
    is_proven &= source && source->coverage == COVERAGE_CURRENT &&
                 !(has_suspects && identity_is_suspected(e, s));
    if (j && !is_proven)
        destination_note_unverified(j, outbound_topic(e, s));
    const struct duplicate_list duplicates = duplicates_of(e, s);
    emit_closing(e, s, now, is_proven);
    for (size_t i = 0; i < duplicates.count && log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM);
         i++)
        if (slot_is_observed(&e->st, duplicates.slots[i]))
            close_duplicate(e, duplicates.slots[i], now, is_proven);
}

enum err outbound_end_observation(struct engine *e, const struct slot *s, int64_t now,
                                  bool is_proven) {
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    emit_not_returned(e, s, now, is_proven);
    return OK;
}

/* The first record names the job that counts it, and the second takes the copy out of that job. Both keep the time from which
 * its retention counts. */
void outbound_append_late_return(struct engine *e, const struct slot *s) {
    struct job *j = job_by_number(&e->st, slot_letter(&e->st, s)->job);
    if (j == NULL || j->image.is_return)
        return;
    struct record_state counted = change_of(e, s, (int64_t)s->updated_at, EVENT_NONE),
                        detached = counted;
    message_transition(e, &counted, ON_FAILURE);
    append_state(e, &counted);
    detached.image.letter.job = 0;
    append_state(e, &detached);
}

enum err outbound_confirm(struct engine *e, const struct slot *s, int64_t now, int64_t clock_ms,
                          const struct round_letter *sent) {
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    const struct job *j = outbound_job(e, s);
    const bool is_return = j && j->image.is_return; /* no consumer is expected to take it */
    struct record_state r = change_of(e, s, now, is_return ? EVENT_SUCCEEDED : EVENT_NONE);
    message_transition(e, &r, is_return ? ON_NOT_RETURNED : ON_CONFIRM);
    const size_t keys = SENT_IDENTITIES + (sent->is_duplicate || !j ? DUPLICATE_LINK_KEYS : 0);
    log_frame_begin(e->log, state_bytes(&r) + keys * topic_key_bytes());
    const bool is_linked = sent->is_duplicate && duplicate_append_link(e, now, s, sent->record);
    if (!is_return)
        r.image.next_at = now + (is_linked ? 0 : sent->observe_ms);
    if (!is_linked)
        cohort_add(e, s, clock_ms, sent->text);
    if (!is_linked && !j)
        replay_append_link(e, now, s);
    append_state(e, &r);
    if (is_return)
        identity_append_returned(e, now, s, sent->text);
    else
        identities_append_sent(e, now, s, sent);
    log_frame_end(e->log);
    return OK;
}

void engine_source_set_coverage(struct engine *e, struct span name, enum source_coverage coverage) {
    struct source_entry *source = source_definition(e, name);
    if (source)
        source->coverage = coverage;
}

/* A redrive must be able to empty a full server, so there only a sample waits. Returns stay in the broker. */
bool outbound_may_close(const struct source_entry *source, const struct job *j) {
    return source == NULL || source->coverage == COVERAGE_CURRENT ||
           source->coverage == COVERAGE_AT_MAX ||
           (source->coverage == COVERAGE_FULL &&
            (!j || j->image.sample_passed || job_has_ended(j)));
}

/* A late return may have raised the time after the timer was set. */
static bool is_too_young(struct engine *e, const struct job *j, const struct slot *s, int64_t now) {
    const uint8_t cached = slot_extra(&e->st, s)->destination;
    return cached != DESTINATION_UNCACHED &&
           now - (int64_t)s->updated_at <
               late_returns_wait_ms(e, j->image.queue_name, hash64(outbound_topic(e, s), 0));
}

static bool stays_open(struct engine *e, const struct slot *s, int64_t now) {
    const struct source_entry *source = source_of(e, s);
    const struct job *j = outbound_job(e, s);
    return !outbound_may_close(source, j) ||
           (source && j && (cohorts_override_timers(j) || is_too_young(e, j, s, now)));
}

/* -- duplicates (duplicate_links.h) ---------------------------------------------------------- */

void outbound_wake_duplicates(struct engine *e, const struct slot *sent, int64_t now) {
    const struct duplicate_list duplicates = duplicates_of(e, sent);
    for (size_t i = 0; i < duplicates.count; i++)
        if (slot_is_observed(&e->st, duplicates.slots[i]))
            timers_set(&e->st.timers, slot_find(&e->st, duplicates.slots[i]->id), now);
}

/* A kept copy does not record its proof, so only a job without unverified letters shows it. */
static bool was_proven(const struct engine *e, const struct slot *kept) {
    const struct job *j = job_by_number(&e->st, slot_letter(&e->st, kept)->job);
    return j && j->image.counts.unverified == 0 && !was_replayed(e, kept);
}

/* False if the disk is full. */
static bool die_with(struct engine *e, const struct slot *s, const struct slot *sent, int64_t now) {
    const struct last_death d = last_death_of(e, sent);
    struct record_state r =
        outbound_death(e, s, now,
                       &(struct failure_facts){.reason = d.reason,
                                               .error_class = d.failure.error_class,
                                               .error = d.failure.error,
                                               .detail = d.failure.detail,
                                               .fingerprint = d.failure.fingerprint});
    r.image.letter.group = group_at(&e->st, slot_letter(&e->st, sent)->group)->image.group;
    const size_t bytes = state_bytes(&r) + topic_key_bytes();
    if (!log_has_room(e->log, LOG_USE_SETTLE, bytes))
        return false;
    log_frame_begin(e->log, bytes);
    append_state(e, &r);
    duplicate_append_death(e, now, s, sent);
    log_frame_end(e->log);
    return true;
}

/* False if the duplicate needs a later check. A sent letter that was confirmed after its duplicate has died in between, and only one that
 * has not succeeded has a cause. During a prefetch the timer stays due, because a later check would find the fetch forgotten. */
static bool take_outcome(struct engine *e, const struct slot *s, const struct slot *sent,
                         int64_t now) {
    if (sent && slot_is_observed(&e->st, sent) && sent->updated_at <= s->updated_at)
        return false;
    if (sent && slot_letter(&e->st, sent)->group != 0)
        return !last_death_prefetch(e, sent) || die_with(e, s, sent, now);
    close_duplicate(e, s, now, sent && sent->is_kept_copy && was_proven(e, sent));
    return true;
}

void outbound_due(struct engine *e, uint32_t slot, int64_t now) {
    const struct slot *s = slot_at(&e->st, slot), *sent = NULL;
    const bool is_duplicate = duplicate_find_sent(e, s, &sent);
    if (is_duplicate && take_outcome(e, s, sent, now))
        return;
    if (is_duplicate || stays_open(e, s, now)) {
        int64_t wait_ms = RECHECK_MIN_MS + MAX(now - slot_extra(&e->st, s)->next_at, 0) / 4;
        timers_set(&e->st.timers, slot,
                   now + (wait_ms < RECHECK_MAX_MS ? wait_ms : RECHECK_MAX_MS));
        return;
    }
    /* Evidence for other letters of its sample must not cover this one. */
    struct job *j = outbound_job(e, s);
    if (j && !source_of(e, s))
        text_replace(&j->sending.sample_obstacle,
                     span_str("it was not observed, because the source was removed"));
    emit_not_returned(e, s, now, false);
}
