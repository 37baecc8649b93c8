/* Finds the key of the cause group that a failure joins. Loop thread. */
#pragma once

#include "engine/engine_int.h"
#include "model/fingerprint/cause.h"

/* cause_read with the settings of the queue that owns the letter. */
void group_read_cause(const struct engine *e, struct failure_facts facts,
                      struct failure_cause *ret);

struct group_search_result {
    bool has_variable;     /* the failure may differ from the group's other letters in some words */
    bool replaces_pattern; /* the group takes the pattern of the cause */
};

/* Updates the key and the pattern of `cause`, which was read from `facts`. `q` stores the letter. */
struct group_search_result group_search(const struct engine *e, int64_t now, const struct queue *q,
                                        const struct failure_facts *facts,
                                        struct failure_cause *cause);
