#include "engine/dead_letters/letter_source.h"
#include "engine/park.h"
#include "engine/sources/sources_int.h"
#include "engine/storage/shared_payloads.h"
#include "engine/storage/space.h"

#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

struct engine *engine_new(uint64_t seed) {
    struct engine *e = mem_alloc(sizeof *e);
    state_init(&e->st, seed);
    rng_seed(&e->rng, seed);
    buf_init(&e->message, SIZE_MAX);
    buf_init(&e->story, SIZE_MAX);
    buf_init(&e->cause, SIZE_MAX);
    buf_init(&e->title, SIZE_MAX);
    buf_init(&e->masked.envelope, SIZE_MAX);
    buf_init(&e->masked.filter, SIZE_MAX);
    buf_init(&e->masked.patch, SIZE_MAX);
    buf_init(&e->heads, SIZE_MAX);
    buf_init(&e->keys, SIZE_MAX);
    buf_init(&e->result, SIZE_MAX);
    buf_init(&e->envelope, SIZE_MAX);
    buf_init(&e->onward, SIZE_MAX);
    buf_init(&e->facts, SIZE_MAX);
    buf_init(&e->grouping, SIZE_MAX);
    buf_init(&e->headers, SIZE_MAX);
    buf_init(&e->provenance, SIZE_MAX);
    buf_init(&e->scoped, SIZE_MAX);
    buf_init(&e->shared_head, SIZE_MAX);
    e->shared_payload_bytes_min = SHARED_PAYLOAD_BYTES_MIN;
    e->emptied_seen = e->clean_frames_seen = UINT64_MAX;
    e->succeeded_percent = 100;
    e->ids = mem_alloc(RECORD_GONE_IDS * sizeof *e->ids);
    return e;
}

void engine_free(struct engine *e) {
    if (!e)
        return;
    state_release(&e->st);
    buf_release(&e->message);
    buf_release(&e->story);
    buf_release(&e->cause);
    buf_release(&e->title);
    buf_release(&e->heads);
    buf_release(&e->keys);
    buf_release(&e->result);
    buf_release(&e->envelope);
    buf_release(&e->onward);
    buf_release(&e->facts);
    buf_release(&e->grouping);
    buf_release(&e->headers);
    buf_release(&e->provenance);
    decoding_free(e->decoding);
    lanes_free(e);
    free(e->copies);
    buf_release(&e->scoped);
    buf_release(&e->shared_head);
    reader_release(&e->reader);
    reader_release(&e->masked.cause);
    buf_release(&e->masked.envelope);
    buf_release(&e->masked.filter);
    buf_release(&e->masked.patch);
    routes_release(&e->published);
    routes_release(&e->routed);
    free(e->ids);
    free(e->long_stories.ids);
    free(e);
}

static enum err recover_record(void *ctx, const struct log_record *r) {
    struct engine *e = ctx;
    return apply_record(&e->st, r);
}

struct log_reader engine_reader(struct engine *e) {
    return (struct log_reader){.ctx = e, .record = recover_record};
}

bool engine_is_whole(const struct engine *e) {
    if (e->st.orphans || !payloads_are_complete(&e->st.payloads))
        return false;
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer)
        if (!queue_at(&e->st, i)->name)
            return false;
    for (uint32_t i = 1; i <= e->st.group_count; i++)
        if (e->st.groups[i] && !e->st.groups[i]->position)
            return false;
    for (uint32_t i = 0; i < e->st.job_count; i++)
        if (!e->st.jobs[i]->image.kind)
            return false;
    for (uint32_t i = 1; i <= e->st.topology.exchange_count; i++)
        if (exchange_at(&e->st, i) && !exchange_at(&e->st, i)->position)
            return false;
    return true;
}

void engine_attach(struct engine *e, struct log *log) {
    assert(engine_is_whole(e));
    e->log = log;
    engine_report_demand(e, log);
    e->clean_end_seen = log_end(log);
    /* Without room, the log of an earlier release gets its identity during compaction. */
    if (e->st.engine_position == 0 ||
        (!e->st.is_identity_stored && log_has_room(log, LOG_USE_SETTLE, LOG_STATE_ROOM)))
        emit_engine(e);
    begin_parked_keys(e);
}

/* -- records: written, then applied ---------------------------------------------------------- */

static size_t message_meta_bytes_max(const struct record_message *r) {
    return STATE_RECORD_BYTES + r->first_origin.n +
           (r->shared_payload ? sizeof r->shared_payload : 0);
}

size_t message_bytes(const struct record_message *r) {
    struct span data[MESSAGE_SPANS];
    record_message_spans(r, data);
    return log_record_bytes(message_meta_bytes_max(r), spans_bytes(data, MESSAGE_SPANS));
}

void append_message(struct engine *e, const struct record_message *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_message_put(meta, r);
    assert(n <= message_meta_bytes_max(r));
    struct span data[MESSAGE_SPANS];
    record_message_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_MESSAGE, span_of(meta, n), data, MESSAGE_SPANS);
    apply_message(&e->st, r, position, log_record_bytes(n, spans_bytes(data, MESSAGE_SPANS)));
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
    struct record_state fitted;
    if (r->event.event == EVENT_FAILED) {
        fitted = *r;
        space_fit_failure(e, &fitted.event);
        r = &fitted;
    }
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

size_t queue_bytes(const struct record_queue *r) {
    struct span data[QUEUE_SPANS];
    record_queue_spans(r, data);
    return log_record_bytes(RECORD_META_MAX, spans_bytes(data, QUEUE_SPANS));
}

void append_queue(struct engine *e, const struct record_queue *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_queue_put(meta, r);
    struct span data[QUEUE_SPANS];
    record_queue_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_QUEUE, span_of(meta, n), data, QUEUE_SPANS);
    apply_queue(&e->st, r, position, log_record_bytes(n, spans_bytes(data, QUEUE_SPANS)));
}

void append_gone(struct engine *e, const struct record_gone *r) {
    uint8_t meta[RECORD_GONE_META_MAX];
    size_t n = record_gone_put(meta, r);
    log_record_append(e->log, RECORD_GONE, span_of(meta, n), NULL, 0);
    apply_gone(&e->st, r);
    engine_report_demand(e, e->log);
    assert(e->st.orphans == 0);
}

size_t group_bytes(const struct record_group *r) {
    struct span data[GROUP_SPANS];
    size_t n = record_group_spans(r, data);
    return log_record_bytes(RECORD_META_MAX, spans_bytes(data, n));
}

void append_group(struct engine *e, const struct record_group *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_group_put(meta, r);
    struct span data[GROUP_SPANS];
    size_t count = record_group_spans(r, data);
    uint64_t position = log_record_append(e->log, RECORD_GROUP, span_of(meta, n), data, count);
    apply_group(&e->st, r, position, log_record_bytes(n, spans_bytes(data, count)));
}

size_t job_bytes(const struct record_job *r) {
    struct span data[JOB_SPANS];
    size_t n = record_job_spans(r, data);
    return log_record_bytes(RECORD_META_MAX, spans_bytes(data, n));
}

void append_job(struct engine *e, const struct record_job *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_job_put(meta, r);
    struct span data[JOB_SPANS];
    size_t count = record_job_spans(r, data);
    uint64_t position = log_record_append(e->log, RECORD_JOB, span_of(meta, n), data, count);
    apply_job(&e->st, r, position, log_record_bytes(n, spans_bytes(data, count)));
}

size_t audit_bytes(const struct audit_entry *entry) {
    struct span data[AUDIT_SPANS];
    record_audit_spans(entry, data);
    return log_record_bytes(STATE_RECORD_BYTES, spans_bytes(data, AUDIT_SPANS));
}

void append_audit(struct engine *e, const struct audit_entry *entry) {
    struct audit_entry r = *entry;
    r.number = e->st.next_audit;
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_audit_put(meta, &r);
    struct span data[AUDIT_SPANS];
    record_audit_spans(&r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_AUDIT, span_of(meta, n), data, AUDIT_SPANS);
    apply_audit(&e->st, &r, position, log_record_bytes(n, spans_bytes(data, AUDIT_SPANS)));
}

void append_exchange(struct engine *e, const struct record_exchange *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_exchange_put(meta, r);
    struct span data[EXCHANGE_SPANS];
    record_exchange_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_EXCHANGE, span_of(meta, n), data, EXCHANGE_SPANS);
    apply_exchange(&e->st, r, position, log_record_bytes(n, spans_bytes(data, EXCHANGE_SPANS)));
}

size_t exchange_bytes(const struct record_exchange *r) {
    struct span data[EXCHANGE_SPANS];
    record_exchange_spans(r, data);
    return log_record_bytes(STATE_RECORD_BYTES, spans_bytes(data, EXCHANGE_SPANS));
}

void append_binding(struct engine *e, const struct record_binding *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_binding_put(meta, r);
    struct span data[BINDING_SPANS];
    record_binding_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_BINDING, span_of(meta, n), data, BINDING_SPANS);
    apply_binding(&e->st, r, position, log_record_bytes(n, spans_bytes(data, BINDING_SPANS)));
}

size_t binding_bytes(const struct record_binding *r) {
    struct span data[BINDING_SPANS];
    record_binding_spans(r, data);
    return log_record_bytes(STATE_RECORD_BYTES, spans_bytes(data, BINDING_SPANS));
}

void append_pattern(struct engine *e, const struct record_pattern *r) {
    uint8_t meta[RECORD_META_MAX];
    size_t n = record_pattern_put(meta, r);
    struct span data[PATTERN_SPANS];
    record_pattern_spans(r, data);
    uint64_t position =
        log_record_append(e->log, RECORD_PATTERN, span_of(meta, n), data, PATTERN_SPANS);
    apply_pattern(&e->st, r, position, log_record_bytes(n, spans_bytes(data, PATTERN_SPANS)));
}

size_t pattern_bytes(const struct record_pattern *r) {
    struct span data[PATTERN_SPANS];
    record_pattern_spans(r, data);
    return log_record_bytes(STATE_RECORD_BYTES, spans_bytes(data, PATTERN_SPANS));
}

void append_bare(struct engine *e, enum record_type type, const uint8_t *meta, size_t n) {
    log_record_append(e->log, (uint8_t)type, span_of(meta, n), NULL, 0);
}

void emit_state(struct engine *e, const struct record_state *r) {
    log_frame_begin(e->log, state_bytes(r));
    append_state(e, r);
    log_frame_end(e->log);
}

void emit_run(struct engine *e, uint64_t id, struct record_run *r) {
    uint8_t meta[RECORD_META_MAX], one[RUN_ID_BYTES];
    run_id_put(one, id);
    r->ids = span_of(one, sizeof one);
    if (!e->run || !log_record_grow(e->log, e->run, r->ids, RECORD_META_MAX)) {
        size_t n = record_run_put(meta, r);
        log_frame_begin(e->log, log_record_bytes(n, 0));
        e->run = log_record_append(e->log, RECORD_RUN, span_of(meta, n), NULL, 0);
        log_frame_end(e->log);
    }
    apply_run(&e->st, r, e->run);
    engine_report_demand(e, e->log);
    assert(e->st.orphans == 0);
}

void emit_queue(struct engine *e, const struct record_queue *r) {
    log_frame_begin(e->log, queue_bytes(r));
    append_queue(e, r);
    log_frame_end(e->log);
}

void emit_gone(struct engine *e, const struct record_gone *r) {
    log_frame_begin(e->log, log_record_bytes(RECORD_GONE_META_MAX, 0));
    append_gone(e, r);
    log_frame_end(e->log);
}

/* -- shared by the verbs --------------------------------------------------------------------- */

enum err find_message(const struct engine *e, struct span queue, uint64_t id, uint32_t *ret_slot) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    uint32_t i = slot_find(&e->st, id);
    if (!i || slot_at(&e->st, i)->queue != q->place)
        return ERR_NO_MESSAGE;
    *ret_slot = i;
    return OK;
}

enum err find_message_in(const struct engine *e, struct span queue, uint64_t id, enum state state,
                         uint32_t *ret_slot) {
    enum err r = find_message(e, queue, id, ret_slot);
    if (r == OK && slot_at(&e->st, *ret_slot)->state != state)
        r = ERR_WRONG_STATE;
    return r;
}

enum err find_letter(const struct engine *e, struct span queue, uint64_t id, uint32_t *ret_slot) {
    enum err r = find_owned(e, queue, id, ret_slot);
    if (r != OK)
        return r;
    const struct slot *s = slot_at(&e->st, *ret_slot);
    if (!slot_is_letter(s, slot_letter(&e->st, s)) || letter_lease_of(&e->st, s).token)
        return ERR_WRONG_STATE;
    return goes_with_queue(queue_at(&e->st, s->queue), s->state != STATE_DEAD) ? ERR_NO_MESSAGE
                                                                               : OK;
}

static bool keeps_deferral(enum event event) {
    return event == EVENT_NONE || event == EVENT_CLAIMED || event == EVENT_RELEASED ||
           event == EVENT_FAILED || event == EVENT_LEASE_EXPIRED;
}

struct record_state change_of(const struct engine *e, const struct slot *s, int64_t now,
                              enum event event) {
    struct record_state r = {
        .id = s->id,
        .queue = queue_at(&e->st, s->queue)->number,
        .image = slot_image(&e->st, s),
        .event = {.event = event,
                  .attempt = (uint32_t)s->deliveries,
                  .previous = slot_extra(&e->st, s)->history},
    };
    r.image.updated_at = now;
    r.image.is_excused = false; /* until its worker says so again */
    if (r.image.is_deferred)
        r.image.is_deferred = keeps_deferral(event);
    struct letter_image *l = &r.image.letter;
    /* What a cancelled job left over is nobody's. */
    if (l->job_part == JOB_PART_REMAINING) {
        const struct job *j = job_by_number(&e->st, l->job);
        if (!j || job_has_ended(j))
            l->job_part = JOB_PART_NONE;
    }
    r.job_was = l->job_part;
    return r;
}

struct act act_cut(const struct act *act) {
    return (struct act){.actor = span_cut_utf8(act->actor, LIMIT_ACTOR),
                        .reason = span_cut_utf8(act->reason, LIMIT_AUDIT_REASON)};
}

void read_message_but(struct engine *e, const struct slot *s, size_t payload_most, struct buf *into,
                      struct record_message *ret) {
    struct span meta, data;
    size_t bytes = slot_record_bytes(s);
    bool is_whole = s->payload_bytes <= payload_most;
    if (is_whole && s->is_shared) {
        read_shared_message(e, s, into, ret);
        return;
    }
    if (is_whole || s->is_shared)
        (void)log_record_read(e->log, slot_position(s), bytes, into, &meta, &data);
    else /* the payload is the end of the record */
        (void)log_record_read_front(e->log, slot_position(s), bytes - s->payload_bytes, into, &meta,
                                    &data);
    enum err r = record_message_get(meta, data, ret);
    assert(r == OK && ret->id == s->id);
    if (!is_whole)
        ret->payload.p = NULL;
}

void read_message(struct engine *e, const struct slot *s, struct buf *into,
                  struct record_message *ret) {
    read_message_but(e, s, SIZE_MAX, into, ret);
}

void read_message_head(struct engine *e, const struct slot *s, struct buf *into,
                       struct record_message *ret) {
    read_message_but(e, s, LIMIT_PAYLOAD_AT_ONCE, into, ret);
}

void read_message_to_rewrite(struct engine *e, const struct slot *s, struct buf *into,
                             struct record_message *ret) {
    read_message_but(e, s, s->is_shared ? 0 : SIZE_MAX, into, ret);
}

enum err event_of_record(const struct log_record *r, struct record_event *ret, size_t *ret_bytes) {
    struct record_state state;
    struct record_history line;
    struct record_run run;
    enum err e = r->type == RECORD_STATE ? record_state_get(r->meta, r->data, &state)
                 : r->type == RECORD_RUN ? record_run_get(r->meta, &run)
                                         : record_history_get(r->meta, r->data, &line);
    if (e != OK)
        return e;
    *ret_bytes = r->type == RECORD_RUN ? run_event_bytes(&run) : r->bytes;
    *ret = r->type == RECORD_STATE ? state.event
           : r->type == RECORD_RUN ? run_event(&run)
                                   : line.event;
    return OK;
}

void read_event(struct engine *e, uint64_t position, struct buf *into, struct record_event *ret,
                size_t *ret_bytes) {
    struct log_record r = {.bytes = log_record_size(e->log, position)};
    r.type = log_record_read(e->log, position, r.bytes, into, &r.meta, &r.data);
    enum err err = event_of_record(&r, ret, ret_bytes);
    assert(err == OK);
}

struct record_event read_claim(struct engine *e, uint64_t position, struct buf *into) {
    struct record_event line = {0};
    uint32_t attempt = 0;
    size_t bytes;
    /* A lease may run out, and be extended after that: then the claim is further back. */
    for (uint64_t at = position; at; at = line.previous) {
        read_event(e, at, into, &line, &bytes);
        if (at == position)
            attempt = line.attempt;
        if (line.event == EVENT_CLAIMED || line.attempt != attempt)
            break;
    }
    return line.event == EVENT_CLAIMED && line.attempt == attempt ? line : (struct record_event){0};
}

struct engine_stats engine_stats(const struct engine *e) {
    return (struct engine_stats){
        .queues = e->st.live_queues,
        .messages = e->st.messages,
        .live_bytes = e->st.live_bytes,
        .deleted = e->st.deleted,
        .cleaned_bytes = e->cleaned_bytes,
        .groups = e->st.live_groups,
        .jobs_active = e->st.jobs_active,
        .audit_entries = e->st.audit.count,
        .audit_first = e->st.audit.count ? e->st.audit.first : 0,
    };
}
