/* Samples the dead letters and retrying messages of a cause, and the messages to compare them with, for diagnosis/differences/differences.h.
 * The event loop only works on what is in memory. Call these in order:
 *
 *   comparison_new      loop        chooses the messages
 *   comparison_read     any thread  reads them from the log
 *   comparison_neighbors and comparison_add_neighbors, on the loop, if the letters' broker can be read
 *   comparison_prepare  loop        drops those that have changed, and looks up masks and schemas
 *   comparison_parse    any thread  adds them to the differences */
#pragma once

#include "diagnosis/differences/differences.h"

struct comparison;
struct comparison_basis;
struct engine;
struct record_address;
struct source_intake;

/* `permitted` are the caller's queue patterns. The workers of letters that died before `workers_since` are left out.
 * Free the result before the engine. */
struct comparison *comparison_new(struct engine *e, int64_t now, uint64_t cause,
                                  struct span permitted, int64_t workers_since);
/* Compares the cause's recent letters with its earlier ones. Without earlier ones, both samples are empty and `*ret_since` is 0. */
struct comparison *comparison_new_recent(struct engine *e, uint64_t cause, struct span permitted,
                                         int64_t *ret_since);
void comparison_free(struct comparison *c);

void comparison_read(struct comparison *c);
/* The broker's records that the letters should be compared with. They live as long as `c`. */
size_t comparison_neighbors(const struct comparison *c, const struct record_address **ret);
/* Takes those that were read, in the same order, and copies them. Too few are ignored. */
void comparison_add_neighbors(struct comparison *c, struct engine *e, struct span queue,
                              const struct source_intake *records);
void comparison_prepare(struct comparison *c, struct engine *e);
/* Complete after comparison_prepare. */
const struct comparison_basis *comparison_basis(const struct comparison *c);
void comparison_parse(struct comparison *c, struct differences *d);

/* When the letters whose workers are compared died. False if there are none. */
bool comparison_worker_period(const struct comparison *c, int64_t *ret_from, int64_t *ret_to);
