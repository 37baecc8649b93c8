#include "engine/store/record_types.h"

#include "engine/decode.h"
#include "engine/store/relocate.h"

#include <assert.h>

static_assert(RECORD_JOB_IDS <= RECORD_GONE_IDS, "one array holds the ids of both");

/* -- decoding and applying ------------------------------------------------------------------- */

/* Defines decode_NAME, which passes the arguments to record_NAME_get. */
#define DECODE(name, ...)                                                                          \
    static enum err decode_##name(const struct log_record *r, uint64_t *ids,                       \
                                  struct any_record *ret) {                                        \
        (void)ids;                                                                                 \
        return record_##name##_get(__VA_ARGS__, &ret->name);                                       \
    }

DECODE(message, r->meta, r->data)
DECODE(state, r->meta, r->data)
DECODE(history, r->meta, r->data)
DECODE(run, r->meta, r->data)
DECODE(gone, r->meta, ids)
DECODE(job_letters, r->meta, ids)

/* Defines on_NAME, which passes the arguments to apply_NAME. */
#define APPLY(name, ...)                                                                           \
    static void on_##name(struct engine_state *st, const struct any_record *r) {                   \
        apply_##name(st, __VA_ARGS__);                                                             \
    }

APPLY(queue, &r->queue, r->position, r->bytes)
APPLY(queue_gone, &r->queue_gone)
APPLY(message, &r->message, r->position, r->bytes)
APPLY(state, &r->state, r->position, r->bytes)
APPLY(gone, &r->gone)
APPLY(history, &r->history, r->position, r->bytes)
APPLY(cleaned, r->number)
APPLY(group, &r->group, r->position, r->bytes)
APPLY(group_gone, (uint32_t)r->number)
APPLY(job, &r->job, r->position, r->bytes)
APPLY(job_letters, &r->job_letters)
APPLY(job_skip, &r->job_skip)
APPLY(job_gone, (uint32_t)r->number)
APPLY(audit, &r->audit, r->position, r->bytes)
APPLY(exchange, &r->exchange, r->position, r->bytes)
APPLY(exchange_gone, r->number)
APPLY(binding, &r->binding, r->position, r->bytes)
APPLY(binding_gone, r->number)
APPLY(pattern, &r->pattern, r->position, r->bytes)
APPLY(pattern_gone, (uint32_t)r->number)
APPLY(run, &r->run, r->position)
APPLY(schedule, &r->schedule, r->position, r->bytes)
APPLY(parked_key, &r->parked_key, r->position, r->bytes)
APPLY(token, &r->token, r->position, r->bytes)
APPLY(token_gone, r->number)
APPLY(topic_key, &r->topic_key, r->position)
APPLY(topic_keys_expired, (int64_t)r->number)
APPLY(source, &r->source, r->position, r->bytes)
APPLY(report, &r->report, r->position, r->bytes)
APPLY(report_gone, r->number)
APPLY(key_state, &r->key_state, r->position, r->bytes)
APPLY(payload, r->number, r->position, r->bytes)
APPLY(payload_gone, r->number)

static void on_engine(struct engine_state *st, const struct any_record *r) {
    apply_engine(st, &r->engine, r->position, r->bytes);
    apply_identity(st, r->data);
}

/* -- live records ---------------------------------------------------------------------------- */

static uint64_t engine_position(const struct engine_state *st, const struct any_record *r) {
    (void)r;
    return st->engine_position;
}

static uint64_t queue_position(const struct engine_state *st, const struct any_record *r) {
    const struct queue *x = queue_by_number(st, r->queue.queue);
    return x ? x->position : 0;
}

static uint64_t message_position(const struct engine_state *st, const struct any_record *r) {
    uint32_t i = slot_find(st, r->message.id);
    return i ? slot_position(slot_at(st, i)) : 0;
}

static uint64_t group_position(const struct engine_state *st, const struct any_record *r) {
    const struct group *x = group_by_number(st, r->group.group);
    return x ? x->position : 0;
}

static uint64_t job_position(const struct engine_state *st, const struct any_record *r) {
    const struct job *x = job_by_number(st, r->job.job);
    return x ? x->position : 0;
}

static uint64_t audit_position(const struct engine_state *st, const struct any_record *r) {
    const struct audit_place *x = audit_at(st, r->audit.number);
    return x ? x->position : 0;
}

static uint64_t exchange_position(const struct engine_state *st, const struct any_record *r) {
    const struct exchange *x = exchange_by_number(st, r->exchange.exchange);
    return x ? x->position : 0;
}

static uint64_t binding_position(const struct engine_state *st, const struct any_record *r) {
    const struct binding *x = binding_by_number(st, r->binding.binding);
    return x ? x->position : 0;
}

static uint64_t pattern_position(const struct engine_state *st, const struct any_record *r) {
    const struct pattern *x = pattern_by_number(st, r->pattern.pattern);
    return x ? x->position : 0;
}

static uint64_t parked_key_position(const struct engine_state *st, const struct any_record *r) {
    const struct queue *q = queue_by_number(st, r->parked_key.queue);
    const struct parked_key *x =
        q ? parked_key_find(q, hash64(r->parked_key.key, q->number)) : NULL;
    return x ? x->position : 0;
}

static uint64_t schedule_position(const struct engine_state *st, const struct any_record *r) {
    const struct queue *q = queue_by_number(st, r->schedule.queue);
    const struct schedule *x = q ? schedule_by_name(q, r->schedule.name) : NULL;
    return x ? x->position : 0;
}

static uint64_t token_position(const struct engine_state *st, const struct any_record *r) {
    const struct stored_token *x =
        token_by_id(r->token.roles ? &st->tokens : &st->ended_sessions, r->token.id);
    return x ? x->position : 0;
}

static uint64_t topic_key_position(const struct engine_state *st, const struct any_record *r) {
    const struct topic_key *x = topic_key_by_hash(&st->topology.keys, r->topic_key.hash);
    return x ? x->position : 0;
}

static uint64_t source_position(const struct engine_state *st, const struct any_record *r) {
    const struct source_entry *x = source_entry_find(&st->sources, &r->source);
    return x ? x->position : 0;
}

static uint64_t report_position(const struct engine_state *st, const struct any_record *r) {
    const struct waiting_report *x = report_find(&st->reports, report_identity(&r->report));
    return x ? x->position : 0;
}

static uint64_t key_state_position(const struct engine_state *st, const struct any_record *r) {
    const struct queue *q = queue_by_number(st, r->key_state.queue);
    const struct key_entry *x = q ? key_entry_find(q, key_state_hash(&r->key_state)) : NULL;
    return x ? x->position : 0;
}

static uint64_t payload_position(const struct engine_state *st, const struct any_record *r) {
    const struct shared_payload *x = payload_by_number(&st->payloads, r->number);
    return x ? x->position : 0;
}

/* -- images ---------------------------------------------------------------------------------- */

#define VISIT(v, at, size, ...)                                                                    \
    (v)->visit((v)->ctx, &(struct any_record){.position = (at), .bytes = (size), __VA_ARGS__})

static void engine_images(const struct engine_state *st, uint64_t index,
                          const struct image_visitor *v) {
    (void)index;
    uint8_t identity[LOG_IDENTITY_BYTES_MAX];
    const size_t bytes = log_identity_put(identity, &st->identity);
    VISIT(v, st->engine_position, st->engine_bytes, .engine = engine_image(st),
          .data = span_of(identity, st->is_identity_stored ? bytes : 0));
}

static struct index_range queue_range(const struct engine_state *st) {
    return (struct index_range){1, st->queue_count};
}

static void queue_images(const struct engine_state *st, uint64_t index,
                         const struct image_visitor *v) {
    const struct queue *x = queue_at(st, (uint32_t)index);
    if (x)
        VISIT(v, x->position, x->image_bytes, .queue = queue_image(x));
}

static void parked_key_images(const struct engine_state *st, uint64_t index,
                              const struct image_visitor *v) {
    const struct queue *q = queue_at(st, (uint32_t)index);
    for (uint32_t i = 0; q && q->hand && i < q->hand->count; i++) {
        const struct parked_key *x = &q->hand->keys[i];
        VISIT(v, x->position, x->image_bytes, .parked_key = x->image);
    }
}

static void schedule_images(const struct engine_state *st, uint64_t index,
                            const struct image_visitor *v) {
    const struct queue *q = queue_at(st, (uint32_t)index);
    for (const struct schedule *x = q ? q->schedules : NULL; x; x = x->next)
        VISIT(v, x->position, x->image_bytes, .schedule = x->image);
}

static struct index_range group_range(const struct engine_state *st) {
    return (struct index_range){1, st->group_count};
}

static void group_images(const struct engine_state *st, uint64_t index,
                         const struct image_visitor *v) {
    const struct group *x = group_at(st, (uint32_t)index);
    if (x)
        VISIT(v, x->position, x->image_bytes, .group = x->image);
}

/* The index is the job's number. */
static struct index_range job_range(const struct engine_state *st) {
    uint32_t first = st->job_count ? st->jobs[0]->number : st->next_job;
    return (struct index_range){first, st->next_job - first};
}

static void job_images(const struct engine_state *st, uint64_t index,
                       const struct image_visitor *v) {
    const struct job *x = job_by_number(st, (uint32_t)index);
    if (x)
        VISIT(v, x->position, x->image_bytes, .job = x->image);
}

static struct index_range exchange_range(const struct engine_state *st) {
    return (struct index_range){1, st->topology.exchange_count};
}

static void exchange_images(const struct engine_state *st, uint64_t index,
                            const struct image_visitor *v) {
    const struct exchange *x = exchange_at(st, (uint32_t)index);
    if (x)
        VISIT(v, x->position, x->image_bytes, .exchange = x->image);
}

static struct index_range binding_range(const struct engine_state *st) {
    return (struct index_range){1, st->topology.binding_count};
}

static void binding_images(const struct engine_state *st, uint64_t index,
                           const struct image_visitor *v) {
    const struct binding *x = binding_at(st, (uint32_t)index);
    if (x)
        VISIT(v, x->position, x->image_bytes, .binding = binding_image(st, x));
}

static void pattern_images(const struct engine_state *st, uint64_t index,
                           const struct image_visitor *v) {
    for (; index < st->topology.pattern_count; index++) {
        const struct pattern *x = st->topology.patterns[index];
        VISIT(v, x->position, x->image_bytes, .pattern = x->image);
    }
}

static void token_images(const struct engine_state *st, uint64_t index,
                         const struct image_visitor *v) {
    for (size_t n = st->tokens.count; index < n + st->ended_sessions.count; index++) {
        const struct stored_token *x =
            index < n ? &st->tokens.items[index] : &st->ended_sessions.items[index - n];
        VISIT(v, x->position, x->record_bytes, .token = x->token);
    }
}

static struct index_range topic_key_range(const struct engine_state *st) {
    return (struct index_range){1, st->topology.keys.used};
}

static void topic_key_images(const struct engine_state *st, uint64_t index,
                             const struct image_visitor *v) {
    const struct topic_key *x = &st->topology.keys.items[index];
    if (topic_key_by_hash(&st->topology.keys, x->image.hash) == x)
        VISIT(v, x->position, topic_key_bytes(), .topic_key = x->image);
}

static void source_images(const struct engine_state *st, uint64_t index,
                          const struct image_visitor *v) {
    for (; index < st->sources.count; index++) {
        const struct source_entry *x = &st->sources.items[index];
        VISIT(v, x->position, x->record_bytes, .source = x->image);
    }
}

static struct index_range report_range(const struct engine_state *st) {
    return (struct index_range){1, st->reports.used};
}

static void report_images(const struct engine_state *st, uint64_t index,
                          const struct image_visitor *v) {
    const struct waiting_report *x = &st->reports.items[index];
    if (x->texts)
        VISIT(v, x->position, x->record_bytes, .report = x->image);
}

static struct index_range message_range(const struct engine_state *st) {
    return (struct index_range){1, st->slot_count};
}

static struct index_range audit_range(const struct engine_state *st) {
    return (struct index_range){st->audit.first, st->audit.count};
}

/* Without a valid action, the image could not be decoded. */
static void audit_images(const struct engine_state *st, uint64_t index,
                         const struct image_visitor *v) {
    const struct audit_place *x = audit_at(st, index);
    if (x)
        VISIT(v, x->position, x->bytes, .audit = {.number = index, .action = AUDIT_SALVAGE});
}

static struct index_range payload_range(const struct engine_state *st) {
    return (struct index_range){1, st->payloads.count};
}

static void payload_images(const struct engine_state *st, uint64_t index,
                           const struct image_visitor *v) {
    const struct shared_payload *x = &st->payloads.items[index];
    if (x->number != 0)
        VISIT(v, x->position, x->record_bytes, .number = x->number);
}

/* -- the table ------------------------------------------------------------------------------- */

// clang-format off
static const struct record_kind KINDS[RECORD_TYPE_END] = {
    [RECORD_ENGINE] = {RECORD_ROLE_IMAGE, .fields = engine_fields, .apply = on_engine,
        .live_position = engine_position, .relocate = relocate_engine, .is_repaired = true,
        .images = engine_images},
    [RECORD_QUEUE] = {RECORD_ROLE_IMAGE, .fields = queue_fields, .apply = on_queue,
        .live_position = queue_position, .relocate = relocate_queue, .is_repaired = true,
        .range = queue_range, .images = queue_images},
    [RECORD_QUEUE_GONE] = {RECORD_ROLE_CHANGE, .fields = queue_gone_fields, .apply = on_queue_gone},
    [RECORD_MESSAGE] = {RECORD_ROLE_INDEXED, .decode = decode_message, .apply = on_message,
        .live_position = message_position, .relocate = relocate_message, .is_repaired = true,
        .range = message_range},
    [RECORD_STATE] = {RECORD_ROLE_CHANGE, .decode = decode_state, .apply = on_state},
    [RECORD_GONE] = {RECORD_ROLE_CHANGE, .decode = decode_gone, .apply = on_gone},
    [RECORD_HISTORY] = {RECORD_ROLE_CHANGE, .decode = decode_history, .apply = on_history},
    [RECORD_CLEANED] = {RECORD_ROLE_CHANGE, .fields = number_fields, .apply = on_cleaned},
    [RECORD_GROUP] = {RECORD_ROLE_IMAGE, .fields = group_fields, .apply = on_group,
        .live_position = group_position, .relocate = relocate_group, .is_repaired = true,
        .range = group_range, .images = group_images},
    [RECORD_GROUP_GONE] = {RECORD_ROLE_CHANGE, .fields = short_id_fields, .apply = on_group_gone},
    [RECORD_JOB] = {RECORD_ROLE_IMAGE, .fields = job_fields, .apply = on_job,
        .live_position = job_position, .relocate = relocate_job, .is_repaired = true,
        .range = job_range, .images = job_images},
    [RECORD_JOB_LETTERS] = {RECORD_ROLE_CHANGE, .decode = decode_job_letters, .apply = on_job_letters},
    [RECORD_JOB_SKIP] = {RECORD_ROLE_CHANGE, .fields = job_skip_fields, .apply = on_job_skip},
    [RECORD_JOB_GONE] = {RECORD_ROLE_CHANGE, .fields = short_id_fields, .apply = on_job_gone},
    [RECORD_AUDIT] = {RECORD_ROLE_INDEXED, .fields = audit_fields, .apply = on_audit,
        .live_position = audit_position, .relocate = relocate_audit, .is_repaired = true,
        .range = audit_range, .images = audit_images},
    [RECORD_EXCHANGE] = {RECORD_ROLE_IMAGE, .fields = exchange_fields, .apply = on_exchange,
        .live_position = exchange_position, .is_repaired = true,
        .range = exchange_range, .images = exchange_images},
    [RECORD_EXCHANGE_GONE] = {RECORD_ROLE_CHANGE, .fields = id_fields, .apply = on_exchange_gone},
    [RECORD_BINDING] = {RECORD_ROLE_IMAGE, .fields = binding_fields, .apply = on_binding,
        .live_position = binding_position, .is_repaired = true,
        .range = binding_range, .images = binding_images},
    [RECORD_BINDING_GONE] = {RECORD_ROLE_CHANGE, .fields = id_fields, .apply = on_binding_gone},
    [RECORD_PATTERN] = {RECORD_ROLE_IMAGE, .fields = pattern_fields, .apply = on_pattern,
        .live_position = pattern_position, .is_repaired = true,
        .images = pattern_images},
    [RECORD_PATTERN_GONE] = {RECORD_ROLE_CHANGE, .fields = id_fields, .apply = on_pattern_gone},
    [RECORD_RUN] = {RECORD_ROLE_CHANGE, .decode = decode_run, .apply = on_run},
    [RECORD_PARKED_KEY] = {RECORD_ROLE_IMAGE, .fields = parked_key_fields, .apply = on_parked_key,
        .live_position = parked_key_position,
        .range = queue_range, .images = parked_key_images},
    [RECORD_TOKEN] = {RECORD_ROLE_IMAGE, .fields = token_fields, .apply = on_token,
        .live_position = token_position, .is_repaired = true,
        .images = token_images},
    [RECORD_TOKEN_GONE] = {RECORD_ROLE_CHANGE, .fields = number_fields, .apply = on_token_gone},
    [RECORD_TOPIC_KEY] = {RECORD_ROLE_IMAGE, .fields = topic_key_fields, .apply = on_topic_key,
        .live_position = topic_key_position, .is_repaired = true,
        .range = topic_key_range, .images = topic_key_images},
    [RECORD_TOPIC_KEYS_EXPIRED] = {RECORD_ROLE_CHANGE, .fields = id_fields, .apply = on_topic_keys_expired},
    [RECORD_SOURCE] = {RECORD_ROLE_IMAGE, .fields = source_fields, .apply = on_source,
        .live_position = source_position, .relocate = relocate_source,
        .images = source_images},
    [RECORD_REPORT] = {RECORD_ROLE_IMAGE, .fields = report_fields, .apply = on_report,
        .live_position = report_position,
        .range = report_range, .images = report_images},
    [RECORD_REPORT_GONE] = {RECORD_ROLE_CHANGE, .fields = number_fields, .apply = on_report_gone},
    [RECORD_KEY_STATE] = {RECORD_ROLE_INDEXED, .fields = key_state_fields, .apply = on_key_state,
        .live_position = key_state_position, .relocate = relocate_key_state, .is_repaired = true,
        .range = queue_range},
    [RECORD_PAYLOAD] = {RECORD_ROLE_INDEXED, .fields = payload_fields, .apply = on_payload,
        .live_position = payload_position, .relocate = relocate_payload, .is_repaired = true,
        .range = payload_range, .images = payload_images},
    [RECORD_PAYLOAD_GONE] = {RECORD_ROLE_CHANGE, .fields = id_fields, .apply = on_payload_gone},
    [RECORD_SCHEDULE] = {RECORD_ROLE_IMAGE, .fields = schedule_fields, .apply = on_schedule,
        .live_position = schedule_position, .relocate = relocate_schedule, .is_repaired = true,
        .range = queue_range, .images = schedule_images},
};
// clang-format on

const struct record_kind *record_kind(unsigned type) {
    return type < RECORD_TYPE_END && KINDS[type].role ? &KINDS[type] : NULL;
}

struct index_range record_range(const struct engine_state *st, unsigned type) {
    const struct record_kind *kind = record_kind(type);
    if (!kind || kind->role == RECORD_ROLE_CHANGE)
        return (struct index_range){0, 0};
    return kind->range ? kind->range(st) : (struct index_range){0, 1};
}

void record_visit_images(const struct engine_state *st, unsigned type,
                         const struct image_visitor *v) {
    const struct record_kind *kind = record_kind(type);
    if (!kind || kind->role != RECORD_ROLE_IMAGE)
        return;
    const struct index_range range = record_range(st, type);
    for (uint64_t i = 0; i < range.count; i++)
        kind->images(st, range.first + i, v);
}

enum err decode_record(const struct log_record *r, uint64_t ids[static RECORD_GONE_IDS],
                       struct any_record *ret) {
    const struct record_kind *kind = record_kind(r->type);
    if (!kind || (r->data.n > 0 && !r->data.p && !record_data_is_optional(r->type)))
        return ERR_CORRUPT;
    enum err err = kind->fields ? record_decode(kind->fields, r->meta, r->data, ret)
                                : kind->decode(r, ids, ret);
    ret->type = r->type;
    ret->position = r->position;
    ret->bytes = r->bytes;
    return err;
}

enum err apply_record(struct engine_state *st, const struct log_record *r) {
    uint64_t ids[RECORD_GONE_IDS];
    struct any_record decoded;
    if (decode_record(r, ids, &decoded) != OK)
        return ERR_CORRUPT;
    const struct record_message *m = &decoded.message;
    if (r->type == RECORD_MESSAGE && m->how != MESSAGE_CARRIED && m->how != MESSAGE_MOVED &&
        slot_find(st, m->id))
        return ERR_CORRUPT;
    KINDS[r->type].apply(st, &decoded);
    return OK;
}
