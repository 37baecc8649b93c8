/* Schedules (src/engine/admin/schedules/README.md#the-cursor). A queue's policy declares them, and engine_tick enqueues their runs. The
 * rules of engine/engine.h apply. */
#pragma once

#include "health/schedule_fault.h"
#include "model/schedule/definition.h"

struct act;
struct engine;
struct time_zone;

/* The engine reads no files, so it gets its zones from this function (base/time_zone.h). Without one, every zone is missing. */
void engine_set_time_zones(struct engine *e, const struct time_zone *(*find)(const char *name));

#define SCHEDULE_NEXT_TIMES 3

/* Valid until the next operation. */
struct schedule_view {
    struct span queue;
    struct schedule_definition definition; /* `is_paused` covers both kinds of pause */
    bool is_paused_by_command;
    const struct time_zone *zone; /* NULL if it is missing */
    int64_t next[SCHEDULE_NEXT_TIMES];
    size_t next_count;
    const struct schedule_run *latest, *last_finished; /* or NULL */
    uint64_t missed, skipped;
    struct schedule_fault fault;
    enum err refusal; /* why a due run waits, or OK */
};

/* Calls `f` for the queue's schedules, in the order of its policy. ERR_NO_QUEUE. */
enum err engine_schedules(const struct engine *e, int64_t now, struct span queue,
                          void (*f)(void *ctx, const struct schedule_view *v),
                          void *ctx) MUST_CHECK;
/* Calls `f` for the broken ones. */
void engine_schedule_faults(const struct engine *e, int64_t now, struct span queue,
                            void (*f)(void *ctx, const struct schedule_fault *fault), void *ctx);

/* These return ERR_NO_QUEUE, or ERR_NO_POLICY if the queue has no such schedule. */

enum err engine_schedule(const struct engine *e, int64_t now, struct span queue, struct span name,
                         struct schedule_view *ret) MUST_CHECK;
/* A pause outlasts changes of the policy. Resuming also removes the policy's own `paused`. ERR_TOO_LARGE, ERR_DISK_FULL. */
enum err engine_schedule_pause(struct engine *e, int64_t now, struct span queue, struct span name,
                               bool is_paused, const struct act *act) MUST_CHECK;
/* Enqueues an additional run, also during a pause. ERR_WRONG_STATE if `skip_if_unfinished` forbids it; ERR_QUEUE_FULL, ERR_DISK_FULL,
 * ERR_MEMORY_FULL. */
enum err engine_schedule_run(struct engine *e, int64_t now, struct span queue, struct span name,
                             const struct act *act) MUST_CHECK;
