/* A request that is answered over several turns of the loop, a step in each, so that others are served
 * between them.
 *
 * A scan is read-only work of unbounded length. It is cancelled when its client disconnects or the
 * server drains. If the request has the header Nixie-Progress, the scan is suspended after each slice
 * of steps and answered with its progress; GET /scans/{id} runs the next slice. Loop thread. */
#pragma once

#include "api/front.h"

#include "net/loop.h"
#include "net/reply_budget.h"

/* First in what the owner allocates for it. */
struct work {
    bool (*step)(struct work *w); /* true: its reply is whole */
    void (*release)(
        struct work *w); /* what it holds, and itself; also when nobody waits any more */
    struct reply reply;
    struct principal principal;
    int64_t now;  /* of the request */
    bool is_scan; /* cleared by the owner before it writes its reply over several steps */
    uint64_t looked_at, matched; /* a scan's progress, updated by `step` */
    /* Set by a step: it runs once on the background thread, before the next step. */
    void (*background)(struct work *w);
    /* -- of work.c */
    struct scan *scan; /* NULL until work_scan */
    struct loop_aside aside;
    bool is_aside, has_ended; /* the scan is running; the work ended meanwhile */
    uint64_t scan_id;         /* 0 = never suspended */
    bool has_written;         /* a step appended to the log, so back-pressure applies */
    unsigned slice_steps;
    int64_t slice_ends_us;
    bool has_page; /* reserved by work_reserve_page */
    struct reply_waiter memory;
    struct buf body;
    struct parts parts; /* that it lacks, between the steps */
    struct api *api;
    struct connection *connection; /* NULL while suspended */
    struct loop_timer timer;
    struct later later;
};

/* Answers the call by it. `release` is called at its end. */
void work_begin(struct call *c, struct work *w);
/* For the work's search, whose batches then run on the background thread between the steps. */
struct scan *work_scan(struct work *w);
/* The size at which its page ends: `bytes_max`, or less while reply memory is short. */
size_t work_page_bytes(const struct work *w, size_t bytes_max);
/* For a page that must not shrink, before it grows to `bytes`. Unless that is small, the largest page is reserved until the work
 * ends. After false the step must end; the next one runs when there may be memory. */
bool work_reserve_page(struct work *w, size_t bytes);
/* The caller's queue patterns, valid for one step. */
struct span work_queues(const struct work *w);
/* Frees all suspended scans. */
void work_release_scans(struct api *api);
