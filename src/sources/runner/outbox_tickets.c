#include "sources/runner/outbox_tickets.h"

#include "base/monotonic_cond.h"

void tickets_init(struct outbox_tickets *t) {
    *t = (struct outbox_tickets){.full_queues.max = SIZE_MAX};
    pthread_mutex_init(&t->lock, NULL);
    monotonic_cond_init(&t->raised);
}

void tickets_release(struct outbox_tickets *t) {
    pthread_cond_destroy(&t->raised);
    pthread_mutex_destroy(&t->lock);
    buf_release(&t->full_queues);
}

void tickets_sleep(struct outbox_tickets *t, int ms) {
    pthread_mutex_lock(&t->lock);
    if (t->requested == t->taken)
        monotonic_cond_wait(&t->raised, &t->lock, ms);
    pthread_mutex_unlock(&t->lock);
}

void tickets_begin_read(struct outbox_tickets *t) {
    pthread_mutex_lock(&t->lock);
    t->taken = t->requested;
    pthread_mutex_unlock(&t->lock);
}

void tickets_end_read(struct outbox_tickets *t, bool has_reached_end) {
    t->complete = has_reached_end ? t->taken : 0;
}

bool tickets_have_progress(const struct outbox_tickets *t) {
    return t->complete > t->served;
}

static bool is_full(const struct outbox_tickets *t, struct span queue) {
    const struct full_queue *queues = (const void *)t->full_queues.p;
    for (size_t i = 0; i < t->full_queues.n / sizeof *queues; i++)
        if (span_equal_str(queue, queues[i].name))
            return true;
    return false;
}

bool tickets_request(struct outbox_tickets *t, struct span queue, uint64_t ticket) {
    if (ticket <= t->served || (ticket <= t->served_in_part && !is_full(t, queue)))
        return true;
    pthread_mutex_lock(&t->lock);
    if (ticket > t->requested) {
        t->requested = ticket;
        pthread_cond_signal(&t->raised);
    }
    pthread_mutex_unlock(&t->lock);
    return false;
}

void tickets_settle(struct outbox_tickets *t, bool is_stored, struct span full_queues) {
    if (is_stored && tickets_have_progress(t)) {
        t->served_in_part = t->complete;
        if (full_queues.n == 0)
            t->served = t->complete;
        buf_clear(&t->full_queues);
        buf_add(&t->full_queues, full_queues.p, full_queues.n);
    }
    t->complete = 0;
}
