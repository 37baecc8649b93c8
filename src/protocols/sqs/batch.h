/* Requests of up to ten entries, each of which succeeds or fails by itself. */
#pragma once

#include "protocols/sqs/call.h"

#define BATCH_MAX 10

struct batch {
    size_t n;
    struct batch_entry {
        const struct json *in;
        struct span id;
        enum fault fault;
        size_t text_at, text_bytes; /* what is wrong, in `texts` */
    } entries[BATCH_MAX];
    struct buf texts;
};

/* Reads the entries, which AWS calls "SendMessageBatchRequestEntry". False: the whole call failed. In any case
 * batch_release. */
bool batch_read(struct call *c, struct batch *b, const char *name);
void batch_release(struct batch *b);
/* What the call failed with is this entry's failure, and the call goes on. */
void batch_note(struct call *c, struct batch *b, size_t i);
/* Says the result: `put` adds what a successful entry has beside its id; or NULL. */
void batch_answer(struct call *c, const struct batch *b, const char *item,
                  void (*put)(struct call *c, void *ctx, size_t i), void *ctx);
