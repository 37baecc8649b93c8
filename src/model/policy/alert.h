/* What a queue wants to be told of, and where to. Plain data and its validation; any thread.
 *
 *   {"kind": "dead_letter", "url": "https://example.org/hook", "secret": "...",
 *    "after_seconds": 3600, "repeat_seconds": 3600}
 *
 * Whether an address may be called is decided where it is called, not here. */
#pragma once

#include "model/policy/policy.h"

#define ALERTS_QUEUE "nixie.alerts"
#define ALERTS_MAX 16
#define ALERTS_INHERITED_MAX 4 /* from the settings `pager` and `chat`, besides a queue's own */
#define ALERTS_EFFECTIVE_MAX (ALERTS_MAX + ALERTS_INHERITED_MAX)
#define ALERT_URL_MAX 1024
#define ALERT_SECRET_MAX 255
#define ALERT_ROUTING_KEY_BYTES 32

enum alert_kind {
    ALERT_DEAD_LETTER,     /* a letter has been dead for longer than after_ms */
    ALERT_RATE,            /* at least per_minute deaths in a minute */
    ALERT_NEW_GROUP,       /* a cause that was not there before */
    ALERT_REGRESSED_GROUP, /* a resolved cause came back */
    ALERT_OLDEST_AGE,      /* the oldest letter has been dead for that share of retention */
    ALERT_SOONEST_EXPIRY,  /* retention discards a letter within within_ms */
    ALERT_BREAKER_OPENED,
    ALERT_REDRIVE_STOPPED, /* a job stopped by itself */
    /* About the queue's source; from record format 3. */
    ALERT_SOURCE_FAILING,   /* an error or a warning, for after_ms */
    ALERT_SOURCE_LAG,       /* at least `records`, for after_ms */
    ALERT_SOURCE_LOST,      /* the broker removed unread records */
    ALERT_CONSUMER_STALLED, /* a watched consumer group makes no progress */
    /* From record format 6. */
    ALERT_FAILING, /* a cause has a part in a failing or degraded queue */
    ALERT_WAITING, /* a message has been ready for after_ms */
    /* From record format 7. */
    ALERT_UNHEALTHY, /* the queue is failing, stalled or degraded */
    /* From record format 9. */
    ALERT_OBJECTIVE, /* the queue misses an objective (health/incidents.h) */
};
#define ALERT_KIND_COUNT 16
#define ALERT_LAG_DEFAULT 10000
/* The default interval between alerts about causes. With the grace period for late errors, it stays below a minute. */
#define ALERT_CAUSES_SECONDS 40

/* True for the kinds that report each cause once. */
static inline bool alert_is_about_causes(enum alert_kind k) {
    return k == ALERT_NEW_GROUP || k == ALERT_REGRESSED_GROUP;
}

/* True for the kinds that report each incident once, and then its recovery. */
static inline bool alert_reports_recovery(enum alert_kind k) {
    return k == ALERT_UNHEALTHY || k == ALERT_OBJECTIVE;
}

static inline bool alert_is_about_source(enum alert_kind k) {
    return k >= ALERT_SOURCE_FAILING && k <= ALERT_CONSUMER_STALLED;
}

/* The request body. All but the first need record format 4. */
enum alert_format { ALERT_JSON, ALERT_SLACK, ALERT_TEAMS, ALERT_PAGERDUTY };

const char *alert_kind_name(enum alert_kind k);
int alert_kind_parse(struct span name); /* -1 when it is none */
const char *alert_format_name(enum alert_format format);
int alert_format_parse(struct span name); /* -1 if it is unknown */

/* Stands for a secret where alerts are shown, and for the secret that is there where they are set. */
#define ALERT_SECRET_MASK "***"
/* Replaces a URL for callers who cannot configure the queue: webhook URLs often contain a credential. */
#define ALERT_URL_MASK "https://***"

struct alert {
    enum alert_kind kind;
    enum alert_format format;
    char routing_key[ALERT_ROUTING_KEY_BYTES + 1]; /* PagerDuty's; otherwise empty */
    char url[ALERT_URL_MAX + 1];                   /* http:// or https://, of visible ASCII */
    uint8_t secret[ALERT_SECRET_MAX];
    size_t secret_bytes;   /* 0 = what is sent is not signed */
    int64_t repeat_ms;     /* what holds on is told again after so long */
    bool shares_incidents; /* with other queues that report the same error */
    bool quotes_values;    /* from messages, in triggers */
    /* of its kind; else 0 */
    bool reports_approvals; /* redrives that are held after a good sample */
    int64_t after_ms, within_ms, records;
    uint32_t per_minute;
    uint32_t share_ppm;
};

/* A scheme, something for a host, and no byte that would have to be encoded. */
bool alert_url_is_valid(struct span url);
/* Adds errors under "alerts[3].url" and the like. */
void alerts_check(const struct json *alerts, struct field_errors *errors);
/* Reads JSON text that alerts_check has found good: returns how many there are, at most `most`;
 * none for an empty text. */
size_t alerts_read(struct span json, struct alert *ret, size_t most);

/* Identifies the alert's destination (format, URL and routing key) without revealing it. */
uint64_t alert_receiver_id(const struct alert *a);

/* Appends such JSON text with the mask in place of each secret; nothing for an empty text. A routing key, and the
 * path of a Slack or Teams URL, become the mask and a short digest, by which alerts_unmask finds them again. */
void alerts_mask(struct span json, struct buf *out);
/* The same, and also masks the URLs. */
void alerts_mask_urls(struct span json, struct buf *out);
/* Appends it with the secret that `present` (of the same form) has in place of each mask: of an alert
 * to the same URL, of the same kind before others. Adds an error where there is none: a secret is
 * never sent to another receiver than the one it was given for. */
void alerts_unmask(struct span json, struct span present, struct buf *out,
                   struct field_errors *errors);
