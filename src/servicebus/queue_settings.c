#include "servicebus/queue_settings.h"

#include "engine/lookup.h"
#include "engine/queues.h"

/* The name of a fixed setting that would change, or NULL. */
static const char *find_fixed_change(const struct queue_view *q,
                                     const struct servicebus_settings *s) {
    if (!protocol_settings_has(q->protocols, &servicebus_schema))
        return NULL;
    struct servicebus_settings old;
    json_free(servicebus_settings_read(q->policy, q->protocols, &old));
    if (old.requires_session != s->requires_session)
        return "RequiresSession";
    if (old.requires_duplicate_detection != s->requires_duplicate_detection)
        return "RequiresDuplicateDetection";
    return old.partitioning != s->partitioning ? "EnablePartitioning" : NULL;
}

bool sb_queue_put(struct engine *e, int64_t now, struct span name,
                  const struct servicebus_settings *s, const struct act *act,
                  struct sb_error *error, bool *ret_created) {
    static const struct policy_texts no_texts;
    const char *invalid = servicebus_settings_check(s);
    if (invalid != NULL)
        return sb_fail(error, SB_ARGUMENT_OUT_OF_RANGE, "%s.", invalid);
    if (name.n == 0 || name.n > LIMIT_QUEUE_NAME || !span_is_utf8(name))
        return sb_fail(error, SB_ARGUMENT_ERROR, "A name must be 1 to %d bytes of UTF-8.",
                       LIMIT_QUEUE_NAME);
    struct policy policy = servicebus_policy_default();
    struct queue_view q = {.policy = &policy, .texts = &no_texts};
    bool exists = engine_queue_resolve(e, name, &name) == OK;
    if (exists && !sb_check(error, engine_queue_brief(e, name, &q), name))
        return false;
    const char *fixed = exists ? find_fixed_change(&q, s) : NULL;
    if (fixed != NULL)
        return sb_fail(error, SB_ARGUMENT_ERROR, "%s cannot be changed.", fixed);
    if (exists)
        policy = *q.policy;

    struct buf text;
    buf_init(&text, SIZE_MAX);
    servicebus_settings_write(s, &policy, q.protocols, &text);
    const struct span protocols = buf_span(&text);
    const struct queue_config config = {
        .policy = &policy, .texts = q.texts, .protocols = &protocols};
    enum err err = text.n > LIMIT_EXTRAS
                       ? ERR_TOO_LARGE
                       : engine_queue_configure(e, now, name, &config, act, ret_created);
    buf_release(&text);
    return sb_check(error, err, name);
}
