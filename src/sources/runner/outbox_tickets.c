#include "sources/runner/outbox_tickets.h"

#include "base/monotonic_cond.h"

void tickets_init(struct outbox_tickets *t) {
    *t = (struct outbox_tickets){.lagging_queues.max = SIZE_MAX};
    pthread_mutex_init(&t->lock, NULL);
    monotonic_cond_init(&t->raised);
}

void tickets_release(struct outbox_tickets *t) {
    pthread_cond_destroy(&t->raised);
    pthread_mutex_destroy(&t->lock);
    buf_release(&t->lagging_queues);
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

static const struct lagging_queue *find_lagging(const struct outbox_tickets *t, struct span queue) {
    const struct lagging_queue *queues = (const void *)t->lagging_queues.p;
    for (size_t i = 0; i < t->lagging_queues.n / sizeof *queues; i++)
        if (span_equal_str(queue, queues[i].name))
            return &queues[i];
    return NULL;
}

enum catch_up_state tickets_request(struct outbox_tickets *t, int64_t now, struct span queue,
                                    uint64_t ticket) {
    if (ticket <= t->served)
        return CATCH_UP_DONE;
    if (ticket <= t->served_in_part) {
        const struct lagging_queue *lagging = find_lagging(t, queue);
        if (lagging == NULL)
            return CATCH_UP_DONE;
        return now - lagging->since >= CATCH_UP_WAIT_MS ? CATCH_UP_BEHIND : CATCH_UP_READING;
    }
    pthread_mutex_lock(&t->lock);
    if (ticket > t->requested) {
        t->requested = ticket;
        pthread_cond_signal(&t->raised);
    }
    pthread_mutex_unlock(&t->lock);
    return CATCH_UP_READING;
}

static void update_lagging(struct outbox_tickets *t, int64_t now, struct span full_queues) {
    struct buf updated = {.max = SIZE_MAX};
    const struct full_queue *queues = (const void *)full_queues.p;
    for (size_t i = 0; i < full_queues.n / sizeof *queues; i++) {
        struct lagging_queue queue;
        memcpy(queue.name, queues[i].name, sizeof queue.name);
        const struct lagging_queue *known = find_lagging(t, span_str(queue.name));
        queue.since = known ? known->since : now;
        buf_add(&updated, &queue, sizeof queue);
    }
    buf_release(&t->lagging_queues);
    t->lagging_queues = updated;
}

void tickets_settle(struct outbox_tickets *t, int64_t now, bool is_stored,
                    struct span full_queues) {
    if (is_stored && tickets_have_progress(t)) {
        t->served_in_part = t->complete;
        if (full_queues.n == 0)
            t->served = t->complete;
        update_lagging(t, now, full_queues);
    }
    t->complete = 0;
}
