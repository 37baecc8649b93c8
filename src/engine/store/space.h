/* The space policy: when compaction is urgent, and which data is given up on a full disk. Internal to
 * src/engine/.
 *
 * The log guarantees that compaction can always pass over all of it (log/log_space.c). Such a pass
 * restores the space that consumers need, because live data can only grow in three ways:
 *
 * G1 by LOG_USE_ACCEPT, LOG_USE_OPTIONAL and LOG_USE_ALERT writes and deferred moves, which stop above the floor of deliveries;
 * G2 by the fields that a message gains when it fails or dies, which are reserved when it is accepted;
 * G3 by attempt history, which has no useful bound, and which compaction therefore drops as a last resort.
 *
 * The audit entries of operations that empty the log are the exception: see docs/operations/capacity.md#the-reserve.
 * Unfinished messages and dead letters are never dropped. */
#pragma once

#include "engine/store/context.h"

/* Bytes of succeeded messages beyond their configured share of the space. */
uint64_t space_succeeded_surplus(const struct engine *e);

/* Bytes of the oldest audit entries that must go to leave room for messages. */
uint64_t space_audit_surplus(const struct engine *e);

/* True when compaction should run at full speed: space is short, and a pass is likely to help. */
bool space_is_urgent(const struct engine *e);
/* True when even removals are about to be refused. */
bool space_is_exhausted(const struct engine *e);

/* True when compaction should evict this succeeded or discarded message, or kept copy, before its retention ends. */
bool space_evicts(const struct engine *e, const struct slot *s);
/* True when compaction should copy the message without its attempt history. */
bool space_drops_history(const struct engine *e, const struct slot *s);

/* True when there is room for failure texts or a new cause group. */
bool space_allows_diagnostics(const struct engine *e, size_t bytes);
/* Shortens the texts of a failure report if there is no room for them. */
void space_fit_failure(struct engine *e, struct record_event *failure);

/* True when a message can be written again in `bytes` on its way to consumers, replacing its old copy. */
bool space_allows_rewrite(const struct engine *e, size_t bytes);
/* True when a dead letter can be written to its target. `copy_bytes` of the `bytes` are additional copies. */
bool space_allows_move(const struct engine *e, size_t bytes, size_t copy_bytes);
/* The same with a lower floor, for a deferred move that consumers are waiting for. */
bool space_allows_deferred_move(const struct engine *e, size_t bytes);

/* True when deliveries can continue after storing a job that turns out to free nothing. */
bool space_allows_job(const struct engine *e);

/* How many of `count` changes of `bytes` each fit in one step of a job; at least one. */
uint32_t space_step_size(const struct engine *e, uint32_t count, size_t bytes);

/* What dies may be written again with its payload: so much waits for the disk that the rest of what is
 * due waits, too. */
bool is_disk_behind(const struct engine *e);
