/* The side of a scan that searches use. Loop thread. Internal to src/engine/. */
#pragma once

#include "engine/scan.h"
#include "engine/store/context.h"

/* The verdicts of the terms that were asked, one bit for each filter_term_index. */
struct scan_result {
    uint64_t asked, yes, no;
    size_t read_bytes;
};

enum scan_answer {
    SCAN_HAS_RESULT,
    SCAN_READ_NOW, /* on the loop; then call scan_learn */
    SCAN_NEEDS_BATCH,
};

/* Call it for messages in the order of the search. */
enum scan_answer scan_take(struct scan *s, const struct engine *e, const struct filter *filter,
                           const struct slot *slot, struct scan_result *ret);
/* Lets later batches evaluate the messages that have the same masks and schema as this unmasked view. */
void scan_learn(struct scan *s, struct engine *e, const struct slot *slot,
                const struct message_view *m);

/* Returns its capacity: at most LIMIT_BATCH, and `count_max` unless that is 0. */
size_t scan_begin_batch(struct scan *s, const struct engine *e, size_t count_max);
/* False when the batch is full. */
bool scan_add(struct scan *s, const struct engine *e, const struct slot *slot);
