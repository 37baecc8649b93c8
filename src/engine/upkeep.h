/* What the server that runs an engine needs of it: to make it from its log, to give it time to work, to tell
 * it of the surroundings (that it was away, and how much room there is for what has succeeded), and to look
 * at it as a whole. */
#pragma once

#include "log/log.h"
#include "model/message.h"

#include <stdbool.h>

struct engine;

/* An empty engine. `seed` feeds jitter and hash order. */
struct engine *engine_new(uint64_t seed);
void engine_free(struct engine *e); /* not its log; NULL is fine */

/* Recovery: the reader to open the log with, then the log to go on with. After a failed log_open
 * only engine_free may follow. */
struct log_reader engine_reader(struct engine *e);
void engine_attach(struct engine *e, struct log *log);
/* False when what was read misses something it speaks of: the log is damaged in a way its checksums
 * cannot tell. Ask before attaching. */
bool engine_is_whole(const struct engine *e);

/* -- time and upkeep ------------------------------------------------------------------------- */

/* Moves what is due: retries, delays, leases, times to live, retention, deleted queues; a bounded
 * amount of work. Returns when to call again: `now` when more is due already, TIME_NEVER when
 * nothing has a time. With a full disk it waits. */
int64_t engine_tick(struct engine *e, int64_t now);

/* Carries live records of the oldest segment forward, a bounded amount; true when it should be
 * called again next turn. */
bool engine_clean(struct engine *e);
/* True if its steps have not kept up with the writers. */
bool engine_compaction_is_behind(const struct engine *e);

/* One bounded step of assigning older dead letters to their source queues and to current causes; true as for engine_clean. */
bool engine_upgrade_letters(struct engine *e, int64_t now);

/* One bounded step of moving dead letters after a merge, split or regroup; true as for engine_clean. */
bool engine_regroup_step(struct engine *e, int64_t now);

/* Finds the causes of retrying messages after a start, or after masks or rules have changed. True if it has more to do at once. */
bool engine_sort_retrying(struct engine *e, int64_t now);

/* -- the surroundings ----------------------------------------------------------------------- */

/* The server was away for so long (frozen, asleep, or the clock has jumped; 0 after a start: nobody
 * knows), and workers could not report. That time does not count for leases that were given before,
 * and none of them ends sooner than LIMIT_REPORT_MS after `now`. */
void engine_came_back(struct engine *e, int64_t now, int64_t away_ms);

/* When the newest change was made of a message that is there; 0 = there is none. Looks at all. */
int64_t engine_newest_change(const struct engine *e);

/* Succeeded messages may take so much of the room there is for the log (0..100; 100 at first): of what
 * is more the oldest go, whatever their queue's retention says. Their idempotency keys stay known. */
void engine_keep_succeeded(struct engine *e, unsigned percent);

/* While space is ample, compaction waits until the log is `ratio` times its live data. The default is also the minimum. */
#define COMPACTION_RATIO_DEFAULT 2
void engine_set_compaction_ratio(struct engine *e, unsigned ratio);
/* The ratio to propose: 0 unless copies are over a third of all writes, and the log has ample space for it. */
unsigned engine_proposed_compaction_ratio(const struct engine *e);

/* Tells the log how much space to reserve for the stored messages. An attached engine does this itself; a
 * standby calls it after applying records. */
void engine_report_demand(const struct engine *e, struct log *log);

/* An estimate of the part of log_bytes that compaction cannot free, even on a full disk. */
uint64_t engine_retained_bytes(const struct engine *e);

/* Data given up on a full disk since the start (docs/operations/capacity.md#the-reserve). */
struct space_losses {
    uint64_t discards_evicted, failures_shortened, histories_dropped, audit_entries_dropped;
    uint64_t kept_copies_evicted; /* also counts those that the memory limit evicted */
};
struct space_losses engine_space_losses(const struct engine *e);

/* -- for tests and tools ---------------------------------------------------------------------- */

/* Keeps all history, failure texts, cause groups and finished messages on a full disk, so that the state
 * can be compared with a model. Expiry and moves are not deferred either.
 * Such a disk may be impossible to empty. */
void engine_disable_losses(struct engine *e);

/* A checksum over the durable state, independent of positions in the log: two engines that agree
 * hold the same. Slow. */
uint64_t engine_checksum(const struct engine *e);

/* Recounts everything from the messages and compares with the maintained counters; false, with the
 * first difference in text. Slow. */
bool engine_verify(const struct engine *e, char *text, size_t text_bytes);
