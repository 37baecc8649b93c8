/* The parts of a queue's review that concern the decisions of people about its causes (store/cause_status.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* The causes that have had an unattended letter for too long, or NULL. It searches once a minute, and when the next cause is due. The
 * caller frees the result. */
struct overdue_cause *triage_list_overdue(const struct engine *e, struct queue *q,
                                          const struct objectives *o, int64_t now,
                                          size_t *ret_count);
/* Records the end of each acknowledgement whose last letter a person has removed. */
void triage_end_acknowledgements(struct engine *e, struct queue *q, int64_t now);
