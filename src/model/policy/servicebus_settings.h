/* The settings of a Service Bus queue or subscription. Those with an equivalent are stored in the queue's policy, and the rest
 * as its protocol settings. Pure functions; any thread. */
#pragma once

#include "model/policy/effective_policy.h"
#include "model/policy/protocol_settings.h"

/* Durations are rounded up to whole seconds when they are stored. */
struct servicebus_settings {
    int64_t lock_ms;
    int64_t max_delivery_count;
    int64_t ttl_ms; /* default and ceiling; 0 = never */
    int64_t duplicate_window_ms;
    int64_t max_message_kib;
    bool requires_session, requires_duplicate_detection, dead_letters_expired;

    bool dead_letters_filter_errors;
    struct span status; /* empty = Active */
    /* Members of the policy's texts, which this module neither reads nor writes. */
    struct span forward_to, forward_dead_letters_to;

    /* The engine does not read these. */
    int64_t max_size_mib;
    int64_t auto_delete_idle_ms; /* 0 = never */
    bool batched_operations, supports_ordering, partitioning, express;
    struct span user_metadata;
};

extern const struct protocol_schema servicebus_schema, servicebus_topic_schema;

struct servicebus_settings servicebus_settings_default(void);
/* Returns a static error message that names the setting, or NULL. */
const char *servicebus_settings_check(const struct servicebus_settings *s);

/* Reads the settings of any queue. The spans point into the result, which the caller frees with json_free. */
struct json *servicebus_settings_read(const struct policy *p, struct span protocols,
                                      struct servicebus_settings *ret);

/* The policy from which a new queue starts: an abandoned message is ready again at once. */
struct policy servicebus_policy_default(void);
/* Stores checked settings in the policy, and appends the queue's `protocols` with them to `out`. */
void servicebus_settings_write(const struct servicebus_settings *s, struct policy *p,
                               struct span protocols, struct buf *out);

/* The same for a topic and its arguments, which have no settings for locks, sessions and dead letters. */
struct json *servicebus_topic_read(struct span arguments, struct servicebus_settings *ret);
void servicebus_topic_write(const struct servicebus_settings *s, struct buf *arguments);

/* True if `protocols` has requires_session, whether or not the queue's order lets it take effect. */
bool servicebus_asks_for_sessions(struct span protocols);
bool servicebus_refuses_sends(const struct servicebus_settings *s);

/* Applies the Service Bus member of `protocols`, if there is one. */
void servicebus_settings_compile(struct span protocols, struct effective_policy *p);
