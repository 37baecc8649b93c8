/* How a node is, as it tells the others once a second: the value of a REPORT, and of a CLAIM. Any thread. */
#pragma once

#include "base/bytes.h"

#define NODE_NAME_MAX 63
#define REPORT_VERSION_BYTES 24
#define REPORT_TAGS_BYTES 321

/* Why the leader of a cluster changed. */
enum failover_reason {
    FAILOVER_NONE,
    /* The successor concludes these: */
    FAILOVER_INITIAL,
    FAILOVER_TIMEOUT,
    FAILOVER_RESTART,
    FAILOVER_RESIGNED,
    /* A leader reports these when it resigns: */
    FAILOVER_OPERATOR,
    FAILOVER_SHUTDOWN,
    FAILOVER_PREFERRED,
    FAILOVER_UNREACHABLE,
    FAILOVER_DISK_FULL,
    FAILOVER_DISK_HUNG,
    FAILOVER_REASONS,
};

const char *failover_reason_name(enum failover_reason reason);

struct report {
    char name[NODE_NAME_MAX + 1];
    char version[REPORT_VERSION_BYTES];
    char doors[512];   /* a line each, "http 10.0.0.1:8072" */
    uint64_t position; /* so far it has the log on its disk */
    bool is_full;      /* its disk has no room for new messages */
    bool is_cut_off;   /* clients wait there, and it can't reach the leader */

    /* Optional: */
    uint8_t format;               /* its LOG_RECORD_FORMAT; 0 if it did not report one */
    bool is_incomplete;           /* its log lacks records, so it cannot lead */
    bool is_hung;                 /* its disk does not respond, so it cannot lead */
    int64_t disk_wait_ms;         /* its slowest recent write or sync */
    bool requests_lead;           /* it is the preferred leader, and ready to take over */
    uint64_t capacity;            /* bytes that its log may take; reported only with is_full */
    bool has_aside_log;           /* its data directory holds a log that was moved aside */
    bool has_damage;              /* in its log, and not repaired */
    char error[256];              /* its current Kafka error */
    int64_t clock_ms;             /* its system clock when it sent the report; 0 = unknown */
    char relay_key[33];           /* net/forwarded.h */
    char public_key[65];          /* app/shared_settings.h */
    char tags[REPORT_TAGS_BYTES]; /* of a standby's shared settings, keyed for the leader of: */
    uint64_t tags_epoch;
    bool has_safe_defaults; /* its objectives are built in, and a token closes every protocol */
    enum failover_reason resignation;
    /* Of a leader: the standby that should take over if it fails. Empty if any may. */
    char successor[NODE_NAME_MAX + 1];
};

void report_put(struct buf *out, const struct report *r);
/* False: it is none. */
bool report_get(struct span text, struct report *ret);
