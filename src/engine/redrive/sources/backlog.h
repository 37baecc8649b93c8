/* Tells the backlog that a source finds in a dead-letter queue from new deaths (src/sources/README.md#backlog). Internal to
 * src/engine/. */
#pragma once

#include "engine/sources.h"
#include "engine/store/context.h"

bool backlog_has(const struct engine *e, struct span source, const struct source_item *item);
/* Prepares for a definition that has this effect. ERR_DISK_FULL. */
enum err backlog_expect(struct engine *e, struct span source,
                        enum source_backlog backlog) MUST_CHECK;
