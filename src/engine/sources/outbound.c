/* A collected letter is redriven to its broker, not to workers. It is outbound until its outcome is known:
 *
 *   dead --redrive--> unsent --confirmed--> sent --observation ends--> not returned
 *     ^                 |                    |
 *     +----refused------+---collected again--+
 *
 * Unsent and sent are STATE_PROCESSING without and with a deadline, so that no worker, expiry or length
 * limit can take the letter. Not returned is STATE_SUCCEEDED for retention, but the ledger counts it as moved out. */
#include "engine/sources/sources_int.h"
#include "engine/state/pause_bypass.h"

/* Bounds the letters that still go out after their job was paused or stopped. */
#define UNSENT_MAX 8192
enum { RECHECK_MIN_MS = 250, RECHECK_MAX_MS = 30000 };

static const char incomplete[] =
    "the record is incomplete, so only a copy with a new payload can be sent";

static const struct source_entry *source_of(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return source_definition(e, span_of(q->name, q->name_bytes));
}

/* -- routing --------------------------------------------------------------------------------- */

static bool is_allowed(const struct source_entry *source, struct span topic) {
    const struct json *allow = json_get(source->definition, "allow");
    for (size_t i = 0; json_is(allow, JSON_ARRAY) && i < json_count(allow); i++)
        if (json_is(json_at(allow, i), JSON_STRING) &&
            source_pattern_matches(json_string(json_at(allow, i)), topic))
            return true;
    return false;
}

static struct letter_destination destination_of(struct engine *e, const struct slot *s) {
    uint8_t cached = slot_extra(&e->st, s)->destination;
    if (cached != DESTINATION_UNCACHED)
        return e->st.destinations.items[cached];
    struct record_message m;
    read_message_but(e, s, 0, &e->provenance, &m);
    return destination_of_record(&m);
}

struct outbound_route outbound_route(struct engine *e, const struct slot *s, struct span topic,
                                     bool has_new_payload) {
    const struct source_entry *source = source_of(e, s);
    const struct letter_destination d = destination_of(e, s);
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
    else if (route.is_outbound && !is_allowed(source, route.topic))
        route.refusal = "the topic matches none of the source's `allow` patterns";
    return route;
}

struct outbound_route outbound_route_to_queue(struct engine *e, const struct slot *s) {
    return (struct outbound_route){.refusal =
                                       destination_of(e, s).is_incomplete ? incomplete : NULL};
}

void outbound_mark_complete(struct engine *e, struct record_message *copy) {
    struct source_origin origin;
    if (!source_origin_unpack(copy->provenance, &origin) || !origin.is_incomplete)
        return;
    origin.is_incomplete = false;
    buf_clear(&e->provenance);
    source_origin_pack(&origin, &e->provenance);
    copy->provenance = buf_span(&e->provenance);
}

const char *engine_outbound_refusal(struct engine *e, uint64_t id, bool has_new_payload) {
    uint32_t i = slot_find(&e->st, id);
    return i ? outbound_route(e, slot_at(&e->st, i), (struct span){0}, has_new_payload).refusal
             : NULL;
}

void outbound_divert(struct engine *e, const struct slot *s, struct message_image *image) {
    if (!source_of(e, s) || !destination_of(e, s).is_outbound)
        return;
    image->state = STATE_PROCESSING;
    image->letter.is_outbound = true;
    image->is_ordered = false;
    image->expires_at = 0;
}

bool outbound_is_congested(const struct engine *e, const struct record_job *job) {
    const struct queue *q = job->is_outbound ? queue_by_number(&e->st, job->queue) : NULL;
    /* With a rate, at most one second's letters wait, so that an outage does not end in a burst. */
    return q &&
           (q->unsent >= UNSENT_MAX || (job->rate_milli && q->unsent * 1000 >= job->rate_milli));
}

/* -- selecting ------------------------------------------------------------------------------- */

/* False when the selection is full afterwards. */
static bool select_slot(struct outbound_selection *selection, const struct slot *s) {
    size_t bytes = slot_content_bytes(s);
    selection->ids[selection->count++] = s->id;
    selection->bytes_max -= bytes < selection->bytes_max ? bytes : selection->bytes_max;
    return selection->count < selection->count_max && selection->bytes_max > 0;
}

static bool bypasses_pause(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    const struct job *j = l->job_part == JOB_PART_OPEN ? job_by_number(st, l->job) : NULL;
    return j && job_bypasses_pause(&j->image);
}

/* Consumes the excluded ids up to this letter. Some of them may no longer be unsent. */
static bool is_excluded(const struct engine_state *st, struct outbound_selection *selection,
                        const struct slot *s) {
    while (selection->excluded_count > 0) {
        uint64_t id = *selection->excluded;
        uint32_t other = id == s->id ? 0 : slot_find(st, id);
        if (other && slot_set(slot_at(st, other)) == SET_UNSENT &&
            slot_arrival(st, slot_at(st, other)) > slot_arrival(st, s))
            break;
        selection->excluded++;
        selection->excluded_count--;
        if (id == s->id)
            return true;
    }
    return false;
}

void engine_outbound_select(const struct engine *e, struct span name,
                            struct outbound_selection *s) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_in_use(st, name);
    uint32_t i = q ? set_first(st, q, SET_UNSENT) : 0;
    while (i && (!q->paused_at || bypasses_pause(st, slot_at(st, i))) &&
           (is_excluded(st, s, slot_at(st, i)) || select_slot(s, slot_at(st, i))))
        i = set_after(st, q, SET_UNSENT, 0, slot_arrival(st, slot_at(st, i)));
}

bool engine_outbound_has_room(const struct engine *e) {
    return log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM);
}

uint64_t engine_outbound_count(const struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    return q ? q->unsent : 0;
}

struct span engine_outbound_topic(const struct engine *e, const struct message_view *m) {
    const struct job *j = m->job_part == JOB_PART_OPEN ? job_by_number(&e->st, m->job) : NULL;
    return j ? j->image.to_name : (struct span){0};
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
    struct walk walk = {.query = {.oldest_first = true, .has_after = true, .after = *cursor},
                        .only = queue_by_name(&e->st, name),
                        .looked_most = UINT64_MAX,
                        .reads_most = 1};
    struct write_back_walk w = {.selection = s, .cursor = cursor, .now = now};
    struct letter_place next;
    if (walk.only)
        (void)letters_walk(e, &walk, select_letter, &w, &next);
}

/* -- outcomes -------------------------------------------------------------------------------- */

struct record_state outbound_death(const struct engine *e, const struct slot *s, int64_t now,
                                   const struct failure_facts *facts) {
    struct record_state r = change_of(e, s, now, EVENT_FAILED);
    r.image.state = STATE_DEAD;
    r.image.reason = facts->reason;
    r.image.next_at = 0;
    r.image.deliveries += r.image.deliveries < LIMIT_DELIVERIES;
    r.image.letter.died_at = now;
    r.image.letter.dead_seq = e->st.next_dead_seq;
    r.image.letter.job_part = JOB_PART_NONE;
    r.image.letter.version = VERSION_NONE;
    r.image.letter.is_outbound = false;
    r.event.attempt = r.image.deliveries;
    r.event.error_class = facts->error_class;
    r.event.error = facts->error;
    r.event.detail = facts->detail;
    r.event.fingerprint = facts->fingerprint;
    return r;
}

enum err outbound_refuse(struct engine *e, const struct slot *s, int64_t now, struct span error) {
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
        return ERR_DISK_FULL;
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct failure_facts facts = {.queue = span_of(q->name, q->name_bytes),
                                        .reason = REASON_UNROUTABLE,
                                        .error_class = span_str("RedriveRefused"),
                                        .error = error};
    struct group_choice choice;
    group_choose(e, now, q, &facts, (struct span){0}, true, &choice);
    struct record_state r = outbound_death(e, s, now, &facts);
    r.image.letter.group = choice.group;
    log_frame_begin(e->log, choice.bytes + state_bytes(&r));
    group_append(e, &choice);
    append_state(e, &r);
    log_frame_end(e->log);
    return OK;
}

enum err engine_outbound_settle(struct engine *e, int64_t now,
                                const struct outbound_result *result) {
    uint32_t i = slot_find(&e->st, result->mark.id);
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    if (!s || slot_set(s) != SET_UNSENT ||
        slot_letter(&e->st, s)->redrive_count != result->mark.redrive_count)
        return OK;
    if (result->is_refused)
        return outbound_refuse(e, s, now, result->text);
    if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    r.image.next_at = now + result->observe_ms;
    log_frame_begin(e->log, state_bytes(&r) + topic_key_bytes());
    append_state(e, &r);
    if (result->text.n > 0)
        append_sent_id(e, now, s, result->text);
    log_frame_end(e->log);
    return OK;
}

void engine_source_set_coverage(struct engine *e, struct span name, enum source_coverage coverage) {
    struct source_entry *source = source_definition(e, name);
    if (source)
        source->coverage = coverage;
}

/* A redrive must be able to empty a full server, so there only a sample waits. Returns stay in the broker. */
static bool stays_open(const struct engine *e, const struct slot *s) {
    const struct source_entry *source = source_of(e, s);
    if (source == NULL || source->coverage == COVERAGE_CURRENT)
        return false;
    const struct job *j = job_by_number(&e->st, slot_letter(&e->st, s)->job);
    return source->coverage == COVERAGE_BEHIND ||
           (j && !j->image.sample_passed && !job_has_ended(j));
}

void outbound_due(struct engine *e, uint32_t slot, int64_t now) {
    const struct slot *s = slot_at(&e->st, slot);
    if (stays_open(e, s)) {
        int64_t wait_ms = RECHECK_MIN_MS + (now - slot_extra(&e->st, s)->next_at) / 4;
        timers_set(&e->st.timers, slot,
                   now + (wait_ms < RECHECK_MAX_MS ? wait_ms : RECHECK_MAX_MS));
        return;
    }
    struct record_state r = change_of(e, s, now, EVENT_SUCCEEDED);
    r.image.state = STATE_SUCCEEDED;
    r.image.next_at = 0;
    r.image.letter.group = 0;
    r.image.letter.job_part = JOB_PART_NONE;
    emit_state(e, &r);
}
