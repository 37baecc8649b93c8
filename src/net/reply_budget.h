/* The memory budget for replies that are built but not yet sent, shared by all protocols. Loop thread.
 *
 * Each connection and each HTTP/2 stream has an account. A producer asks the account before it builds a reply, and the
 * transport charges it afterwards:
 *
 * R1 Batches and pages fill only the first half of the budget. Beyond it they shrink, down to one message.
 * R2 While the other accounts exhaust the budget, only replies of up to REPLY_SMALL_BYTES are built. Larger ones wait.
 * R3 A budget is thus exceeded by at most one message or one page that must not shrink, plus a small reply for each account.
 * R4 While a reply waits under R2, the clients that have read nothing for `stall_ms` are disconnected, until a quarter of
 *    the budget is free.
 * R5 A larger message for a consumer that already holds one must fit into three quarters of the budget. Such a consumer may be too
 *    busy to read, and must neither exhaust the budget nor have others disconnected.
 *
 * See src/log/README.md#replies. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

/* A reply of up to this size never waits for other clients. */
#define REPLY_SMALL_BYTES ((size_t)32 * 1024)
/* How long a claim that asked not to wait may wait for the budget. Then it is answered without messages. */
#define REPLY_DELAY_MS 2000

/* Each class has its own budget, so that stalled consumers do not delay operators. */
enum reply_class {
    REPLY_DELIVERY, /* messages for consumers, and all AMQP and gRPC output */
    REPLY_OTHER,
    REPLY_CLASSES
};

/* Embedded in the producer of a delayed reply. */
struct reply_waiter {
    /* Makes or schedules another attempt. It must not close a connection or end another wait. */
    void (*wake)(struct reply_waiter *w);
    struct reply_account *account; /* NULL unless it waits */
    bool is_large;                 /* it waits under R2, not for its own account's output */
    size_t prefetch_bytes;         /* it waits under R5 for more than this; otherwise 0 */
    TAILQ_ENTRY(reply_waiter) in_budget;
    LIST_ENTRY(reply_waiter) in_account;
};

/* Zero-initialized, except for `budget`. */
struct reply_account {
    struct reply_budget *budget;
    size_t bytes;
    uint64_t position;     /* at the last reply_account_must_close */
    int64_t stalled_since; /* when `position` last changed */
    LIST_HEAD(reply_waiter_list, reply_waiter) waiters;
};

struct reply_budget {
    size_t bytes, bytes_max; /* SIZE_MAX: no limit */
    int64_t stall_ms;
    TAILQ_HEAD(reply_waiter_queue, reply_waiter) waiters;
    unsigned waiting;
    unsigned contended_ticks; /* above 0 if a reply has recently had to wait under R2 */
    bool has_shrunk;          /* since the waiters were last examined */
    uint64_t disconnects;     /* under R4 */
};

/* -- producers -------------------------------------------------------------------------------- */

static inline bool reply_is_under_pressure(const struct reply_account *a) {
    return a->budget->bytes >= a->budget->bytes_max / 2;
}

/* The size at which a page ends. */
size_t reply_page_bytes(const struct reply_account *a);
/* The bytes that another batch may add to the account's output. 0: it must wait for that output. */
size_t reply_batch_bytes(const struct reply_account *a);
/* The size of the largest message or reply that may be built now: REPLY_SMALL_BYTES or SIZE_MAX. */
size_t reply_bytes_max(const struct reply_account *a);
/* The same under R5. */
size_t reply_prefetch_bytes_max(const struct reply_account *a);

/* True if a reply of this size may be built now. Otherwise `w` is woken once, when that may have changed. A waiter that
 * already waits keeps its place. */
bool reply_admit(struct reply_account *a, size_t bytes, struct reply_waiter *w);
/* Waits likewise after reply_batch_bytes was 0, or a message exceeded reply_bytes_max. With NULL, only R4 applies. */
void reply_wait(struct reply_account *a, struct reply_waiter *w);
/* The same for reply_prefetch_bytes_max. */
void reply_wait_to_prefetch(struct reply_account *a, struct reply_waiter *w);
/* Does nothing unless it waits. */
void reply_wait_cancel(struct reply_waiter *w);

/* -- transports ------------------------------------------------------------------------------- */

static inline void reply_account_set(struct reply_account *a, size_t bytes) {
    a->budget->has_shrunk |= bytes < a->bytes;
    a->budget->bytes += bytes - a->bytes;
    a->bytes = bytes;
}

/* Moves its bytes and future charges to another budget. Nothing may wait on it. */
void reply_account_move(struct reply_account *a, struct reply_budget *to);
/* Returns its bytes and cancels its waiters. */
void reply_account_release(struct reply_account *a);
/* R4. Call it about once a second. `position` is any number that changes when the client reads, or 0 if no output waits
 * for the client. */
bool reply_account_must_close(struct reply_account *a, uint64_t position, int64_t now);

/* -- the server ------------------------------------------------------------------------------- */

void reply_budget_init(struct reply_budget *b); /* without a limit */
/* Wakes a few of the waiters that can continue, oldest first. Returns true if it woke any: call it again soon. */
bool reply_budget_wake(struct reply_budget *b);
/* Call it once a second, and after a change of bytes_max. */
void reply_budget_tick(struct reply_budget *b);
/* Wakes all waiters. */
void reply_budget_wake_all(struct reply_budget *b);
