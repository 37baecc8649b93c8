/* The state of a running server, shared by serve.c and serve_settings.c. Loop thread. */
#pragma once

#include "app/certificate_names.h"
#include "app/checkpoints.h"
#include "app/clock_watch.h"
#include "app/cluster.h"
#include "app/config.h"
#include "app/fronts.h"
#include "app/leadership.h"
#include "app/reload.h"
#include "app/resources.h"
#include "app/scrubber.h"
#include "service/cluster.h"
#include "service/commits.h"
#include "service/deployments.h"

struct serve {
    struct service service;
    struct config *config;
    struct reload reload;
    struct log_dir *dir;
    struct cluster *cluster; /* NULL: it belongs to none */
    struct leadership leadership;
    struct commits commits;
    struct checkpoints checkpoints;
    struct deployments deployments;
    struct scrubber *scrubber;
    struct fronts fronts;
    struct resource_watch watch;
    struct clock_watch clock;
    struct tls_context *tls;
    struct certificate_names certificate_names;
    struct loop_timer due, housekeeping, drain;
    int64_t turn_at;   /* the time of the last turn */
    int64_t trim_at;   /* queues are longer than they may be: the next look at them */
    int64_t due_at;    /* what the due timer is set to; TIME_NEVER = stopped */
    uint64_t end_seen; /* log_end at the last housekeeping */
    bool said_full, has_begun;
    bool is_serving; /* false: a node that stands by */
    bool has_failed;
    bool is_resigning; /* jobs, timers and compaction have stopped, so that the log stops growing */
    bool is_handing_over;              /* it stops to stand by, not for good */
    char successor[NODE_NAME_MAX + 1]; /* who leads then; empty: anybody */
    int64_t drain_until;               /* on the loop's clock */
    bool is_reload_due;                /* SIGHUP came during a hand-over */
};

/* Sets `service.certificate` from `tls` and `certificate_names`. */
void serve_update_certificate_status(struct serve *v);
/* Applies the settings that may change while the server runs. */
void serve_apply_settings(struct serve *v);
/* The handler of SIGHUP, which starts a reload, and the reload's completion. */
void serve_on_hangup(void *ctx, int number);
void serve_on_reloaded(struct reload *r);
/* Handles --help and --check, and frees the settings. Returns the exit status. */
int serve_check(struct serve *v);

/* Call in each turn. True while the disk is hung: nothing may read from it then. */
bool serve_watch_disk(struct serve *v);
/* After the front ends have stopped: waits for the current batch while the status port keeps answering. A server that
 * is stopping for good exits if the disk is hung. */
void serve_await_disk(struct serve *v);

/* serve_cluster.c */
extern const struct cluster_calls serve_cluster_calls;
