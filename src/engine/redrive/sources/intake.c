/* Stores a batch of a source. A frame's size must be known before it begins, so each item is planned first. */
#include "base/mem.h"
#include "base/number.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/health_notes.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/causes/group_rules.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/handlers.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/inspect/schemas.h"
#include "engine/memory.h"
#include "engine/prefetch.h"
#include "engine/redrive/sources/backlog.h"
#include "engine/redrive/sources/duplicate_links.h"
#include "engine/redrive/sources/identities.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/redrive/sources/return_time.h"
#include "engine/redrive/sources/sources.h"
#include "engine/redrive/sources/trial_copies.h"
#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/envelopes.h"
#include "engine/store/objective_notes.h"
#include "engine/store/read.h"
#include "engine/store/report_index.h"
#include "engine/store/source_records.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "model/dialect/mapping.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define BATCH_BYTES ((size_t)1024 * 1024)
#define CAUSE_CACHE 64

struct plan {
    struct plan *same_cause; /* the first item of the frame with this cause */
    uint64_t cause_key;
    uint32_t group; /* once it is chosen */
    struct lineage lineage;
};

struct frame {
    struct engine *engine;
    int64_t now;
    struct span name;
    const struct queue *queue;
    const struct source_intake *intake;
    struct plan *causes[CAUSE_CACHE];
    struct failure_facts last_cause;
    uint64_t last_key;
    bool has_splits; /* letters with the same failure may differ in their cause */
};

static uint64_t min_u64(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

struct source_limits engine_source_limits(const struct engine *e) {
    size_t frame = log_frame_bytes_max(e->log);
    return (struct source_limits){.batch_items = min_u64(LIMIT_BATCH, frame / 5 / LOG_DEATH_ROOM),
                                  .batch_bytes = min_u64(BATCH_BYTES, frame / 10),
                                  .item_bytes = min_u64(LIMIT_PAYLOAD_MOST, frame / 2)};
}

static uint64_t room_below(uint64_t max, uint64_t used) {
    return max > used ? max - used : 0;
}

uint64_t engine_source_room(const struct engine *e, struct span name, uint64_t backlog) {
    const struct queue *q = queue_by_name(&e->st, name);
    if (q == NULL)
        return backlog;
    if (!queue_fits(q, 1, 1) || queue_length_bytes(q) >= q->effective.ready.bytes)
        return 0;
    if (q->effective.base.messages_max)
        backlog = min_u64(backlog, q->effective.base.messages_max);
    return min_u64(room_below(backlog, queue_undead(q)),
                   room_below(q->effective.ready.messages, queue_length(q)));
}

/* -- planning -------------------------------------------------------------------------------- */

static struct failure_facts facts_of(const struct frame *f, const struct source_item *item) {
    return (struct failure_facts){.queue = f->name,
                                  .reason = item->reason,
                                  .fingerprint = item->fingerprint,
                                  .error_class = item->error_class,
                                  .error = item->error,
                                  .detail = item->detail};
}

static bool may_name_handler(const struct frame *f, const struct source_item *item) {
    struct buf path = {.max = SIZE_MAX};
    error_mapping_add_handler_path(handler_mapping(f->engine, f->queue, true), item->envelope,
                                   &path);
    const bool has_path = path.n > 0;
    buf_release(&path);
    return has_path;
}

/* The item's fingerprint is only a fallback, so the queue's group_by takes precedence. */
static struct failure_facts cause_of(const struct frame *f, const struct source_item *item) {
    struct failure_facts facts = facts_of(f, item);
    if (f->queue->extensions == NULL && !may_name_handler(f, item))
        return facts;
    const struct record_message stored = {.envelope = item->envelope,
                                          .provenance = item->provenance};
    struct message_view content = {.queue = f->name,
                                   .headers = message_headers(f->engine, &stored),
                                   .payload = item->payload,
                                   .envelope = item->envelope,
                                   .provenance = item->provenance};
    struct message_view original = content;
    original.envelope = item->envelope;
    original.provenance = item->provenance;
    facts.fingerprint.n = 0;
    facts = error_group_by_content(f->engine, &content, facts);
    if (facts.fingerprint.n == 0)
        facts.fingerprint = item->fingerprint;
    return mask_cause_of_new(f->engine, original, facts);
}

/* Neighbouring records often have the same stack trace, and comparing it is cheaper than hashing it. */
static uint64_t cause_key(struct frame *f, struct failure_facts cause) {
    const struct failure_facts *last = &f->last_cause;
    const bool is_masked = queue_mask(f->engine, f->name) != NULL; /* its last texts are gone */
    if (is_masked || cause.fingerprint.n + last->fingerprint.n > 0 ||
        cause.reason != last->reason || !span_equal(cause.error_class, last->error_class) ||
        !span_equal(cause.error, last->error) || !span_equal(cause.detail, last->detail))
        f->last_key = failure_hash(&cause);
    f->last_cause = cause;
    return cause.handler.n > 0 ? hash64(cause.handler, f->last_key) : f->last_key;
}

/* Returns the bytes for rewriting the history of a letter that has returned. */
static size_t plan_link(const struct frame *f, const struct source_item *item, struct plan *p) {
    struct engine *e = f->engine;
    p->lineage = identity_trace(e, f->queue, f->now, f->intake, item);
    const struct slot *s = p->lineage.letter;
    if (s == NULL)
        return 0;
    p->lineage.parent_id = s->id; /* in case it has to be a new letter after all */
    p->lineage.redrive_count = slot_letter(&e->st, s)->redrive_count;
    struct carry carry;
    carry_plan(e, s, &(struct record_message){.id = s->id, .image = slot_image(&e->st, s)}, &carry);
    size_t bytes = carry.bytes + 4 * SOURCE_ORIGIN_TEXT_MAX; /* for keep_first_origin */
    carry_release(&carry);
    return bytes;
}

/* Returns an upper bound of the item's records. */
static size_t plan_item(struct frame *f, const struct source_item *item, struct plan *p) {
    *p = (struct plan){.same_cause = p};
    size_t bytes = topic_key_bytes() +
                   log_record_bytes(STATE_RECORD_BYTES, item->key.n + item->payload.n +
                                                            item->envelope.n + item->provenance.n);
    if (item->reason == REASON_NONE)
        return bytes;
    bytes += log_record_bytes(STATE_RECORD_BYTES, item->error_class.n + item->error.n +
                                                      item->detail.n + item->fingerprint.n);
    bytes += identity_lost_origin(f->engine, f->queue, item).n;
    bytes += item->copy_key != 0 ? TRIAL_COPY_BYTES : 0;
    p->cause_key = cause_key(f, cause_of(f, item));
    if (f->has_splits)
        p->cause_key = hash64(item->payload, hash64(item->envelope, p->cause_key));
    struct plan **cached = &f->causes[p->cause_key % CAUSE_CACHE];
    if (*cached && (*cached)->cause_key == p->cause_key) {
        p->same_cause = *cached;
    } else {
        *cached = p;
        bytes += LOG_DEATH_ROOM;
    }
    size_t history = plan_link(f, item, p);
    if (p->lineage.kept_copy)
        bytes += (1 + duplicates_of(f->engine, p->lineage.kept_copy).count) * LATE_RETURN_BYTES;
    if (p->lineage.suspect || p->lineage.is_repeat)
        bytes += topic_key_bytes();
    if (p->lineage.same_record)
        bytes += 2 * SOURCE_ORIGIN_TEXT_MAX; /* for take_first_position */
    if (bytes + history + LOG_DEATH_ROOM <= log_frame_bytes_max(f->engine->log))
        return bytes + history;
    p->lineage.letter = NULL;
    return bytes;
}

/* -- writing --------------------------------------------------------------------------------- */

static uint32_t append_cause(const struct frame *f, const struct source_item *item,
                             const struct plan *p) {
    if (p->same_cause->group == 0) {
        const struct failure_facts cause = cause_of(f, item);
        struct group_choice choice;
        const struct message_view content = {.queue = f->name,
                                             .payload = item->payload,
                                             .envelope = item->envelope,
                                             .provenance = item->provenance};
        group_choose_for(f->engine, f->now, f->queue, &cause,
                         (struct group_subject){.view = &content}, (struct span){0}, true, &choice);
        group_append(f->engine, &choice);
        p->same_cause->group = choice.group;
    }
    return p->same_cause->group;
}

static void set_content(struct record_message *m, const struct source_item *item) {
    m->key = item->key;
    m->payload = item->payload;
    m->shared_payload = m->damaged_at = 0;
    m->headers = (struct span){0}; /* see message_headers */
    m->envelope = item->envelope;
    m->provenance = item->provenance;
}

static uint64_t append_live(const struct frame *f, const struct source_item *item) {
    int64_t delay_ms = 0; /* the broker has applied its queue's delay */
    if (item->available_at > f->now)
        delay_ms = (int64_t)min_u64((uint64_t)(item->available_at - f->now),
                                    LIMIT_DELAY_SECONDS * UINT64_C(1000));
    struct record_message m;
    message_for(f->engine, f->queue, f->now,
                &(struct message_new){.key = item->key,
                                      .delay_ms = delay_ms,
                                      .ttl_ms = item->ttl_ms > 0 ? item->ttl_ms : -1},
                &m);
    set_content(&m, item);
    append_message(f->engine, &m);
    return m.id;
}

/* Retention counts from the death, and must not remove an old record as soon as it is collected. */
static int64_t time_of_death(const struct frame *f, const struct source_item *item,
                             bool is_backlog) {
    int64_t at = item->died_at == 0 && is_backlog ? item->died_after : item->died_at;
    int64_t keep_ms = f->queue->effective.base.keep_dead_ms;
    bool is_usable = at > 0 && at <= f->now && (keep_ms == 0 || f->now - at < keep_ms / 2);
    return is_usable ? at : f->now;
}

/* False for the old letters of a backlog, and for those that an operator has resent or skipped. */
static bool is_new_failure(const struct frame *f, const struct source_item *item,
                           const struct plan *p, bool is_backlog) {
    if (p->lineage.redrive_count > 0)
        return false;
    if (f->intake->skipped_by != NULL) /* `nixie guard` skips unattended, and names the crash */
        return !span_equal_str(item->error_class, OPERATOR_SKIP_CLASS);
    return !is_backlog || (item->died_at > 0 && f->now - item->died_at < HEALTH_STALL_MS);
}

static uint64_t append_letter(const struct frame *f, const struct source_item *item,
                              const struct plan *p) {
    struct engine *e = f->engine;
    bool is_backlog = backlog_has(e, f->name, item);
    int64_t died_at = time_of_death(f, item, is_backlog);
    uint32_t group = append_cause(f, item, p);
    if (is_new_failure(f, item, p, is_backlog))
        health_note_collected(e, queue_at(&e->st, f->queue->place), group_by_number(&e->st, group),
                              died_at, f->now);
    else if (p->lineage.redrive_count > 0)
        objectives_note_repeat(e, NULL, group_by_number(&e->st, group), died_at, f->now);
    struct record_message m = {
        .id = e->st.next_id,
        .queue = f->queue->number,
        .created_at = died_at,
        .parent_id = p->lineage.parent_id,
        .image = {.reason = item->reason,
                  .retry_count = item->attempts,
                  .max_retries = f->queue->effective.base.max_retries,
                  .deliveries = item->attempts,
                  .updated_at = f->now,
                  .first_failed_at = died_at,
                  .letter = {.died_at = died_at, .group = group, .version = VERSION_NONE}}};
    image_transition(e, &m.image, ON_FAILURE);
    image_inherit_redrives(&m.image, p->lineage.redrive_count);
    set_content(&m, item);
    append_message(e, &m);
    const struct record_history line = {.id = m.id,
                                        .is_error = true,
                                        .event = {.event = EVENT_FAILED,
                                                  .attempt = item->attempts,
                                                  .at = died_at,
                                                  .error_class = item->error_class,
                                                  .error = item->error,
                                                  .detail = item->detail,
                                                  .fingerprint = item->fingerprint}};
    uint64_t position;
    append_history(e, &line, &position);
    return m.id;
}

/* Returns the packed origin, in e->provenance. */
static struct span with_position_of(struct engine *e, struct source_origin o,
                                    const struct source_origin *first) {
    o.partition = first->partition;
    o.offset = first->offset;
    o.message_id = first->message_id;
    o.timestamp = first->timestamp;
    buf_clear(&e->provenance);
    source_origin_pack(&o, &e->provenance);
    return buf_span(&e->provenance);
}

/* A sent record that fails in another consumer, or late, becomes a new letter. With its parent's position, it keeps the
 * record's place in the order of its key, and a redrive of both sends the record once. */
static struct span take_first_position(struct engine *e, const struct slot *parent,
                                       struct span returned) {
    struct record_message m;
    struct source_origin first, o;
    read_message_but(e, parent, 0, &e->message, &m);
    return source_origin_unpack(m.provenance, &first) && source_origin_unpack(returned, &o) &&
                   first.offset >= 0 && span_equal(o.topic, first.topic)
               ? with_position_of(e, o, &first)
               : returned;
}

/* A letter keeps its place in the order of its key, and its identity, however often it fails at its origin. */
static struct span keep_first_origin(struct engine *e, struct span stored, struct span returned) {
    struct source_origin first, o;
    if (!source_origin_unpack(stored, &first) || !source_origin_unpack(returned, &o) ||
        (o.topic.n > 0 && !span_equal(o.topic, first.topic)))
        return returned;
    if (o.topic.n == 0) {
        o.topic = first.topic;
        o.needs_target = first.needs_target;
    }
    if (first.consumer.n > 0)
        o.consumer = first.consumer;
    return with_position_of(e, o, &first);
}

/* The letter takes the returned record's content, which has the newest failure headers. */
static uint64_t append_second_death(const struct frame *f, const struct source_item *item,
                                    const struct plan *p) {
    struct engine *e = f->engine;
    const struct slot *s = p->lineage.letter;
    outbound_wake_duplicates(e, s, f->now);
    if (!item->is_incomplete) {
        struct record_message m;
        read_message_but(e, s, 0, &e->message, &m);
        m.how = MESSAGE_CARRIED;
        m.image = slot_image(&e->st, s);
        const struct span provenance = keep_first_origin(e, m.provenance, item->provenance);
        set_content(&m, item);
        m.provenance = provenance;
        struct carry carry;
        carry_plan(e, s, &m, &carry);
        carry_append(e, &m, &carry);
        carry_release(&carry);
    }
    const struct failure_facts facts = facts_of(f, item);
    struct record_state r = outbound_death(e, s, f->now, &facts);
    r.image.retry_count = item->attempts;
    r.image.letter.group = append_cause(f, item, p);
    append_state(e, &r);
    return r.id;
}

/* A letter keeps its first id and position, but an error report names those of the returned record (report_keys.c). */
static void add_alias(struct engine *e, uint64_t id, struct span returned) {
    struct source_origin o;
    uint64_t number;
    if (!source_origin_unpack(returned, &o) || number_parse(o.message_id, UINT64_MAX, &number))
        return;
    char position[SOURCE_ORIGIN_TEXT_MAX + 48] = "";
    if (o.topic.n > 0 && o.partition >= 0 && o.offset >= 0)
        snprintf(position, sizeof position, "%.*s:%" PRId64 ":%" PRId64, (int)o.topic.n,
                 (const char *)o.topic.p, o.partition, o.offset);
    index_add_alias(e, id, o.message_id.n > 0 ? o.message_id : span_str(position));
}

/* The new letter counts against the job that has sent its suspect, unless it may stem from a later stage. */
static void append_suspicion(const struct frame *f, const struct source_item *item,
                             const struct lineage *lineage) {
    const struct slot *s = lineage->suspect;
    struct engine *e = f->engine;
    struct job *j = job_by_number(&e->st, slot_letter(&e->st, s)->job);
    if (j == NULL || j->image.is_return || identity_is_suspected(e, s))
        return;
    identity_append_suspected(e, f->now, s);
    if (lineage->may_be_later_stage) {
        j->sending.equal_contents++;
        return;
    }
    if (s->is_kept_copy)
        late_returns_add(e, s, f->now, item->died_at);
    job_add_suspect(&e->st, j, "a new dead letter has the content or the mark of a sent letter");
}

static void append_late_return(const struct frame *f, const struct source_item *item,
                               const struct slot *kept) {
    const struct duplicate_list duplicates = duplicates_of(f->engine, kept);
    late_returns_add(f->engine, kept, f->now, item->died_at);
    outbound_append_late_return(f->engine, kept);
    for (size_t i = 0; i < duplicates.count; i++)
        if (duplicates.slots[i]->is_kept_copy)
            outbound_append_late_return(f->engine, duplicates.slots[i]);
}

/* False for a duplicate, which is dropped. */
static bool append_item(const struct frame *f, struct source_item item, const struct plan *p) {
    struct engine *e = f->engine;
    const struct span provenance = item.provenance;
    struct source_origin origin;
    /* A group that was rewound can be stuck at a record whose earlier letter is gone. */
    bool is_known = f->intake->skipped_by ? identity_has_letter(e, f->queue, &item)
                                          : identity_is_known(e, f->queue, &item);
    if ((is_known && !item.is_identity_weak) || identity_is_imported(e, f->queue, &item))
        return false;
    if (item.copy_key != 0 && !f->intake->is_copy && trial_copy_replace(e, f->now, f->queue, &item))
        return false;
    if (p->lineage.letter && p->lineage.is_repeat) {
        duplicate_append_return(e, f->now, p->lineage.letter);
        identity_append(e, f->now, f->queue, &item, p->lineage.letter->id);
        return true;
    }
    bool has_returned = p->lineage.letter && slot_is_outbound(&e->st, p->lineage.letter);
    if (p->lineage.same_record && !has_returned) {
        item.provenance = take_first_position(e, p->lineage.same_record, item.provenance);
    } else if (is_known && item.is_redelivered && !has_returned &&
               identity_has_letter(e, f->queue, &item) &&
               source_origin_unpack(item.provenance, &origin)) {
        origin.is_possible_duplicate = true;
        buf_clear(&e->provenance);
        source_origin_pack(&origin, &e->provenance);
        item.provenance = buf_span(&e->provenance);
    }
    if (item.reason != REASON_NONE && !has_returned) {
        const struct span lost = identity_lost_origin(e, f->queue, &item);
        item.provenance = lost.n > 0 ? lost : item.provenance;
    }
    if (p->lineage.kept_copy)
        append_late_return(f, &item, p->lineage.kept_copy);
    if (p->lineage.suspect)
        append_suspicion(f, &item, &p->lineage);
    uint64_t id = item.reason == REASON_NONE ? append_live(f, &item)
                  : has_returned             ? append_second_death(f, &item, p)
                                             : append_letter(f, &item, p);
    if (has_returned || p->lineage.same_record)
        add_alias(e, id, provenance);
    identity_append(e, f->now, f->queue, &item, id);
    if (item.copy_key != 0 && f->intake->is_copy)
        trial_copy_append(e, f->now, f->queue, &item, id);
    return true;
}

static struct record_source position_record(const struct frame *f, struct source_position p) {
    return (struct record_source){SOURCE_ENTRY_POSITION, f->name, p.name, p.value};
}

static size_t position_bytes(const struct frame *f, struct source_position p) {
    const struct record_source r = position_record(f, p);
    return source_bytes(&r);
}

static void append_position(const struct frame *f, struct source_position p) {
    const struct record_source r = position_record(f, p);
    append_source(f->engine, &r);
}

/* Two items with the same content, or of the same sent record, must not be taken for the same letter. */
static bool may_share_letter(const struct lineage *lineage, const struct source_item *item,
                             const struct source_item *next) {
    return lineage->is_by_content ||
           (lineage->letter && item->sent_id.n > 0 && span_equal(item->sent_id, next->sent_id));
}

/* Writes as many of the remaining items, and then positions, as fit one frame. */
static enum err write_frame(struct frame f, struct source_intake *in, struct plan *plans,
                            struct time_budget *budget) {
    struct engine *e = f.engine;
    f.has_splits = queue_has_splits(e, f.queue);
    const struct act actor = in->skipped_by ? act_cut(in->skipped_by) : (struct act){0};
    const struct audit_entry entry = entry_about(f.queue, f.now, AUDIT_SOURCE, 0, &actor,
                                                 "stored skipped records as dead letters");
    size_t bytes = audit_bytes(&entry) + COLLECTED_BYTES_MAX, end = in->done;
    for (; end < in->count + in->position_count; end++) {
        if (end > in->done && end < in->count &&
            may_share_letter(&plans[end - 1].lineage, &in->items[end - 1], &in->items[end]))
            break;
        if (in->is_budgeted && end < in->count && !budget_take(budget, COST_READ) && end > in->done)
            break;
        size_t next = end < in->count ? plan_item(&f, &in->items[end], &plans[end]) +
                                            position_bytes(&f, in->items[end].checkpoint)
                                      : position_bytes(&f, in->positions[end - in->count]);
        if (end > in->done && bytes + next > log_frame_bytes_max(e->log))
            break;
        bytes += next;
    }
    if (!log_has_room(e->log, LOG_USE_ACCEPT, bytes))
        return ERR_DISK_FULL;
    bool is_last = end == in->count + in->position_count;
    uint64_t letters = 0;
    log_frame_begin(e->log, bytes);
    if (in->skipped_by)
        append_audit(e, &entry);
    for (; in->done < end && in->done < in->count; in->done++) {
        const struct source_item *item = &in->items[in->done];
        uint64_t next_id = e->st.next_id;
        if (append_item(&f, *item, &plans[in->done]))
            ++*(item->reason == REASON_NONE ? &in->consumed : &in->collected);
        letters += item->reason != REASON_NONE && e->st.next_id > next_id;
        if (!is_last && item->checkpoint.name.n > 0)
            append_position(&f, item->checkpoint);
    }
    if (in->counts_letters && letters > 0)
        append_collected(e, f.name, engine_source_collected(e, f.name) + letters);
    for (; in->done < end; in->done++)
        append_position(&f, in->positions[in->done - in->count]);
    log_frame_end(e->log);
    return OK;
}

enum err engine_source_store(struct engine *e, int64_t now, struct span name,
                             struct source_intake *intake) {
    struct source_entry *source = source_definition(e, name);
    if (source == NULL)
        return ERR_NO_QUEUE;
    if (source->coverage != COVERAGE_CURRENT)
        source->behind_at = now;
    if (intake->count > 0 && engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    if (!log_has_room(e->log, LOG_USE_ACCEPT, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    struct queue *q;
    enum err err =
        source_need_queue(e, now, name, json_get(source->definition, "live") != NULL, &q);
    struct plan *plans = mem_alloc((intake->count + 1) * sizeof *plans);
    struct time_budget budget = engine_budget(e);
    while (err == OK && !budget.is_spent && intake->done < intake->count + intake->position_count)
        err = write_frame(
            (struct frame){.engine = e, .now = now, .name = name, .queue = q, .intake = intake},
            intake, plans, &budget);
    free(plans);
    if (intake->done >= intake->count || err != OK)
        schemas_prefetch(e, name, intake);
    return err;
}
