/* The state of the cluster as this node sees it, for the API, the metrics and the doctor. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "model/certificate_status.h"
#include "model/scrub_status.h"

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_NODES_MAX 16
#define CLUSTER_NODE_NAME_BYTES 64
#define CLUSTER_VERSION_BYTES 24
#define CLUSTER_ERROR_KINDS_MAX 12

/* A member of the cluster. Its pointers are valid for this turn. */
struct cluster_node {
    char name[CLUSTER_NODE_NAME_BYTES], version[CLUSTER_VERSION_BYTES];
    const char *doors; /* a line each, "http 10.0.0.1:8072" */
    bool leads;
    bool is_away;          /* it was not heard of lately */
    bool is_full;          /* its disk has no room for new messages */
    bool is_hung;          /* its disk does not respond */
    uint64_t behind_bytes; /* of the log that it does not have on its disk yet */
    int64_t heard_ms_ago;
    bool has_clock;          /* its system clock is known: */
    int64_t clock_offset_ms; /* its time minus this node's */
    bool is_incomplete;      /* its log lacks records, so it cannot lead */
    bool has_aside_log;      /* its data directory holds a log that was moved aside */
    bool has_damage;         /* in its log, and not repaired */
    const char *error;       /* its current Kafka error; empty: none */
    const char
        *different_settings; /* from the leader's, separated by ", "; known to the leader only */
};

/* One kind of error that Kafka reports to this node. */
struct cluster_error {
    const char *kind, *advice;
    bool is_current, is_critical;
    uint64_t count;
    char text[512];
};

struct cluster_view {
    uint64_t epoch;              /* how often the lead has changed */
    const char *failover_reason; /* on the leader: why it took over, and when */
    int64_t failover_ms_ago;
    /* How long ago the newest of what came back from the others was sent: when it is long, nobody can be
     * answered. */
    int64_t confirmed_ms_ago;
    unsigned count;
    struct cluster_node nodes[CLUSTER_NODES_MAX];

    /* This node. */
    const char *name;
    bool leads, is_full, is_hung;
    bool is_disconnected;  /* its records do not come back from Kafka */
    const char *not_ready; /* completes "node NAME ..."; NULL: it is ready */
    uint64_t behind_bytes, foreign_records;
    int64_t longest_iteration_us; /* of its event loop, recently */
    struct scrub_status scrub;
    struct certificate_status certificate;
    unsigned connections, error_count;
    struct cluster_error errors[CLUSTER_ERROR_KINDS_MAX];
};

struct act;
struct service;

enum hand_over {
    HAND_OVER_BEGINS,  /* soon this server answers nobody, and then stands by */
    HAND_OVER_UNKNOWN, /* there is no node of that name */
    HAND_OVER_LEADS,   /* it leads already */
    HAND_OVER_UNFIT,   /* it is down or full, or its log is incomplete */
};

/* In `struct service`; NULL there: it belongs to no cluster. */
struct cluster_calls {
    void (*look)(const struct service *s, struct cluster_view *ret);
    enum hand_over (*hand_over)(struct service *s, const char *node);
    /* As members_remove and members_inherit in replica/members.h. */
    enum err (*remove_member)(struct service *s, struct span node, const struct act *act);
    void (*inherit_member)(struct service *s, struct span node, int64_t missing_ms);
};
