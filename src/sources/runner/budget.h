/* Decides how many sources the process can afford (docs/operations/capacity.md#sources). Each source has a fixed charge, and all together
 * may take a share of each limit of the operating system. Loop thread. */
#pragma once

#include "sources/connector.h"

enum source_resource {
    RESOURCE_MEMORY,
    RESOURCE_ADDRESS_SPACE,
    RESOURCE_THREADS,
    RESOURCE_DESCRIPTORS,
    RESOURCE_COUNT,
};

struct source_budget {
    uint64_t limit[RESOURCE_COUNT];   /* of the process; UINT64_MAX: none */
    uint64_t in_use[RESOURCE_COUNT];  /* by the whole process; 0: not measured */
    uint64_t charged[RESOURCE_COUNT]; /* to sources */
};

/* Makes threads cheap enough for the charges. Call it before the first thread starts. */
void source_budget_prepare_process(void);

/* The current limits, with nothing charged. Reads files in /proc and /sys. */
struct source_budget source_budget_read(void);
void source_budget_charge(struct source_budget *b, const struct connector *connector);
/* True if the charged sources could not all reach their peak within their share of the memory. */
bool source_budget_is_tight(const struct source_budget *b);
/* True if another source fits; otherwise `ret_reason` names the limit. */
bool source_budget_allows(const struct source_budget *b, const struct connector *connector,
                          char ret_reason[static SOURCE_TEXT_MAX]);
