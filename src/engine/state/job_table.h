/* The table of jobs, and the counts that records add to them. */
#pragma once

#include "log/record.h"

struct engine_state;
struct job;
struct queue;
struct slot;

struct job *job_by_number(const struct engine_state *st, uint32_t number); /* or NULL */
struct job *job_of_record(struct engine_state *st, uint32_t number);
bool job_has_ended(const struct job *j); /* done or cancelled */
/* The stored outcome, or else the one that the event implies. Part of the storage format: old records must count as they did. */
enum job_outcome job_outcome_of(const struct record_state *r);
/* Both depend on the record alone. */
void job_count_event(struct engine_state *st, const struct record_state *r);
void job_count_gone(struct engine_state *st, const struct record_gone *r);
/* A dead letter's position among the messages of its ordering key, and that key's hash. Both are 0 if it has none. */
uint64_t letter_rank(const struct engine_state *st, const struct slot *s, uint64_t *ret_key);
/* Forgets the job's lists of letters, so that its next steps build them again. */
void job_unload(struct job *j);
/* Schedules a step of the job. */
void job_wake(struct engine_state *st, struct job *j);
/* Counts a letter that has probably failed (job_sending.h). */
void job_add_suspect(struct engine_state *st, struct job *j, const char *reason);
/* Wakes the jobs that wait for room in the queue; NULL: in any. */
void jobs_wake_for_room(struct engine_state *st, const struct queue *q);
void jobs_release(struct engine_state *st);

void apply_job(struct engine_state *st, const struct record_job *r, uint64_t position,
               size_t bytes);
void apply_job_letters(struct engine_state *st, const struct record_job_letters *r);
void apply_job_skip(struct engine_state *st, const struct record_job_skip *r);
void apply_job_gone(struct engine_state *st, uint32_t number);
