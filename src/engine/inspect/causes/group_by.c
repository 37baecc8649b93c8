#include "engine/inspect/causes/group_by.h"

#include "engine/inspect/candidates.h"
#include "engine/inspect/handlers.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/schemas.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "model/dialect/mapping.h"
#include "model/policy/group_by.h"
#include "model/policy/policy_extensions.h"

/* Returns the owner's `group_by` field, or an empty span if none applies to this failure. */
static struct span grouping_field(const struct engine *e, const struct failure_facts *facts) {
    const struct queue *owner = queue_by_name(&e->st, facts->queue);
    const struct json *setting = owner ? policy_extension(owner->extensions, "group_by") : NULL;
    if (!json_is(setting, JSON_STRING) || facts->fingerprint.n > 0 ||
        facts->reason == REASON_EXPIRED || facts->reason == REASON_MAX_LENGTH)
        return (struct span){0};
    return json_string(setting);
}

/* Writes "FIELD=VALUE" to e->grouping. False if the message lacks the field. */
static bool read_field(struct engine *e, struct span field, struct message_view *m) {
    if (!group_by_needs_payload(field) || m->payload.n > LIMIT_PAYLOAD_AT_ONCE)
        m->payload = span_str("{}");
    else
        engine_decode(e, m);
    mask_for_cause(e, m); /* the value appears in the cause's title */
    return group_by_fingerprint(field, &e->reader, &e->grouping);
}

static bool may_be_parked(const struct queue *stored_in, const struct failure_facts *facts) {
    return stored_in && stored_in->effective.is_error_queue && facts->reason == REASON_REJECTED;
}

/* Parked and collected letters that may need different destinations get different causes. */
static struct failure_facts separate_parked(struct engine *e, struct message_view *m,
                                            struct failure_facts facts) {
    const struct queue *stored_in = queue_by_name(&e->st, m->queue);
    const bool is_collected =
        provenance_is_collected(m->provenance) && source_definition(e, m->queue) != NULL;
    if (!is_collected && !may_be_parked(stored_in, &facts))
        return facts;
    const struct candidates all = candidates_read(m->trail);
    for (size_t i = 0; i < all.count; i++)
        facts.candidates += hash64(facts.queue, all.queues[i]);
    struct buf field = {.max = SIZE_MAX};
    error_mapping_add_handler_path(handler_mapping(e, stored_in, is_collected), m->headers, &field);
    if (field.n > 0 && read_field(e, buf_span(&field), m))
        facts.handler = buf_span(&e->grouping);
    buf_release(&field);
    return facts;
}

struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    if (field.n == 0)
        return separate_parked(e, m, facts);
    if (!read_field(e, field, m))
        return facts;
    return (struct failure_facts){
        .queue = facts.queue, .reason = facts.reason, .fingerprint = buf_span(&e->grouping)};
}

struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    const struct queue *stored_in = queue_at(&e->st, s->queue);
    const bool is_collected = letter_is_collected(e, s);
    if (field.n == 0 && !is_collected && !may_be_parked(stored_in, &facts))
        return facts;
    const bool needs_payload =
        field.n > 0 ? group_by_needs_payload(field)
                    : !is_collected || json_get(handler_mapping(e, stored_in, true),
                                                dialect_mapping_option(DIALECT_CONSUMER, true));
    struct record_message stored;
    read_message_but(e, s, needs_payload ? LIMIT_PAYLOAD_AT_ONCE : 0, &e->message, &stored);
    struct message_view m = mask_view_of(e, s, &stored);
    m.headers = message_headers(e, &stored);
    return error_group_by_content(e, &m, facts);
}
