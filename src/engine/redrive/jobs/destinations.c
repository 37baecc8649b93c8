#include "engine/redrive/jobs/destinations.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/store/append.h"

#include <sys/param.h>

enum { STALLED_AFTER_MS = 60000, TRACKED_MAX = 256 };

bool destinations_are_tracked(const struct record_job *r) {
    return job_is_adaptive(r) && job_is_paced(r) && (r->is_outbound || r->home);
}

static struct job_destination *find(const struct job_sending *s, uint64_t hash) {
    for (size_t i = 0; i < s->destination_count; i++)
        if (s->destinations[i].hash == hash)
            return &s->destinations[i];
    return NULL;
}

static size_t id_count(const struct job_destination *d) {
    return d->ids.n / sizeof(uint64_t);
}

bool destination_has_room(const struct job *j, struct span name) {
    const struct job_destination *d = find(&j->sending, hash64(name, 0));
    return !d || (!d->is_stalled && id_count(d) < UINT64_C(2) * j->image.sample);
}

void destination_select(struct job *j, struct span name) {
    j->sending.next_destination = hash64(name, 0);
}

void destination_note_send(struct job *j, uint64_t id, int64_t now) {
    struct job_sending *s = &j->sending;
    struct job_destination *d = find(s, s->next_destination);
    if (!d && destinations_are_tracked(&j->image) && s->destination_count < TRACKED_MAX) {
        s->destinations = mem_grow(s->destinations, (s->destination_count + 1) * sizeof *d);
        d = &s->destinations[s->destination_count++];
        *d = (struct job_destination){
            .hash = s->next_destination, .ids.max = SIZE_MAX, .first_sent_at = now};
    }
    if (d && !d->has_progress)
        buf_add(&d->ids, &id, sizeof id);
}

static bool remove_id(struct job_destination *d, uint64_t id) {
    uint64_t *ids = (void *)d->ids.p;
    for (size_t i = 0; i < id_count(d); i++) {
        if (ids[i] == id) {
            ids[i] = ids[id_count(d) - 1];
            d->ids.n -= sizeof id;
            return true;
        }
    }
    return false;
}

void destination_note_withdrawal(struct job *j, uint64_t id) {
    struct job_sending *s = &j->sending;
    for (size_t i = 0; i < s->destination_count; i++) {
        struct job_destination *d = &s->destinations[i];
        if (d->has_progress || !remove_id(d, id))
            continue;
        /* Without an open letter, no outcome could end a stall. */
        if (id_count(d) == 0) {
            buf_release(&d->ids);
            *d = s->destinations[--s->destination_count];
        }
        return;
    }
}

void destination_note_progress(struct job *j, struct span name) {
    struct job_destination *d = find(&j->sending, hash64(name, 0));
    if (d)
        d->has_progress = true;
}

/* A parked or delayed letter does not wait for a consumer. */
static bool all_await_consumer(const struct engine_state *st, const struct job *j,
                               const struct job_destination *d) {
    const uint64_t *ids = (const void *)d->ids.p;
    for (size_t i = 0; i < id_count(d); i++) {
        const uint32_t slot = slot_find(st, ids[i]);
        const struct letter *l = slot ? slot_letter(st, slot_at(st, slot)) : NULL;
        if (!l || l->job != j->number || l->job_part != JOB_PART_OPEN ||
            slot_set(slot_at(st, slot)) == SET_PARKED ||
            slot_awaits_long_delay(st, slot_at(st, slot)))
            return false;
    }
    return true;
}

int64_t destinations_review(struct engine *e, struct job *j, int64_t now) {
    struct job_sending *s = &j->sending;
    if (s->first_success_at == 0 && j->image.counts.succeeded + s->consumed > 0)
        s->first_success_at = now;
    int64_t next_at = TIME_NEVER;
    bool has_stall_ended = false;
    s->stalled = 0;
    for (size_t i = 0; i < s->destination_count; i++) {
        struct job_destination *d = &s->destinations[i];
        d->has_progress |= !all_await_consumer(&e->st, j, d);
        if (d->has_progress) {
            has_stall_ended |= d->is_stalled;
            d->is_stalled = false;
            buf_release(&d->ids);
        } else if (s->first_success_at != 0) {
            const int64_t at = MAX(d->first_sent_at, s->first_success_at) + STALLED_AFTER_MS;
            d->is_stalled = now >= at;
            if (d->is_stalled)
                s->stalled += id_count(d);
            else
                next_at = MIN(next_at, at);
        }
    }
    if (has_stall_ended && j->image.state == JOB_RUNNING) {
        struct record_job r = job_image(j);
        pacing_restart(j, &r);
        emit_record(e, &(struct any_record){RECORD_JOB, .job = r});
    }
    return next_at;
}
