/* Evaluates a filter on one cause group or message: from memory if that decides it, otherwise from a scan
 * (engine/scan.h) or from disk. Internal to src/engine/. */
#pragma once

#include "engine/inspect/search/letter_search.h"
#include "engine/store/context.h"

enum match { MATCH_NO, MATCH_YES, MATCH_NEEDS_BATCH, MATCH_UNCACHED };

/* The verdict for all letters of the group. */
enum verdict group_match(const struct engine *e, const struct filter *filter,
                         const struct group *g);
/* Adds the cost to the walk. */
enum match letter_match(struct engine *e, struct walk *w, const struct letter *l);
/* The same for a filter of FILTER_WAITING. */
enum match waiting_match(struct engine *e, struct walk *w, const struct slot *s);
/* Adds the letter to the batch of the walk's scan, unless memory decides. False when the batch is full. */
bool letter_add_to_batch(struct engine *e, const struct walk *w, const struct letter *l);
