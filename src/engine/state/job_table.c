/* The table of jobs, in order of their numbers, and what events count in them. While the log is read
 * an event may speak of a job whose image is still to come: it is there without one until then. */
#include "engine/state/job_table.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "model/filter/filter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The place of the first job with at least this number. */
static uint32_t place_of(const struct engine_state *st, uint32_t number) {
    uint32_t low = 0, high = st->job_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (st->jobs[middle]->number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct job *job_by_number(const struct engine_state *st, uint32_t number) {
    uint32_t i = place_of(st, number);
    return i < st->job_count && st->jobs[i]->number == number ? st->jobs[i] : NULL;
}

struct job *job_of_record(struct engine_state *st, uint32_t number) {
    uint32_t i = place_of(st, number);
    if (i < st->job_count && st->jobs[i]->number == number)
        return st->jobs[i];
    if (st->job_count == st->job_cap) {
        st->job_cap = st->job_cap ? st->job_cap * 2 : 16;
        st->jobs = mem_grow(st->jobs, st->job_cap * sizeof(struct job *));
    }
    memmove(st->jobs + i + 1, st->jobs + i, (st->job_count - i) * sizeof(struct job *));
    struct job *j = mem_alloc(sizeof *j);
    j->number = number;
    buf_init(&j->related, SIZE_MAX);
    st->jobs[i] = j;
    st->job_count++;
    if (number >= st->next_job)
        st->next_job = number + 1;
    return j;
}

bool job_has_ended(const struct job *j) {
    return j->image.state == JOB_CANCELLED || j->image.state == JOB_DONE;
}

static bool is_active(const struct job *j) {
    return j->image.kind != 0 && !job_has_ended(j);
}

void job_wake(struct engine_state *st, struct job *j) {
    if (is_active(j))
        timers_set(&st->timers, TIMER_OF_JOB | j->number, INT64_MIN);
}

void job_add_suspect(struct engine_state *st, struct job *j, const char *reason) {
    j->sending.suspects++;
    text_replace(&j->sending.suspected_failure, span_str(reason));
    job_wake(st, j);
}

void jobs_wake_for_room(struct engine_state *st, const struct queue *q) {
    for (uint32_t i = 0; st->jobs_active > 0 && i < st->job_count; i++)
        if (st->jobs[i]->full && (!q || st->jobs[i]->full == q->number))
            job_wake(st, st->jobs[i]);
}

void job_unload(struct job *j) {
    send_order_release(&j->order);
    job_sending_drop_deferred(&j->sending);
    buf_release(&j->related);
    free(j->sample_ids);
    j->sample_ids = NULL;
    j->sample_count = 0;
    j->is_loaded = false;
    j->loaded_to = (struct letter_place){0};
}

static void keep_texts(struct job *j, const struct record_job *r) {
    struct span spans[JOB_SPANS];
    char *texts = spans_keep(spans, record_job_spans(r, spans));
    j->image = *r;
    struct span *const places[] = {
        &j->image.queue_name, &j->image.to_name,     &j->image.filter,
        &j->image.name,       &j->image.actor,       &j->image.reason,
        &j->image.patch,      &j->image.stop_reason, &j->image.idempotency_key};
    size_t texts_count = sizeof places / sizeof places[0];
    for (size_t i = 0; i < texts_count; i++)
        *places[i] = spans[i];
    for (unsigned i = 0; i < r->version_count; i++)
        j->image.versions[i].name = spans[texts_count + i];
    free(j->texts); /* r may point into the old ones */
    j->texts = texts;
}

void apply_job(struct engine_state *st, const struct record_job *r, uint64_t position,
               size_t bytes) {
    struct job *j = job_of_record(st, r->job);
    bool was_active = is_active(j);
    keep_texts(j, r);
    st->live_bytes += bytes - j->image_bytes;
    j->position = position;
    j->image_bytes = bytes;
    if (is_active(j) && !was_active)
        st->jobs_active++;
    if (!is_active(j) && was_active) {
        st->jobs_active--;
        timers_clear(&st->timers, TIMER_OF_JOB | j->number);
        job_unload(j);
        job_sending_drop_cohorts(&j->sending);
    }
    job_wake(st, j);
}

uint64_t letter_rank(const struct engine_state *st, const struct slot *s, uint64_t *ret_key) {
    const struct key_hold *hold = key_hold_of(st, s);
    const struct line_place *place = slot_line_place(st, s);
    *ret_key = hold ? hold->key : place ? place->key : 0;
    return hold ? hold->rank : place ? place->rank : 0;
}

void apply_job_letters(struct engine_state *st, const struct record_job_letters *r) {
    struct job *j = job_of_record(st, r->job);
    for (uint32_t k = 0; k < r->count; k++) {
        uint32_t i = slot_find(st, r->ids[k]);
        if (!i) {
            st->orphans++;
            continue;
        }
        struct letter *l = slot_need_letter(st, i);
        l->job = r->job;
        letter_set_job_part(st, l, JOB_PART_REMAINING);
        uint64_t key;
        if (j->is_loaded)
            send_order_add(&j->order, r->ids[k],
                           j->image.kind == JOB_REDRIVE ? letter_rank(st, slot_at(st, i), &key)
                                                        : 0);
    }
}

static void job_remove(struct engine_state *st, uint32_t i) {
    struct job *j = st->jobs[i];
    if (is_active(j))
        st->jobs_active--;
    timers_clear(&st->timers, TIMER_OF_JOB | j->number);
    st->live_bytes -= j->image_bytes;
    job_unload(j);
    job_sending_release(&j->sending);
    filter_free(j->filter);
    free(j->texts);
    free(j);
    st->job_count--;
    memmove(st->jobs + i, st->jobs + i + 1, (st->job_count - i) * sizeof(struct job *));
}

void apply_job_gone(struct engine_state *st, uint32_t number) {
    uint32_t i = place_of(st, number);
    if (i < st->job_count && st->jobs[i]->number == number)
        job_remove(st, i);
}

void jobs_release(struct engine_state *st) {
    for (uint32_t i = 0; i < st->job_count; i++) {
        job_unload(st->jobs[i]);
        job_sending_release(&st->jobs[i]->sending);
        filter_free(st->jobs[i]->filter);
        free(st->jobs[i]->texts);
        free(st->jobs[i]);
    }
    free(st->jobs);
}

/* -- counting: functions of the record alone -------------------------------------------------- */

static void leave_part(struct job_counts *c, enum job_part part) {
    if (part == JOB_PART_REMAINING)
        c->remaining--;
    else
        c->open--;
}

/* It was to be sent, and before its turn came a worker had it, or went on with it (which is no event), or its time
 * was over. */
static bool was_taken(const struct record_state *r) {
    enum event e = r->event.event;
    return r->job_was == JOB_PART_REMAINING && r->image.letter.job_part == JOB_PART_NONE &&
           (e == EVENT_NONE || e == EVENT_CLAIMED || e == EVENT_SUCCEEDED || e == EVENT_EXPIRED ||
            e == EVENT_DEAD_LETTERED);
}

enum job_outcome job_outcome_of(const struct record_state *r) {
    static const enum job_outcome implied[EVENT_COUNT] = {
        [EVENT_REDRIVEN] = JOB_OUTCOME_SENT,
        [EVENT_PATCHED] = JOB_OUTCOME_COPY_SENT,
        [EVENT_SUCCEEDED] = JOB_OUTCOME_SUCCEEDED,
        [EVENT_DEAD_LETTERED] = JOB_OUTCOME_SUCCEEDED, /* the end of a delay, up to release 0.4 */
        [EVENT_FAILED] = JOB_OUTCOME_DIED_AGAIN,
        [EVENT_LEASE_EXPIRED] = JOB_OUTCOME_DIED_AGAIN,
        [EVENT_EXPIRED] = JOB_OUTCOME_DIED_AGAIN,
        [EVENT_DISCARDED] = JOB_OUTCOME_DISCARDED,
        [EVENT_REPLAYED] = JOB_OUTCOME_REPLAYED,
        [EVENT_EDITED] = JOB_OUTCOME_EDITED,
        [EVENT_WITHDRAWN] = JOB_OUTCOME_WITHDRAWN,
    };
    if (r->job_outcome != JOB_OUTCOME_NONE)
        return r->job_outcome;
    if (!r->image.has_letter || r->job_was == JOB_PART_NONE)
        return JOB_OUTCOME_NONE;
    if (was_taken(r))
        return JOB_OUTCOME_TAKEN;
    const enum job_outcome outcome = implied[r->event.event];
    const bool is_retried = outcome == JOB_OUTCOME_DIED_AGAIN && r->image.state != STATE_DEAD;
    return is_retried ? JOB_OUTCOME_NONE : outcome;
}

void job_count_event(struct engine_state *st, const struct record_state *r) {
    if (!r->image.has_letter || (r->job_was == JOB_PART_NONE && r->job_outcome == JOB_OUTCOME_NONE))
        return;
    struct job *j = job_of_record(st, r->image.letter.job);
    struct job_counts *c = &j->image.counts;
    switch (job_outcome_of(r)) {
    case JOB_OUTCOME_NONE:
    case JOB_OUTCOME_PASSED_ON:
        return;
    case JOB_OUTCOME_RESELECTED:
        c->died_again--;
        c->remaining++;
        j->image.sent--;
        return;
    case JOB_OUTCOME_RETURNED_LATE:
        c->succeeded--;
        c->unverified -= c->unverified > c->succeeded; /* a kept copy does not record its proof */
        c->died_again++;
        job_wake(st, j);
        return;
    case JOB_OUTCOME_SENT:
    case JOB_OUTCOME_COPY_SENT:
        c->open++;
        j->image.sent++;
        break;
    case JOB_OUTCOME_SUCCEEDED:
        c->succeeded++;
        break;
    case JOB_OUTCOME_UNVERIFIED:
        c->succeeded++;
        c->unverified++;
        break;
    case JOB_OUTCOME_DIED_AGAIN:
        c->died_again++;
        break;
    case JOB_OUTCOME_DISCARDED:
        c->discarded++;
        break;
    case JOB_OUTCOME_TAKEN:
        c->skipped[SKIP_TAKEN]++;
        break;
    case JOB_OUTCOME_REPLAYED:
        c->skipped[SKIP_REPLAYED]++;
        break;
    case JOB_OUTCOME_EDITED:
        c->skipped[SKIP_EDITED]++;
        break;
    case JOB_OUTCOME_WITHDRAWN:
        c->skipped[r->event.error_class.n > 0 ? SKIP_REFUSED : SKIP_WITHDRAWN]++;
        j->image.sent--;
        break;
    }
    leave_part(c, r->job_was);
    fan_out_close(st, &r->image.letter);
    job_wake(st, j);
}

void job_count_gone(struct engine_state *st, const struct record_gone *r) {
    if (r->job_part == JOB_PART_NONE)
        return;
    struct job *j = job_of_record(st, r->job);
    for (uint32_t i = 0; i < r->count; i++)
        leave_part(&j->image.counts, r->job_part);
    j->image.counts.discarded += r->count;
    job_wake(st, j);
}

void apply_job_skip(struct engine_state *st, const struct record_job_skip *r) {
    struct job *j = job_of_record(st, r->job);
    j->image.counts.skipped[r->why]++;
    j->image.counts.remaining--;
    uint32_t i = slot_find(st, r->id);
    if (i)
        letter_set_job_part(st, slot_need_letter(st, i), JOB_PART_NONE);
    else
        st->orphans++;
    job_wake(st, j);
}
