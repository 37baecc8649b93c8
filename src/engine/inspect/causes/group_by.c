#include "engine/inspect/causes/group_by.h"

#include "engine/inspect/mask_scope.h"
#include "engine/inspect/masking.h"
#include "engine/schemas.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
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

struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    if (field.n == 0)
        return facts;
    if (!group_by_needs_payload(field) || m->payload.n > LIMIT_PAYLOAD_AT_ONCE)
        m->payload = span_str("{}");
    else
        engine_decode(e, m);
    mask_for_cause(e, m); /* the value appears in the cause's title */
    if (!group_by_fingerprint(field, &e->reader, &e->grouping))
        return facts;
    return (struct failure_facts){
        .queue = facts.queue, .reason = facts.reason, .fingerprint = buf_span(&e->grouping)};
}

struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts) {
    struct span field = grouping_field(e, &facts);
    if (field.n == 0)
        return facts;
    struct record_message stored;
    read_message_but(e, s, group_by_needs_payload(field) ? LIMIT_PAYLOAD_AT_ONCE : 0, &e->message,
                     &stored);
    struct message_view m = mask_view_of(e, s, &stored);
    m.headers = message_headers(e, &stored);
    return error_group_by_content(e, &m, facts);
}
