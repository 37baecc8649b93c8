/* The end of a turn: what the input of all connections amounts to is done together. */
#include "model/metadata/envelope.h"
#include "protocols/amqp/front.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "net/loop.h"

#include <stdlib.h>

void amqp_work_init(struct amqp *a) {
    directory_register(a);
    a->envelope = mem_alloc(sizeof *a->envelope);
}

void amqp_work_release(struct amqp *a) {
    connections_unregister(a->service, &a->directory);
    free(a->envelope);
}

/* A step of what takes several turns; true when the next can follow at once. */
static bool go_on(struct amqp *a) {
    struct service *s = a->service;
    if (a->unsettled == NULL && a->going_on == NULL)
        return false;
    if (!service_is_committed(s, s->step_end))
        return false; /* there is a turn when it is */
    const uint64_t misses = engine_prefetch_misses(s->engine);
    bool is_settling = deliveries_settle_rest(a);
    bool is_publishing = publishings_go_on(a);
    if (is_settling || is_publishing)
        service_step_done(s);
    return (is_settling || is_publishing) && service_is_committed(s, s->step_end) &&
           engine_prefetch_misses(s->engine) == misses; /* a finished fetch wakes the loop */
}

void amqp_work(struct amqp *a) {
    session_end_failed(a);
    bool is_purging = purges_go_on(a), goes_on = go_on(a);
    while (a->unconfirmed != NULL)
        confirms_write(a->unconfirmed);
    if (is_purging || goes_on)
        loop_again(a->service->loop);
}
