#include "net/reply_budget.h"

#include <assert.h>
#include <sys/param.h>

enum {
    /* Of the free bytes, for a batch in the second half of the budget. Hundreds of clients can stall there before it fills. */
    PRESSURE_SHARES = 256,
    WAKES_MAX = 32, /* at a time, because the first may take all that was freed */
    CONTENDED_TICKS = 2,
};

/* -- producers -------------------------------------------------------------------------------- */

/* What the other accounts leave of `bytes`. */
static size_t left_of(const struct reply_account *a, size_t bytes) {
    size_t others = a->budget->bytes - a->bytes;
    return bytes > others ? bytes - others : 0;
}

size_t reply_page_bytes(const struct reply_account *a) {
    size_t max = a->budget->bytes_max;
    size_t bytes = MAX(left_of(a, max / 2), left_of(a, max) / PRESSURE_SHARES);
    return MAX(bytes, REPLY_SMALL_BYTES / 2); /* a page may end with one more message */
}

size_t reply_batch_bytes(const struct reply_account *a) {
    size_t bytes = reply_page_bytes(a);
    return bytes > a->bytes ? bytes - a->bytes : 0;
}

static bool is_exhausted(const struct reply_account *a) {
    return left_of(a, a->budget->bytes_max) == 0;
}

size_t reply_bytes_max(const struct reply_account *a) {
    return is_exhausted(a) ? REPLY_SMALL_BYTES : SIZE_MAX;
}

static size_t three_quarters(const struct reply_budget *b) {
    return b->bytes_max / 4 * 3;
}

size_t reply_prefetch_bytes_max(const struct reply_account *a) {
    if (a->budget->bytes - a->bytes <= REPLY_SMALL_BYTES)
        return SIZE_MAX; /* or a message above the limit would never be prefetched */
    return MAX(left_of(a, three_quarters(a->budget)), REPLY_SMALL_BYTES);
}

static void enqueue(struct reply_account *a, struct reply_waiter *w, bool is_large) {
    struct reply_budget *b = a->budget;
    if (is_large)
        b->contended_ticks = CONTENDED_TICKS;
    if (w == NULL)
        return;
    w->is_large = is_large;
    w->prefetch_bytes = 0;
    if (w->account != NULL)
        return;
    w->account = a;
    LIST_INSERT_HEAD(&a->waiters, w, in_account);
    TAILQ_INSERT_TAIL(&b->waiters, w, in_budget);
    b->waiting++;
}

bool reply_admit(struct reply_account *a, size_t bytes, struct reply_waiter *w) {
    if (bytes <= reply_bytes_max(a))
        return true;
    enqueue(a, w, true);
    return false;
}

void reply_wait(struct reply_account *a, struct reply_waiter *w) {
    enqueue(a, w, reply_batch_bytes(a) > 0);
}

void reply_wait_to_prefetch(struct reply_account *a, struct reply_waiter *w) {
    enqueue(a, w, false);
    if (reply_batch_bytes(a) > 0)
        w->prefetch_bytes = reply_prefetch_bytes_max(a);
}

void reply_wait_cancel(struct reply_waiter *w) {
    if (w->account == NULL)
        return;
    struct reply_budget *b = w->account->budget;
    LIST_REMOVE(w, in_account);
    TAILQ_REMOVE(&b->waiters, w, in_budget);
    b->waiting--;
    w->account = NULL;
}

/* -- transports ------------------------------------------------------------------------------- */

void reply_account_move(struct reply_account *a, struct reply_budget *to) {
    assert(LIST_EMPTY(&a->waiters));
    size_t bytes = a->bytes;
    reply_account_set(a, 0);
    a->budget = to;
    reply_account_set(a, bytes);
}

void reply_account_release(struct reply_account *a) {
    while (!LIST_EMPTY(&a->waiters))
        reply_wait_cancel(LIST_FIRST(&a->waiters));
    reply_account_set(a, 0);
}

bool reply_account_must_close(struct reply_account *a, uint64_t position, int64_t now) {
    struct reply_budget *b = a->budget;
    if (position == 0 || position != a->position) {
        a->position = position;
        a->stalled_since = now;
        return false;
    }
    bool must_close = b->contended_ticks > 0 && b->bytes > three_quarters(b) &&
                      now - a->stalled_since >= b->stall_ms;
    b->disconnects += must_close;
    return must_close;
}

/* -- the server ------------------------------------------------------------------------------- */

void reply_budget_init(struct reply_budget *b) {
    *b = (struct reply_budget){.bytes_max = SIZE_MAX};
    TAILQ_INIT(&b->waiters);
}

static void wake(struct reply_waiter *w) {
    reply_wait_cancel(w);
    w->wake(w);
}

static bool can_continue(const struct reply_waiter *w) {
    if (w->prefetch_bytes > 0)
        return reply_prefetch_bytes_max(w->account) > w->prefetch_bytes;
    return w->is_large ? !is_exhausted(w->account) : reply_batch_bytes(w->account) > 0;
}

bool reply_budget_wake(struct reply_budget *b) {
    if (b->waiting == 0 || !b->has_shrunk)
        return false;
    unsigned woken = 0;
    for (struct reply_waiter *w = TAILQ_FIRST(&b->waiters), *next; w != NULL && woken < WAKES_MAX;
         w = next) {
        next = TAILQ_NEXT(w, in_budget);
        if (can_continue(w)) {
            wake(w);
            woken++;
        }
    }
    b->has_shrunk = woken == WAKES_MAX;
    return woken > 0;
}

void reply_budget_tick(struct reply_budget *b) {
    b->has_shrunk = true;
    b->contended_ticks -= b->contended_ticks > 0;
    for (struct reply_waiter *w = TAILQ_FIRST(&b->waiters); w != NULL;
         w = TAILQ_NEXT(w, in_budget)) {
        if (w->is_large)
            b->contended_ticks = CONTENDED_TICKS;
    }
}

void reply_budget_wake_all(struct reply_budget *b) {
    for (unsigned n = b->waiting; n > 0; n--)
        wake(TAILQ_FIRST(&b->waiters));
}
