#include "engine/redrive/jobs/deferral.h"

#include "base/mem.h"
#include "engine/redrive/jobs/destinations.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/redrive/sources/outbound.h"

#include <stdlib.h>

#define DEFERRED_MAX 256 /* destinations; the job waits at the next one that is full */

static bool has_room(struct engine *e, const struct job *j, struct span name) {
    return destination_has_room(j, name) && (!j->image.is_outbound || lane_has_room(e, j, name));
}

/* A local letter goes by the queue where it failed, which is known without a read. */
static struct span destination_name(struct engine *e, const struct job *j, const struct slot *s) {
    if (!j->image.is_outbound)
        return slot_source(&e->st, s);
    const struct outbound_route route = outbound_route_of_job(e, s, &j->image);
    return route.is_outbound ? route.topic : (struct span){0};
}

void job_resume_deferred(struct engine *e, struct job *j) {
    struct job_sending *s = &j->sending;
    struct send_order *order = &j->order;
    if (order->next < order->count && send_order_peek(order) == s->admitted)
        return;
    for (struct deferred_letters *d = s->deferred; d && d < s->deferred + s->deferred_count; d++) {
        if (!has_room(e, j, d->topic))
            continue;
        /* It was taken from before `next`, so there is a place. */
        memcpy(&s->admitted, d->ids.p + d->next, sizeof s->admitted);
        order->ids[--order->next] = s->admitted;
        destination_select(j, d->topic);
        d->next += sizeof s->admitted;
        if (d->next == d->ids.n) {
            free(d->texts);
            buf_release(&d->ids);
            *d = s->deferred[--s->deferred_count];
        }
        return;
    }
}

enum admission job_admit(struct engine *e, struct job *j, const struct slot *slot) {
    struct job_sending *s = &j->sending;
    if ((!j->image.is_outbound && !destinations_are_tracked(&j->image)) || slot->id == s->admitted)
        return ADMIT_NOW;
    const struct span name = destination_name(e, j, slot);
    size_t i = 0;
    while (i < s->deferred_count && !span_equal(s->deferred[i].topic, name))
        i++;
    if (i == s->deferred_count && has_room(e, j, name)) {
        destination_select(j, name);
        s->admitted = slot->id;
        return ADMIT_NOW;
    }
    if (i == DEFERRED_MAX)
        return ADMIT_WAIT;
    if (i == s->deferred_count) {
        s->deferred = mem_grow(s->deferred, ++s->deferred_count * sizeof *s->deferred);
        s->deferred[i] = (struct deferred_letters){.topic = name, .ids.max = SIZE_MAX};
        s->deferred[i].texts = spans_keep(&s->deferred[i].topic, 1);
    }
    const uint64_t id = slot->id;
    buf_add(&s->deferred[i].ids, &id, sizeof id);
    return ADMIT_DEFERRED;
}
