/* A server that is a node of a cluster (replica/replica.h): it stands by until it leads. Loop thread. */
#pragma once

#include "app/cluster_settings.h"

#include <stdint.h>

struct config;
struct fronts;
struct log;
struct log_config;
struct replica;
struct service;
struct tls_context;

struct cluster;

enum cluster_role {
    CLUSTER_STANDS_BY,
    CLUSTER_WON, /* once: it leads from now on */
    CLUSTER_LEADS,
    CLUSTER_OVER,   /* the state in memory is invalid: restart as a standby */
    CLUSTER_FAILED, /* that was logged */
};

/* Opens the local log and joins the cluster. The front ends are standing by. Logs an error and returns NULL on
 * failure. */
struct cluster *cluster_new(const struct config *config, struct tls_context *tls,
                            struct service *service, struct fronts *fronts,
                            const struct log_config *log_config, uint64_t seed);
/* Applies reloaded settings. Borrows both; `tls` may be NULL. */
void cluster_configure(struct cluster *c, const struct config *config, struct tls_context *tls);
void cluster_free(struct cluster *c);             /* not its log; NULL is fine */
struct log *cluster_log(const struct cluster *c); /* NULL: nothing came yet */

/* Each turn. */
enum cluster_role cluster_turn(struct cluster *c);

/* Once a second: refreshes this node's report and examines those of the others. */
void cluster_housekeeping(struct cluster *c);

struct cluster_view; /* service/cluster.h */
void cluster_look(const struct cluster *c, struct cluster_view *ret);

/* For the functions of replica/members.h. */
struct replica *cluster_replica(struct cluster *c);

/* Whether another node could lead now: it is there, and has room. */
bool cluster_has_successor(const struct cluster *c);
/* True if this node's disk is full, and a node that can take over has more room. */
bool cluster_has_room_elsewhere(const struct cluster *c);
/* Of a node that stands by. */
void cluster_say_cut_off(struct cluster *c, bool is_cut_off);
/* The name of a node whose clients can't reach this one, which has led for a while; NULL: there is none. */
const char *cluster_cut_off(const struct cluster *c);
/* On a standby, once a second. The request is reported only while the node is ready and keeps up with the topic. */
void cluster_request_lead(struct cluster *c, bool is_requested);
/* On the leader: the name of a node whose request should be granted now, or NULL. */
const char *cluster_lead_requester(const struct cluster *c);

/* Sets the reason of a hand-over that no operator has asked for. */
void cluster_set_resign_reason(struct cluster *c, enum failover_reason reason);
/* Has another node lead: the one of that name, or, when it is empty, the closest, if any. To be called again until it is
 * true: it leads no more, or nobody took over in time. What was appended is on disk. */
bool cluster_resign(struct cluster *c, const char *successor);

/* In place of cluster_turn, while a restart waits for a hung disk: keeps reporting to the other nodes. */
void cluster_report_hang(struct cluster *c);

/* Prepares the data directory for the next cluster_new. The log thread has ended. Logs any failure. */
bool cluster_prepare_restart(struct cluster *c);
