/* GET /queues?sort=: the queues that come first by a number or by name, of all there are or of those with a text in
 * their names. Some are looked at in each turn. */
#pragma once

#include "api/front.h"
#include "api/view.h"

enum ranked_by {
    RANKED_BY_DEAD,
    RANKED_BY_READY,
    RANKED_BY_TROUBLE, /* only those that need attention */
    RANKED_BY_NAME,
    RANKED_BY_HARM,
};
extern const char *const ranked_by_names[];

struct ranking_query {
    enum ranked_by by;
    struct span part;  /* of their names, in small letters or capitals; empty: all */
    struct span after; /* by name: only those behind it */
    uint64_t limit;
    struct queue_options options;
};

/* Answers the call. */
void ranking_begin(struct call *c, const struct ranking_query *query);
