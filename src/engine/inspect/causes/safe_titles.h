/* Remembers, for recent causes, which words of the title quote no value of a message (src/alerts/README.md#values). Nothing here is
 * durable. Loop thread. */
#pragma once

#include "diagnosis/fingerprint/cause.h"
#include "engine/inspect/causes/group_rules.h"

/* For the failure from which a new cause has its title. `cause` was read from `facts`. It does not wait for the disk. */
void safe_titles_note(struct engine *e, struct group_subject subject,
                      const struct failure_facts *facts, const struct failure_cause *cause);
/* The result of safe_title_write for one of the cause's failures, which it may have to read. Empty if none is left. Valid until the
 * next call of either function. */
struct span safe_titles_get(struct engine *e, uint64_t key);
