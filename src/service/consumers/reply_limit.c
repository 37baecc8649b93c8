#include "service/consumers/reply_limit.h"

#include "base/limits.h"
#include "service/consumers/internal.h"

#include <sys/param.h>

enum { MESSAGE_OVERHEAD_BYTES = 512 }; /* about what a reply adds to each stored message */

static bool limit_claim(const struct reply_account *a, struct claim *claim) {
    size_t bytes = a != NULL ? reply_batch_bytes(a) : SIZE_MAX;
    if (bytes >= LIMIT_REPLY)
        return true;
    claim->count = MIN(claim->count, bytes / MESSAGE_OVERHEAD_BYTES + 1);
    claim->bytes_max = MIN(claim->bytes_max, bytes);
    if (claim->record_bytes_max == 0 || claim->record_bytes_max > bytes)
        claim->record_bytes_max = bytes;
    claim->first_bytes_max = reply_bytes_max(a);
    return bytes > 0;
}

static bool is_prefetching(const struct consumer *c) {
    return c->credit.used > 0;
}

bool consumer_limit_claim(const struct consumer *c, struct claim *claim) {
    if (!limit_claim(c->account, claim))
        return false;
    if (claim->first_bytes_max > 0 && is_prefetching(c))
        claim->first_bytes_max = reply_prefetch_bytes_max(c->account);
    return true;
}

static void on_memory(struct reply_waiter *w) {
    consumer_wake((struct consumer *)(void *)((char *)w - offsetof(struct consumer, memory)));
}

void consumer_await_memory(struct consumer *c) {
    consumer_move(c, NULL);
    c->memory.wake = on_memory;
    if (is_prefetching(c))
        reply_wait_to_prefetch(c->account, &c->memory);
    else
        reply_wait(c->account, &c->memory);
}

enum err consumers_fetch_within(struct consumers *all, struct reply_account *a, struct span queue,
                                const struct claim *claim, struct consumer_group *group,
                                uint64_t *ret_ids, size_t *ret_n) {
    struct claim limited = *claim;
    enum err e = limit_claim(a, &limited)
                     ? consumers_fetch(all, queue, &limited, group, ret_ids, ret_n)
                     : ERR_MEMORY_FULL;
    if (e == ERR_MEMORY_FULL)
        reply_wait(a, NULL);
    return e;
}
