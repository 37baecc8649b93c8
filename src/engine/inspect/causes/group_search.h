/* Finds the key of the cause group that a failure joins. Loop thread. */
#pragma once

#include "diagnosis/fingerprint/cause.h"
#include "engine/store/context.h"

/* cause_read with the settings of the queue that owns the letter. */
void group_read_cause(const struct engine *e, struct failure_facts facts,
                      struct failure_cause *ret);

/* True if a letter of the queue with this reason has exhausted a limit on its attempts or deliveries. */
bool reason_is_limit_of(const struct queue *q, enum reason reason);

struct group_search_result {
    bool has_variable;     /* the failure may differ from the group's other letters in some words */
    bool replaces_pattern; /* the group takes the pattern of the cause */
};

/* Updates the key and the pattern of `cause`, which was read from `facts`. `q` stores the letter. */
struct group_search_result group_search(const struct engine *e, int64_t now, const struct queue *q,
                                        const struct failure_facts *facts,
                                        struct failure_cause *cause);
/* The same, but faster for a failure that fits a cause of the queue's retrying messages. */
struct group_search_result group_search_for_retry(const struct engine *e, int64_t now,
                                                  const struct queue *q,
                                                  const struct failure_facts *facts,
                                                  struct failure_cause *cause);

/* Sets the texts of a new group. Its title is in e->title. */
void group_describe(struct engine *e, const struct failure_cause *cause,
                    struct record_group *image);
/* Makes the texts of a group cover one more failure. Returns true if they change. */
bool group_widen(struct engine *e, const struct failure_cause *cause,
                 struct group_search_result match, struct record_group *image);
