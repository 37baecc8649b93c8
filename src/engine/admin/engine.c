#include "engine/admin/engine.h"

#include "base/mem.h"
#include "engine/admin/letter_upgrade.h"
#include "engine/admin/queues.h"
#include "engine/admin/review.h"
#include "engine/admin/storage/evacuation.h"
#include "engine/delivery/park.h"
#include "engine/delivery/tracking.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/route.h"
#include "engine/inspect/schemas.h"
#include "engine/letters.h"
#include "engine/queues.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/reports.h"
#include "engine/store/append.h"
#include "engine/store/damage.h"
#include "engine/store/letter_source.h"
#include "engine/store/lineage.h"
#include "engine/store/record_types.h"
#include "engine/store/report_index.h"
#include "engine/store/shared_payloads.h"
#include "engine/upkeep.h"
#include "log/log_damage.h"

#include <assert.h>
#include <stdlib.h>

struct engine *engine_new(uint64_t seed) {
    struct engine *e = mem_alloc(sizeof *e);
    state_init(&e->st, seed);
    e->republish = mem_alloc(sizeof *e->republish);
    republish_index_init(e->republish);
    e->acked_letters = mem_alloc(sizeof *e->acked_letters);
    acked_letters_init(e->acked_letters);
    e->routed = mem_alloc(sizeof *e->routed);
    e->published = mem_alloc(sizeof *e->published);
    e->clock = mem_alloc(sizeof *e->clock);
    e->upgrade = mem_alloc(sizeof *e->upgrade);
    rng_seed(&e->rng, seed);
    buf_init(&e->message, SIZE_MAX);
    buf_init(&e->story, SIZE_MAX);
    buf_init(&e->cause, SIZE_MAX);
    buf_init(&e->detail, LIMIT_DETAIL);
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
    buf_init(&e->restored, SIZE_MAX);
    buf_init(&e->provenance, SIZE_MAX);
    buf_init(&e->scoped, SIZE_MAX);
    e->shared_payload_bytes_min = SHARED_PAYLOAD_BYTES_MIN;
    e->emptied_seen = e->clean_frames_seen = UINT64_MAX;
    e->succeeded_percent = 100;
    e->reports.limits = REPORT_LIMITS_DEFAULT;
    e->ids = mem_alloc(RECORD_GONE_IDS * sizeof *e->ids);
    return e;
}

void engine_free(struct engine *e) {
    if (!e)
        return;
    state_release(&e->st);
    republish_index_release(e->republish);
    tracking_release(e);
    acked_letters_release(e->acked_letters);
    buf_release(&e->message);
    buf_release(&e->story);
    buf_release(&e->cause);
    buf_release(&e->detail);
    buf_release(&e->title);
    buf_release(&e->heads);
    buf_release(&e->keys);
    buf_release(&e->result);
    buf_release(&e->envelope);
    buf_release(&e->onward);
    buf_release(&e->facts);
    buf_release(&e->grouping);
    buf_release(&e->headers);
    buf_release(&e->restored);
    buf_release(&e->provenance);
    decoding_free(e->decoding);
    lanes_free(e);
    index_close(e);
    damage_release(e);
    evacuation_release(e);
    free(e->copies);
    buf_release(&e->scoped);
    reader_release(&e->reader);
    reader_release(&e->masked.cause);
    buf_release(&e->masked.envelope);
    buf_release(&e->masked.filter);
    buf_release(&e->masked.patch);
    routes_release(e->published);
    routes_release(e->routed);
    free(e->republish);
    free(e->acked_letters);
    free(e->routed);
    free(e->published);
    free(e->clock);
    free(e->upgrade);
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
    e->reports.cause_fence = engine_fence(e); /* the plans of earlier runs are unknown */
    /* Without room, the log of an earlier release gets its identity during compaction. */
    if (e->st.engine_position == 0 ||
        (!e->st.is_identity_stored && log_has_room(log, LOG_USE_SETTLE, LOG_STATE_ROOM)))
        emit_engine(e);
    begin_parked_keys(e);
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

struct act act_cut(const struct act *act) {
    return (struct act){.actor = span_cut_utf8(act->actor, LIMIT_ACTOR),
                        .reason = span_cut_utf8(act->reason, LIMIT_AUDIT_REASON)};
}

/* Reads the message's own record. Unless `is_whole`, a payload at its end is left unread, and the data is not verified. */
static void read_own_record(struct engine *e, const struct slot *s, bool is_whole, struct buf *into,
                            struct record_message *ret) {
    struct span meta, data;
    uint64_t position = slot_position(s);
    size_t bytes = slot_record_bytes(s);
    bool is_sound = is_whole || !log_damage_overlaps(e->log, position, bytes) ||
                    log_record_verify(e->log, position, bytes);
    uint8_t type = is_whole ? log_record_read(e->log, position, bytes, into, &meta, &data)
                            : log_record_read_front(e->log, position, bytes - s->payload_bytes,
                                                    into, &meta, &data);
    if (is_sound && type == RECORD_MESSAGE && log_record_bytes(meta.n, data.n) == bytes &&
        record_message_get(meta, data, ret) == OK && ret->id == s->id)
        return;
    if (is_sound && type != 0) /* the checksums that were verified do not show this damage */
        log_damage_report(e->log, (struct log_damage){position, bytes, true},
                          "a record is not what was written");
    message_placeholder(e, s, meta, data, ret);
}

/* Both records must end up in `into`. With enough room, adding the second does not move the first. */
static void read_shared_message(struct engine *e, const struct slot *s, struct buf *into,
                                struct record_message *ret) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    buf_clear(into);
    (void)buf_reserve(into, p->record_bytes + slot_record_bytes(s));
    const struct stored_payload payload = read_payload(e, p, into);
    struct buf rest = {.p = into->p + into->n, .cap = slot_record_bytes(s), .max = SIZE_MAX};
    read_own_record(e, s, true, &rest, ret);
    into->n += rest.n;
    if (ret->damaged_at)
        return;
    assert(payload.damaged_at || ret->payload.n == payload.bytes.n);
    ret->payload = payload.bytes;
    ret->damaged_at = payload.damaged_at;
}

void read_message_but(struct engine *e, const struct slot *s, size_t payload_most, struct buf *into,
                      struct record_message *ret) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    bool is_whole = s->payload_bytes <= payload_most;
    if (p && (is_whole || payload_may_be_lost(p) ||
              log_damage_overlaps(e->log, p->position, p->record_bytes)))
        read_shared_message(e, s, into, ret);
    else
        read_own_record(e, s, is_whole || p, into, ret);
    if (!is_whole)
        ret->payload.p = NULL;
    if (ret->damaged_at)
        damage_suspect(e, s);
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
    read_own_record(e, s, true, into, ret);
    if (ret->damaged_at)
        damage_suspect(e, s);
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

bool read_event(struct engine *e, uint64_t position, struct buf *into, struct record_event *ret,
                size_t *ret_bytes) {
    struct log_record r = {.bytes = log_record_size(e->log, position)};
    r.type = log_record_read(e->log, position, r.bytes, into, &r.meta, &r.data);
    if (r.type != 0 && event_of_record(&r, ret, ret_bytes) == OK)
        return true;
    r.type = r.meta.p ? log_damaged_type(into) : 0;
    event_placeholder(&r, ret, ret_bytes);
    return false;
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
