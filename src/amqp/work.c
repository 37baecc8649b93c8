/* The end of a turn: what the input of all connections amounts to is done together. */
#include "amqp/front.h"
#include "model/metadata/envelope.h"

#include "base/mem.h"
#include "net/loop.h"

#include <stdlib.h>

enum { STEPS_BYTES = 256 * 1024 };

void amqp_work_init(struct amqp *a) {
    directory_register(a);
    a->scheduled_last = &a->scheduled_first;
    a->envelope = mem_alloc(sizeof *a->envelope);
    a->settler = settler_new(a->service, &amqp_settler_hooks);
}

static void forget_scheduled(struct amqp *a) {
    for (struct amqp_queue *q = a->scheduled_first, *next; q != NULL; q = next) {
        next = q->next_scheduled;
        q->is_scheduled = false;
        registry_release(q);
    }
    a->scheduled_first = NULL;
    a->scheduled_last = &a->scheduled_first;
}

void amqp_work_release(struct amqp *a) {
    connections_unregister(a->service, &a->directory);
    settler_free(a->settler);
    forget_scheduled(a);
    for (unsigned i = 0; i < a->queues.bucket_count; i++) {
        for (struct hash_link *l = a->queues.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            registry_unwatch((struct amqp_queue *)l);
            free(l);
        }
    }
    hash_table_release(&a->queues);
    free(a->envelope);
}

void amqp_serve(struct amqp *a) {
    settler_flush(a->settler);
    queues_deliver(a);
    settler_flush(a->settler); /* of consumers that do not acknowledge */
}

/* A step of what takes several turns; true when the next can follow at once. What others send waits for the
 * disk behind what was written before it, so that this never has much more than STEPS_BYTES waiting there. */
static bool go_on(struct amqp *a) {
    struct service *s = a->service;
    if (!service_is_committed(s, s->step_end))
        return false; /* there is a turn when it is */
    bool is_settling = deliveries_settle_rest(a);
    bool is_leaving = settler_return_some(a->settler, LIMIT_AMQP_LEAVE);
    bool is_publishing = publishings_go_on(a);
    if (service_position(s) - s->step_end > STEPS_BYTES)
        s->step_end = service_position(s);
    return (is_settling || is_leaving || is_publishing) && service_is_committed(s, s->step_end);
}

void amqp_work(struct amqp *a) {
    session_end_failed(a);
    bool is_purging = purges_go_on(a), goes_on = go_on(a);
    while (a->unconfirmed != NULL)
        confirms_write(a->unconfirmed);
    if (is_purging || goes_on)
        loop_again(a->service->loop);
}
