/* The Redis protocol (RESP2), as far as the load generators need it. */
#pragma once

#include "cli/bench/load.h"

void resp_add_bulk(struct buf *b, struct span s);
void resp_add_words(struct buf *b, size_t count, const char *const *words); /* as bulk strings */
void resp_add_command(struct buf *b, size_t count, const char *const *words);

/* LOAD_TURN if `s` is exactly `replies` complete replies. Calls `f`, unless NULL, with each bulk string and its index. */
enum load_verdict resp_walk(struct span s, unsigned replies, bool *ret_failure,
                            void (*f)(void *ctx, unsigned i, struct span bulk), void *ctx);
