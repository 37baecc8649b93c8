/* Decides when a cluster's leader hands over without an operator, and when a standby asks it to. The state outlives
 * a node's restart as a standby. Times are on the loop's clock. Loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;

/* Starts zeroed, except for is_preferred. */
struct leadership {
    bool is_preferred;    /* the setting preferred-leader */
    int64_t yields_until; /* the node does not report the leader as unreachable before this time */
    int64_t requests_at;  /* a preferred leader does not request the role before this time */
};

/* On a standby, once a second: updates the requests in this node's report. */
void leadership_stand_by(const struct leadership *l, struct cluster *c, int64_t now,
                         bool is_cut_off);

/* On the leader, once a second. Returns NULL to keep the role; otherwise the successor's name, or "" for any node. */
const char *leadership_successor(struct leadership *l, struct cluster *c, int64_t now,
                                 bool is_full);

/* This node has lost the role. After an operator's hand-over, it does not request the role again. */
void leadership_lost(struct leadership *l, int64_t now, bool by_operator);
