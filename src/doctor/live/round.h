/* One round of the doctor over a page of queues, in bounded steps. Loop thread. */
#pragma once

#include "base/err.h"
#include "base/kept.h"
#include "doctor/doctor.h"
#include "engine/queues.h"
#include "service/service.h"

enum { QUEUES_MOST = 100 }; /* in one round */

struct patient {
    struct kept name, target, owner;
    struct kept sharer, sharer_owner; /* of the same target */
    struct redrive *redrive;          /* out of it, to a queue that takes none; NULL: none is */
};

/* A redrive that has not ended. */
struct redrive {
    uint32_t number;
    struct kept queue, to;
    bool is_missing; /* to; else it is paused */
};

struct doctor_round {
    /* Set by the caller. All other members begin as zeros. */
    struct service *service;
    struct engine *engine;
    int64_t now, started_at;
    size_t limit;
    struct span permitted; /* a token's queue patterns; borrowed, so set again before each step */
    void (*add_alerts)(const struct alerts *a, const struct queue_view *q, struct buf *out);
    doctor_found *found;
    void *ctx;

    size_t n, checked;                /* of the patients */
    bool is_last;                     /* no queue comes after these */
    bool seeks_sharers;               /* some of them have a target and an owner */
    struct kept sharer_seen;          /* how far that has come; empty: it begins */
    size_t sharer_looks;              /* left in this step */
    size_t key_bytes;                 /* read for keys */
    size_t sample_bytes;              /* read by round_check_unordered_keys */
    size_t mask_bytes;                /* examined for masks */
    bool has_sought_masks, has_masks; /* in any queue */
    struct doctor_keys keys;
    size_t redrive_count;
    struct redrive redrives[LIMIT_JOBS_ACTIVE];
    struct patient patients[QUEUES_MOST];
};

/* Selects `queue`, or if that is empty, the page after the queue `after`. Fails if the named queue does not exist. */
enum err round_select(struct doctor_round *d, struct span queue, struct span after);
/* Gives each patient the newest redrive out of it whose letters nobody gets. */
void round_find_redrives(struct doctor_round *d);
/* One step. Repeat it while `seeks_sharers` is set, before any queue is checked. */
void round_find_sharers(struct doctor_round *d);
/* False if a sample is being prefetched. The caller then withdraws the queue's findings, and calls again later. */
bool round_check_next_queue(struct doctor_round *d);
