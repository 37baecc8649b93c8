/* The stored progress of schedules, whose definitions are in the policies of their queues. The state of a run follows from the records
 * of its message alone, like a total (S3 of state.h). Internal to src/engine/. */
#pragma once

#include "base/hash_table.h"
#include "log/record.h"

struct engine_state;
struct queue;

struct schedule {
    struct schedule *next;        /* of its queue */
    struct record_schedule image; /* its name points into `name` */
    char name[SCHEDULE_NAME_MAX];
    uint64_t position;
    size_t image_bytes;
    struct run_link {
        struct hash_link link; /* first; its hash is the message's id */
        struct schedule *owner;
    } links[SCHEDULE_RUNS_MAX]; /* of image.runs */
    int64_t succeeded_at; /* of a run; 0 if compaction or a checkpoint has replaced that record */

    /* admin/schedules/scheduler.c; not durable */
    int64_t step_at;          /* when it needs its next step */
    size_t index;             /* in the policy's list */
    int64_t lacks_zone_since; /* 0 = its zone is known */
    enum err refusal;         /* why its due run is not enqueued, or OK */
};

struct schedule *schedule_by_name(const struct queue *q, struct span name);
/* The schedule that follows this message, and the index of the run; or NULL. */
struct schedule *schedule_of_message(const struct engine_state *st, uint64_t id, size_t *ret_index);
/* The state of a run whose message has this image. */
enum run_state run_state_of(const struct message_image *m);

void apply_schedule(struct engine_state *st, const struct record_schedule *r, uint64_t position,
                    size_t bytes);
void queue_remove_schedules(struct engine_state *st, struct queue *q);
/* Before queues_release. */
void schedules_release(struct engine_state *st);

/* Parts of the apply functions. Callers skip them while `scheduled_runs` is empty. */
void schedules_follow_message(struct engine_state *st, const struct record_message *r);
void schedules_follow_state(struct engine_state *st, const struct record_state *r);
void schedules_follow_successes(struct engine_state *st, const struct record_run *r);
void schedules_follow_removal(struct engine_state *st, const struct record_gone *r);
