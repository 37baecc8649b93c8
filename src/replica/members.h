/* The members of a cluster: the nodes that it expects to be running (README.md#members).
 *
 * M1 A node is a member from its first report until it is removed. The leader stores the members in the log, as soon as it
 *    has heard of another node.
 * M2 The stored list accounts for every report that precedes it in the topic. Reading such a report again does not bring back a
 *    removed member, or make an absent one look live.
 * M3 Membership decides no election.
 *
 * The owner keeps `clock_ms` of the node's report current. Loop thread. */
#pragma once

#include "base/err.h"
#include "replica/node.h"

struct act;
struct replica;

struct cluster_member {
    char name[NODE_NAME_MAX + 1];
    char version[REPORT_VERSION_BYTES];
    uint64_t position; /* the end of the log on its disk, as last reported; 0 if unknown */
    bool is_away;
    int64_t heard_ms_ago;         /* a lower bound if the time of its last report is unknown */
    const struct node_peer *peer; /* NULL if this process has read no report of it */
};

struct members {
    struct cluster_member items[NODES_MAX];
    size_t count;
};

/* The stored members, and the nodes that have reported since. Also on a standby. */
void members_get(const struct replica *r, struct members *ret);
struct cluster_member *members_find(struct members *members, struct span name); /* or NULL */

/* Adds a node that an earlier release found missing `missing_ms` ago. It has no effect if the log has a list, even of another cluster. */
void members_inherit(struct replica *r, struct span name, int64_t missing_ms);

/* In each turn of a leader: stores the list if a member has joined, become absent, returned or changed its version. */
void members_turn(struct replica *r);

/* On a leader. ERR_INVALID: there is no such member. ERR_IN_USE: it may be running. ERR_DISK_FULL. */
enum err members_remove(struct replica *r, int64_t now, struct span name,
                        const struct act *act) MUST_CHECK;
