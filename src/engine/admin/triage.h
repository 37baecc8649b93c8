/* The parts of a queue's review that concern the decisions of people about its causes (store/cause_status.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* True if a search for overdue causes is due: once a minute, and when the next cause is due. It also keeps `triage_from` up to date. */
bool triage_begin_search(const struct engine *e, struct queue *q, const struct objectives *o,
                         int64_t now);
/* The causes that have had an unattended letter for too long, or NULL. The caller frees the result. It brings the next search forward
 * to the time at which a further cause is due. */
struct overdue_cause *triage_list_overdue(const struct engine *e, struct queue *q,
                                          const struct objectives *o, int64_t now,
                                          size_t *ret_count);
/* Records the end of each acknowledgement whose last letter a person has removed. */
void triage_end_acknowledgements(struct engine *e, struct queue *q, int64_t now);
