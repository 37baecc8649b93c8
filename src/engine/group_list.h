/* Lists causes for a caller that may not see the values in some titles. Loop thread. */
#pragma once

#include "engine/letters.h"

struct group_visitor {
    void (*visit)(void *ctx, const struct group_view *g);
    /* If it returns true, the filter sees the result of title_hide_values. May be NULL. */
    bool (*hides_values)(void *ctx, const struct group_view *g);
    void *ctx;
    bool is_brief; /* the views lack the counts by time, and the oldest and newest message */
};

/* As engine_groups. */
void engine_groups_visit(struct engine *e, int64_t now, const struct group_query *query,
                         struct group_visitor visitor, uint64_t *ret_total);
