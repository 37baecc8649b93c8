/* Samples the dead letters of a cause and the succeeded messages of its queue, for model/differences/differences.h.
 * The event loop only works on what is in memory. Call these in order:
 *
 *   comparison_new      loop        chooses the messages
 *   comparison_read     any thread  reads them from the log
 *   comparison_prepare  loop        drops those that have changed, and looks up masks and schemas
 *   comparison_parse    any thread  adds them to the differences */
#pragma once

#include "model/differences/differences.h"

struct comparison;
struct engine;

/* `permitted` are the caller's queue patterns. The workers of letters that died before `workers_since` are left out.
 * Free the result before the engine. */
struct comparison *comparison_new(struct engine *e, int64_t now, uint64_t cause,
                                  struct span permitted, int64_t workers_since);
void comparison_free(struct comparison *c);

void comparison_read(struct comparison *c);
void comparison_prepare(struct comparison *c, struct engine *e);
void comparison_parse(struct comparison *c, struct differences *d);

/* When the letters whose workers are compared died. False if there are none. */
bool comparison_worker_period(const struct comparison *c, int64_t *ret_from, int64_t *ret_to);
