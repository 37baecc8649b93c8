#include "engine/redrive/jobs/destinations.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/redrive/jobs/decision.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/sources/duplicate_links.h"
#include "engine/store/append.h"
#include "engine/store/source_records.h"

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

static bool is_held(const struct job_destination *d) {
    return !d->has_progress && (d->is_stalled || d->is_restored);
}

bool destination_has_room(const struct job *j, struct span name) {
    const struct job_destination *d = find(&j->sending, hash64(name, 0));
    return !d || (!is_held(d) && id_count(d) < UINT64_C(2) * j->image.sample);
}

void destination_select(struct job *j, struct span name) {
    j->sending.next_destination = hash64(name, 0);
}

/* NULL if the destination is not tracked. */
static struct job_destination *find_or_add(struct job *j, uint64_t hash, int64_t now) {
    struct job_sending *s = &j->sending;
    struct job_destination *d = find(s, hash);
    if (!d && destinations_are_tracked(&j->image) && s->destination_count < TRACKED_MAX) {
        s->destinations = mem_grow(s->destinations, (s->destination_count + 1) * sizeof *d);
        d = &s->destinations[s->destination_count++];
        *d = (struct job_destination){.hash = hash, .ids.max = SIZE_MAX, .first_sent_at = now};
    }
    return d;
}

void destination_note_send(struct job *j, uint64_t id, int64_t now) {
    struct job_destination *d = find_or_add(j, j->sending.next_destination, now);
    if (d && !d->has_progress)
        buf_add(&d->ids, &id, sizeof id);
}

/* For a letter that the job has sent. It matches the name that deferral.c gave before the send. */
static struct span name_after_send(struct engine *e, const struct job *j, const struct slot *s) {
    if (!j->image.is_outbound)
        return queue_name(queue_at(&e->st, s->queue));
    if (!slot_extra(&e->st, s)->is_outbound)
        return (struct span){0};
    return j->image.to_name.n > 0 ? j->image.to_name : letter_destination_of(e, s).topic;
}

static void restore_letter(struct engine *e, struct job *j, const struct slot *s, int64_t now) {
    const struct letter *l = slot_letter(&e->st, s);
    if (!l || l->job != j->number)
        return;
    if (l->job_part != JOB_PART_OPEN && (s->state != STATE_SUCCEEDED || was_replayed(e, s)))
        return;
    struct job_destination *d = find_or_add(j, hash64(name_after_send(e, j, s), 0), now);
    if (d == NULL)
        return;
    const uint64_t id = s->id;
    d->is_restored = true;
    d->has_progress |= l->job_part != JOB_PART_OPEN;
    if (!d->has_progress)
        buf_add(&d->ids, &id, sizeof id);
}

/* A sample is not restored: if the successes of a slow destination were no longer stored, its stall would let the sample pass. */
bool destinations_restore(struct engine *e, struct job *j, int64_t now,
                          struct time_budget *budget) {
    struct job_sending *s = &j->sending;
    s->are_destinations_restored |= !destinations_are_tracked(&j->image) ||
                                    job_is_sampling(&j->image) || j->image.counts.open == 0;
    while (!s->are_destinations_restored && s->restored_slots < e->st.slot_count) {
        if (!budget_take(budget, COST_VISIT))
            return false;
        restore_letter(e, j, slot_at(&e->st, ++s->restored_slots), now);
    }
    s->are_destinations_restored = true;
    return true;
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

void destination_note_unverified(struct job *j, struct span name) {
    struct job_sending *s = &j->sending;
    const struct job_destination *d = find(s, hash64(name, 0));
    if (d == NULL || !is_held(d) || !j->image.sample_passed)
        return;
    const struct failure_share at_worst = {MIN(id_count(d), j->image.sample), j->image.sample};
    s->has_unproven_stall |=
        s->sample_obstacle != NULL || failure_share_exceeds(at_worst, j->image.stop_if_ppm);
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
