/* Translates the settings `pager` and `chat` into two lists of alerts: those that queues inherit, and those for the
 * server's own problems (src/alerts/README.md#pager-and-chat). Pure; any thread. */
#pragma once

#include "model/fields.h"
#include "model/policy/alert.h"
#include "outbound/url.h"

struct effective_policy;

enum receiver_role { RECEIVER_PAGER, RECEIVER_CHAT };
#define RECEIVER_ROLES 2

/* The name of its setting. */
const char *receiver_role_name(enum receiver_role role);
/* The role that receives a kind, for the kinds that queues inherit from `pager` and `chat`. */
enum receiver_role receiver_role_of(enum alert_kind kind, bool sends_all_to_chat);

/* Each text is empty if it is not set. */
struct alerts_settings {
    bool allows_private;                   /* any address may be called */
    struct span receivers[RECEIVER_ROLES]; /* FORMAT:TARGET, or a JSON object */
    struct span heartbeat;                 /* a URL */
    int64_t backup_interval_ms;            /* 0: no backup is expected */
};

/* The origins of `pager` and `chat`, which alerts may reach at any address. */
struct trusted_origins {
    struct url_origin items[RECEIVER_ROLES];
    size_t count;
};
bool trusted_origins_contain(const struct trusted_origins *trusted, const struct url_origin *o);

/* The lists are JSON arrays of alerts, or empty. */
struct alert_routing {
    struct buf queues;
    struct buf
        external_queues; /* replaces that for a queue with `push.external`, unless it is empty */
    struct buf server;   /* all have the kind `unhealthy` */
    bool allows_private;
    uint64_t pager, chat; /* the alert_receiver_id of each, or 0 */
    struct trusted_origins trusted;
};

/* Adds errors that contain no secret. */
void receiver_check(enum receiver_role role, struct span text, struct field_errors *errors);

/* The settings must be valid. */
void alert_routing_init(struct alert_routing *r, const struct alerts_settings *settings);
void alert_routing_release(struct alert_routing *r);

/* True if a queue with this policy inherits `external_queues`. */
bool alert_routing_sends_all_to_chat(const struct alert_routing *r,
                                     const struct effective_policy *p);
/* These append a JSON array, or nothing: the alerts that the queue inherits,
 * and all that apply to it. The result has a bit for each inherited kind. */
uint32_t alert_routing_inherited(const struct alert_routing *r, const struct effective_policy *p,
                                 struct buf *out);
uint32_t alert_routing_effective(const struct alert_routing *r, const struct effective_policy *p,
                                 struct buf *out);

/* Adds an error for each checked alert whose URL is invalid, or is an address that the server may not call. */
void alert_routing_check_urls(const struct alert_routing *r, struct span text,
                              struct field_errors *errors);
