#include "engine/store/append.h"

#include "engine/store/damage.h"
#include "engine/store/job_feedback.h"
#include "engine/store/key_parking.h"
#include "engine/store/objective_notes.h"
#include "engine/store/record_types.h"
#include "engine/store/report_index.h"
#include "engine/store/space.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "engine/upkeep.h"
#include "model/uid.h"

#include <assert.h>

/* -- records with a list of fields ----------------------------------------------------------- */

/* Returns the size in the log. */
static size_t encode(struct any_record *r, struct encoded_record *ret) {
    record_encode(record_kind(r->type)->fields, r, ret);
    return log_record_bytes(ret->meta_bytes, spans_bytes(ret->data, ret->data_count));
}

size_t record_bytes(struct any_record *r) {
    struct encoded_record encoded;
    return encode(r, &encoded);
}

void append_record(struct engine *e, struct any_record *r) {
    struct encoded_record encoded;
    r->bytes = encode(r, &encoded);
    r->position =
        log_record_append(e->log, (uint8_t)r->type, span_of(encoded.meta, encoded.meta_bytes),
                          encoded.data, encoded.data_count);
    record_kind(r->type)->apply(&e->st, r);
}

void emit_record(struct engine *e, struct any_record *r) {
    log_frame_begin(e->log, record_bytes(r));
    append_record(e, r);
    log_frame_end(e->log);
}

/* A bound that still holds if the caller changes numbers in the record before it appends it. */
static size_t bytes_max(size_t meta_bytes_max, struct any_record *r) {
    struct encoded_record encoded;
    (void)encode(r, &encoded);
    return log_record_bytes(meta_bytes_max, spans_bytes(encoded.data, encoded.data_count));
}

size_t queue_bytes(const struct record_queue *r) {
    return bytes_max(RECORD_META_MAX, &(struct any_record){RECORD_QUEUE, .queue = *r});
}

void append_queue(struct engine *e, const struct record_queue *r) {
    append_record(e, &(struct any_record){RECORD_QUEUE, .queue = *r});
}

size_t group_bytes(const struct record_group *r) {
    return bytes_max(RECORD_META_MAX, &(struct any_record){RECORD_GROUP, .group = *r});
}

void append_group(struct engine *e, const struct record_group *r) {
    append_record(e, &(struct any_record){RECORD_GROUP, .group = *r});
}

size_t job_bytes(const struct record_job *r) {
    return bytes_max(RECORD_META_MAX, &(struct any_record){RECORD_JOB, .job = *r});
}

void append_job(struct engine *e, const struct record_job *r) {
    append_record(e, &(struct any_record){RECORD_JOB, .job = *r});
}

size_t exchange_bytes(const struct record_exchange *r) {
    return bytes_max(STATE_RECORD_BYTES, &(struct any_record){RECORD_EXCHANGE, .exchange = *r});
}

void append_exchange(struct engine *e, const struct record_exchange *r) {
    append_record(e, &(struct any_record){RECORD_EXCHANGE, .exchange = *r});
}

size_t binding_bytes(const struct record_binding *r) {
    return bytes_max(STATE_RECORD_BYTES, &(struct any_record){RECORD_BINDING, .binding = *r});
}

void append_binding(struct engine *e, const struct record_binding *r) {
    append_record(e, &(struct any_record){RECORD_BINDING, .binding = *r});
}

size_t pattern_bytes(const struct record_pattern *r) {
    return bytes_max(STATE_RECORD_BYTES, &(struct any_record){RECORD_PATTERN, .pattern = *r});
}

void append_pattern(struct engine *e, const struct record_pattern *r) {
    append_record(e, &(struct any_record){RECORD_PATTERN, .pattern = *r});
}

size_t audit_bytes(const struct audit_entry *entry) {
    return bytes_max(STATE_RECORD_BYTES, &(struct any_record){RECORD_AUDIT, .audit = *entry});
}

void append_audit(struct engine *e, const struct audit_entry *entry) {
    struct any_record r = {RECORD_AUDIT, .audit = *entry};
    r.audit.number = e->st.next_audit;
    append_record(e, &r);
}

void emit_queue(struct engine *e, const struct record_queue *r) {
    emit_record(e, &(struct any_record){RECORD_QUEUE, .queue = *r});
}

void emit_group(struct engine *e, const struct record_group *r) {
    emit_record(e, &(struct any_record){RECORD_GROUP, .group = *r});
}

/* -- records about messages, with hand-written codecs ---------------------------------------- */

static bool may_have_uid(const struct record_message *r) {
    return r->headers.n > 0 || r->uid.is_set;
}

/* The headers decide, so an edit can change the uid. A new message that has already failed somewhere, such as a framework's retry in a
 * delay queue, is at home in that queue. */
static struct record_uid uid_to_store(const struct record_message *r) {
    if (r->is_emptied || r->damaged_at != 0)
        return r->uid;
    struct record_uid uid = {.home = r->uid.home       ? r->uid.home
                                     : r->source.queue ? r->source.queue
                                                       : r->queue};
    uid.is_set = uid_hash_from_headers(r->headers, &uid.hash);
    return uid;
}

static size_t message_meta_bytes_max(const struct record_message *r) {
    return STATE_RECORD_BYTES + r->first_origin.n + r->is_restored +
           (may_have_uid(r) ? RECORD_UID_BYTES : 0) + (r->due_at ? sizeof r->due_at : 0) +
           (r->shared_payload ? sizeof r->shared_payload : 0) +
           (r->damaged_at ? 1 + sizeof r->damaged_at : 0);
}

size_t message_bytes(const struct record_message *r) {
    struct span data[MESSAGE_SPANS];
    record_message_spans(r, data);
    return log_record_bytes(message_meta_bytes_max(r), spans_bytes(data, MESSAGE_SPANS));
}

void append_message(struct engine *e, const struct record_message *r) {
    assert(r->image.next_phase == PHASE_NONE || r->image.next_phase == image_phase(&r->image));
    struct record_message with_uid;
    const struct record_uid uid = may_have_uid(r) ? uid_to_store(r) : (struct record_uid){0};
    if (uid.is_set || r->uid.is_set) {
        with_uid = *r;
        with_uid.uid = uid;
        r = &with_uid;
    }
    objectives_note_message(e, r);
    if (r->damaged_at) {
        assert(r->payload.n == 0);
    }
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_message_put(meta, r);
    assert(n <= message_meta_bytes_max(r));
    struct span data[MESSAGE_SPANS];
    record_message_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_MESSAGE, span_of(meta, n), data, MESSAGE_SPANS);
    apply_message(&e->st, r, position, log_record_bytes(n, spans_bytes(data, MESSAGE_SPANS)));
    if (r->damaged_at)
        damage_suspect(e, slot_at(&e->st, slot_find(&e->st, r->id)));
    if (r->image.has_letter && r->how != MESSAGE_CARRIED)
        index_note_change(e, r->id);
    engine_report_demand(e, e->log);
}

static size_t event_bytes(const struct record_event *ev) {
    struct span data[EVENT_SPANS];
    record_event_spans(ev, data);
    return spans_bytes(data, EVENT_SPANS);
}

size_t state_bytes(const struct record_state *r) {
    return log_record_bytes(STATE_RECORD_BYTES, event_bytes(&r->event));
}

void append_state(struct engine *e, const struct record_state *r) {
    assert(change_has_expected_phase(e, r));
    struct record_state fitted;
    if (r->event.event == EVENT_FAILED) {
        fitted = *r;
        space_fit_failure(e, &fitted.event);
        r = &fitted;
    }
    if (r->job_was == JOB_PART_OPEN || r->image.letter.job_part == JOB_PART_OPEN)
        pacing_note_change(e, r);
    objectives_note_change(e, r);
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_state_put(meta, r);
    assert(n <= STATE_RECORD_BYTES);
    struct span data[EVENT_SPANS];
    record_event_spans(&r->event, data);
    uint64_t position =
        log_record_append(e->log, RECORD_STATE, span_of(meta, n), data, EVENT_SPANS);
    apply_state(&e->st, r, position, log_record_bytes(n, spans_bytes(data, EVENT_SPANS)));
    engine_report_demand(e, e->log);
    assert(e->st.orphans == 0);
    if (r->event.event == EVENT_CLAIMED)
        index_note_claim(e, r->id);
    else if (r->event.event != EVENT_NONE && r->event.event != EVENT_SUCCEEDED)
        index_note_change(e, r->id);
    if (e->st.parked_keys && r->image.state == STATE_PENDING)
        (void)park_if_parked(e, slot_find(&e->st, r->id));
}

void append_history(struct engine *e, const struct record_history *r, uint64_t *ret_position) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_history_put(meta, r);
    struct span data[EVENT_SPANS];
    record_event_spans(&r->event, data);
    uint64_t position =
        log_record_append(e->log, RECORD_HISTORY, span_of(meta, n), data, EVENT_SPANS);
    apply_history(&e->st, r, position, log_record_bytes(n, spans_bytes(data, EVENT_SPANS)));
    engine_report_demand(e, e->log);
    *ret_position = position;
}

void append_gone(struct engine *e, const struct record_gone *r) {
    uint8_t meta[RECORD_GONE_META_MAX];
    size_t n = record_gone_put(meta, r);
    log_record_append(e->log, RECORD_GONE, span_of(meta, n), NULL, 0);
    objectives_note_removal(e, r);
    apply_gone(&e->st, r);
    engine_report_demand(e, e->log);
    assert(e->st.orphans == 0);
}

void emit_state(struct engine *e, const struct record_state *r) {
    log_frame_begin(e->log, state_bytes(r));
    append_state(e, r);
    log_frame_end(e->log);
}

void emit_excused_state(struct engine *e, const struct record_state *r, enum excuse excuse) {
    const bool is_failure = r->event.event == EVENT_FAILED || r->event.event == EVENT_LEASE_EXPIRED;
    if (excuse == EXCUSE_NONE || !is_failure) {
        emit_state(e, r);
        return;
    }
    const struct record_history mark = {.id = r->id, .event = excuse_line(&r->event, excuse)};
    const size_t bytes =
        state_bytes(r) + log_record_bytes(STATE_RECORD_BYTES, event_bytes(&mark.event));
    if (!space_allows_diagnostics(e, bytes)) {
        emit_state(e, r);
        return;
    }
    struct record_state failure = *r;
    log_frame_begin(e->log, bytes);
    append_history(e, &mark, &failure.event.previous);
    append_state(e, &failure);
    log_frame_end(e->log);
}

void emit_run(struct engine *e, uint64_t id, struct record_run *r) {
    uint8_t meta[RECORD_META_MAX], one[RUN_ID_BYTES];
    run_id_put(one, id);
    r->ids = span_of(one, sizeof one);
    if (!e->run || !log_record_grow(e->log, e->run, r->ids, RECORD_META_MAX)) {
        size_t n = record_run_put(meta, r);
        log_frame_begin(e->log, log_record_bytes(n, r->claim_id.n));
        e->run = log_record_append(e->log, RECORD_RUN, span_of(meta, n), &r->claim_id, 1);
        log_frame_end(e->log);
    }
    apply_run(&e->st, r, e->run);
    if (r->event == EVENT_CLAIMED)
        index_note_claim(e, id);
    engine_report_demand(e, e->log);
    assert(e->st.orphans == 0);
}

void emit_gone(struct engine *e, const struct record_gone *r) {
    log_frame_begin(e->log, log_record_bytes(RECORD_GONE_META_MAX, 0));
    append_gone(e, r);
    log_frame_end(e->log);
}
