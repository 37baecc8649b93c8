/* The reader, the senders and the observer of the world of sources, and the checks of what they are given to send. */
#include "sim/source_world.h"

#include "cold_cache.h"
#include "engine/cohorts.h"
#include "engine/return_time.h"
#include "engine/sources.h"
#include "engine/store/context.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define BATCH_MAX 8

static bool is_reading(const struct world *w) {
    struct source_view v;
    return engine_source(w->engine, SOURCE_NAME, &v) && !v.is_paused;
}

/* -- samples ----------------------------------------------------------------------------------- */

static bool is_attended(const struct source_world *s, const struct sample_letter *l) {
    return l->is_duplicate || s->messages[l->tag].attended_step >= l->step;
}

static struct sample_letter *find_in_sample(struct ledger_job *job, uint64_t id) {
    for (size_t i = 0; i < job->count; i++)
        if (job->letters[i].id == id)
            return &job->letters[i];
    return NULL;
}

/* The job has put this letter on its way: as part of its sample, or because the sample has passed. */
static void check_sample(struct world *w, uint32_t number, uint64_t id) {
    struct ledger_job *job = &w->sources->jobs[number];
    struct message_view m;
    if (job->sample == 0 || job->is_overridden || job->has_passed || find_in_sample(job, id) ||
        engine_letter(w->engine, id, &m) != OK)
        return;
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    (void)source_origin_unpack(m.provenance, &origin);
    const uint64_t topic = hash64(origin.topic, 0);
    if (job->count < job->sample) {
        job->letters[job->count++] =
            (struct sample_letter){.id = id,
                                   .topic = topic,
                                   .step = w->report->step,
                                   .tag = record_of_payload(w, m.payload).tag,
                                   .is_after_pass = job->was_full_at_pass};
        return;
    }
    bool may_split = false;
    for (size_t i = 0; i < job->count; i++)
        may_split |= !job->letters[i].is_after_pass && is_attended(w->sources, &job->letters[i]);
    may_split &= job_by_number(&w->engine->st, number)->image.is_adaptive;
    for (size_t i = 0; i < job->count; i++)
        if (!job->letters[i].is_after_pass && !is_attended(w->sources, &job->letters[i]) &&
            (!may_split || job->letters[i].topic == topic))
            world_fail(w, "P2: job %u goes on, but nobody took letter %" PRIu64 " of its sample",
                       number, job->letters[i].id);
    job->has_passed = true;
}

/* A letter that was refused or withdrawn leaves its sample, and another one takes its place. */
static void prune_samples(struct world *w, bool has_collected) {
    const struct engine_state *st = &w->engine->st;
    for (uint32_t k = 0; k < st->job_count; k++) {
        struct ledger_job *job = &w->sources->jobs[st->jobs[k]->number];
        for (size_t i = job_has_ended(st->jobs[k]) ? 0 : job->count; i-- > 0;) {
            struct sample_letter *sample = &job->letters[i];
            uint32_t slot = slot_find(st, sample->id);
            const struct letter *l = slot ? slot_letter(st, slot_at(st, slot)) : NULL;
            if (l && l->job == st->jobs[k]->number && l->job_part == JOB_PART_OPEN)
                sample->is_sent = slot_set(slot_at(st, slot)) != SET_UNSENT;
            else if (has_collected) /* it has returned, perhaps before its confirmation */
                sample->is_sent = true;
            else if (!sample->is_sent)
                *sample = job->letters[--job->count];
        }
    }
}

static void note_passes(struct world *w) {
    const struct engine_state *st = &w->engine->st;
    for (uint32_t k = 0; k < st->job_count; k++) {
        struct ledger_job *job = &w->sources->jobs[st->jobs[k]->number];
        if (job->passed_end == 0 && st->jobs[k]->image.sample_passed) {
            job->passed_end = log_end(w->log);
            job->was_full_at_pass = job->count == job->sample;
        }
    }
}

void runner_forget_lost_passes(struct world *w, uint64_t end) {
    for (uint32_t number = 1; number < LEDGER_JOBS; number++) {
        struct ledger_job *job = &w->sources->jobs[number];
        const struct job *j = job->passed_end > end ? job_by_number(&w->engine->st, number) : NULL;
        if (j && !j->image.sample_passed) {
            job->passed_end = 0;
            job->has_passed = job->was_full_at_pass = false;
        }
    }
}

void runner_follow_samples(struct world *w, bool has_collected) {
    note_passes(w);
    prune_samples(w, has_collected);
    const struct engine_state *st = &w->engine->st;
    const struct queue *q = queue_by_name(st, SOURCE_NAME);
    for (uint32_t i = set_first(st, q, SET_UNSENT); i;
         i = set_after(st, q, SET_UNSENT, 0, slot_arrival(st, slot_at(st, i)))) {
        const struct letter *l = slot_letter(st, slot_at(st, i));
        if (l->job_part == JOB_PART_OPEN)
            check_sample(w, l->job, slot_at(st, i)->id);
    }
}

/* -- collecting -------------------------------------------------------------------------------- */

static struct span id_text(uint32_t serial, char text[static 16]) {
    return span_of(text, serial ? (size_t)snprintf(text, 16, "%" PRIu32, serial) : 0);
}

/* The spans are in *ret_texts, which the caller frees. */
static struct source_item item_of(const struct broker_record *r, bool has_time, char **ret_texts) {
    static const char *const keys[KEYS] = {"", "k1", "k2", "k3"};
    static const char *const errors[] = {"no answer", "bad input", "out of stock"};
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    origin.topic = topic_name(r->topic);
    origin.read_from = topic_name(DEAD_TOPIC);
    origin.offset = r->offset;
    origin.timestamp = has_time && r->published_at > 0 ? r->published_at : -1;
    struct buf provenance = {.max = SIZE_MAX};
    source_origin_pack(&origin, &provenance);
    char identity[16], sent_id[16];
    struct span texts[] = {record_payload(r), buf_span(&provenance), id_text(r->serial, identity),
                           id_text(r->failed_serial, sent_id)};
    *ret_texts = spans_keep(texts, sizeof texts / sizeof *texts);
    buf_release(&provenance);
    return (struct source_item){.key = span_str(keys[record_key(r)]),
                                .payload = texts[0],
                                .provenance = texts[1],
                                .identity = texts[2],
                                .sent_id = texts[3],
                                .digest = hash64(texts[0], 0),
                                .error_class = span_str("Failure"),
                                .error = span_str(errors[r->serial % 3]),
                                .reason = REASON_REJECTED,
                                .died_at = r->died_at,
                                .attempts = 1,
                                .mark = r->mark};
}

void step_collect(struct world *w) {
    struct source_world *s = w->sources;
    struct broker_topic *t = &s->topics[DEAD_TOPIC];
    struct broker_record *records[BATCH_MAX];
    struct source_item items[BATCH_MAX];
    char *texts[BATCH_MAX];
    size_t count = 0;
    size_t max = is_reading(w) ? 1 + dice(w, BATCH_MAX) : 0;
    for (size_t i = 0; i < t->count && count < max; i++) {
        if (t->records[i].stored_end)
            continue;
        records[count] = &t->records[i];
        items[count] = item_of(&t->records[i], s->retry_ms > 0, &texts[count]);
        count++;
    }
    struct source_intake intake = {.items = items, .count = count};
    bool is_stored =
        count > 0 &&
        source_expect(w, "store", engine_source_store(w->engine, w->now, SOURCE_NAME, &intake));
    for (size_t i = 0; i < count; i++) {
        world_note(w, "collected message %u, mark %" PRIu64 "/%u", records[i]->tag,
                   records[i]->mark.id, records[i]->mark.redrive_count);
        records[i]->stored_end = is_stored ? log_end(w->log) : 0;
        s->messages[records[i]->tag].attended_step = w->report->step;
        free(texts[i]);
    }
    runner_follow_samples(w, true);
    if (w->control == CONTROL_ACK_BEFORE_SYNC)
        runner_acknowledge(w, UINT64_MAX);
}

void runner_acknowledge(struct world *w, uint64_t durable) {
    struct broker_topic *t = &w->sources->topics[DEAD_TOPIC];
    for (size_t i = t->count; i-- > 0;) {
        if (!t->records[i].stored_end || t->records[i].stored_end > durable)
            continue;
        t->records[i].stored_end = 0;
        if (w->sources->is_healed || dice(w, 10) > 0) /* else the acknowledgement is lost */
            record_remove(t, i);
    }
}

/* -- beginning a round ------------------------------------------------------------------------- */

struct filling {
    struct world *world;
    struct sender *sender;
};

static void add_delivery(void *ctx, const struct message_view *m) {
    const struct filling *f = ctx;
    struct source_origin origin;
    if (!source_origin_unpack(m->provenance, &origin) || m->id >= LEDGER_LETTERS ||
        f->sender->count == LETTERS_HELD_MAX)
        world_fail(f->world, "letter %" PRIu64 " cannot be delivered", m->id);
    struct delivery *d = &f->sender->deliveries[f->sender->count++];
    *d = (struct delivery){.record = record_of_payload(f->world, m->payload)};
    d->record.topic = topic_index(f->world, origin.topic);
    d->record.offset = origin.offset;
}

static void check_letter(struct world *w, uint32_t job, const struct round_letter *r,
                         const struct broker_record *record) {
    struct ledger_letter *l = &w->sources->letters[r->mark.id];
    if (l->tag && (l->tag != record->tag || l->offset != record->offset))
        world_fail(w, "P6: letter %" PRIu64 " has another message or origin", r->mark.id);
    l->tag = record->tag;
    l->offset = record->offset;
    if (l->confirmed_count == r->mark.redrive_count)
        world_fail(w, "P5: letter %" PRIu64 " is sent again after its confirmation", r->mark.id);
    if (job && l->job == job && l->arrived_count == r->mark.redrive_count && !r->may_be_repeat)
        world_fail(w, "P5: the repeat of letter %" PRIu64 " is not announced", r->mark.id);
    struct sample_letter *sample = find_in_sample(&w->sources->jobs[job], r->mark.id);
    if (sample)
        sample->is_duplicate |= r->is_duplicate;
}

static void begin_round(struct world *w, struct sender *sender) {
    const struct round_request request = {
        .clock_ms = w->now,
        .durable = w->control == CONTROL_SEND_BEFORE_SYNC ? UINT64_MAX : log_durable(w->log),
        .is_log = true,
        .has_spare_capacity = dice(w, 4) > 0,
        .add = add_delivery,
        .ctx = &(struct filling){w, sender}};
    struct send_round *round = &sender->round;
    sender->count = 0;
    if (w->is_cold)
        cold_start(w->log);
    enum round_start start;
    for (uint64_t misses = 0; (start = engine_round_begin(w->engine, w->now, SOURCE_NAME, &request,
                                                          round)) != ROUND_BEGUN &&
                              log_prefetch_misses(w->log) > misses;
         misses = log_prefetch_misses(w->log))
        cold_turn(w->log);
    log_prefetch_stop(w->log);
    if (start != ROUND_BEGUN)
        return;
    sender->state = SENDER_SENDING;
    sender->topic = topic_index(w, round->topic);
    world_note(w, "round of job %u to topic %d: %zu letters from %" PRIu64, round->job,
               sender->topic, round->count, round->letters[0].mark.id);
    const struct ledger_job *job = &w->sources->jobs[round->job];
    struct job_view v = {.state = JOB_RUNNING};
    if ((round->job && engine_job(w->engine, w->now, round->job, &v) != OK) ||
        (v.state != JOB_RUNNING && v.state != JOB_SAMPLING &&
         !(v.state == JOB_STOPPED && job->sample > 0 && !v.without_evidence)) ||
        (!is_reading(w) && !job->is_return))
        world_fail(w, "P7: job %u sends although it or its source does not run", round->job);
    if (job->outcomes_end[sender->topic] > log_durable(w->log))
        world_fail(w, "P5: a round begins before the outcomes of the last one are durable");
    for (size_t i = 0; i < round->count; i++) {
        struct delivery *d = &sender->deliveries[i];
        struct message_view m;
        if (engine_letter(w->engine, round->letters[i].mark.id, &m) != OK)
            world_fail(w, "letter %" PRIu64 " of a round is unknown", round->letters[i].mark.id);
        d->cause = m.group_key;
        d->has_error = m.parent_id == 0 || m.has_error;
        check_letter(w, round->job, &round->letters[i], &d->record);
    }
}

/* -- at the broker ----------------------------------------------------------------------------- */

static void arrive(struct world *w, struct sender *sender, size_t i) {
    struct source_world *s = w->sources;
    const struct send_round *round = &sender->round;
    struct round_letter *r = &round->letters[i];
    struct broker_record record = sender->deliveries[i].record;
    struct ledger_letter *l = &s->letters[r->mark.id];
    int64_t *highest = &s->jobs[round->job].offsets[sender->topic][record_key(&record)];
    bool is_ordered =
        round->job && sender->topic != DEAD_TOPIC && record_key(&record) && record.offset >= 0;
    if (is_ordered && record.offset < *highest && !s->jobs[round->job].had_turn[record.tag])
        world_fail(w, "P3: letter %" PRIu64 " of job %u arrives after a later one of its key",
                   r->mark.id, round->job);
    if (is_ordered && record.offset > *highest)
        *highest = record.offset;
    l->job = round->job;
    l->arrived_count = r->mark.redrive_count;
    s->messages[record.tag].sent_at = w->now;
    record.died_at = w->now;
    if (sender->topic != DEAD_TOPIC)
        record.mark = r->mark;
    record = record_append(w, sender->topic, record);
    l->serial = record.serial;
    r->text = id_text(record.serial, sender->deliveries[i].id);
}

static enum round_outcome choose_outcome(struct world *w, const struct broker_topic *t) {
    uint64_t chance = w->sources->is_healed ? 99 : dice(w, 100);
    return t->is_missing || chance < 2 ? ROUND_REFUSED
           : t->is_down || chance < 10 ? ROUND_FAILED
           : chance < 15               ? ROUND_UNTRIED
                                       : ROUND_SENT;
}

/* Like a connector, it attempts no letter behind one of its key that has to be sent again. */
static void deliver_round(struct world *w, struct sender *sender) {
    const struct broker_topic *t = &w->sources->topics[sender->topic];
    bool is_blocked[KEYS] = {0};
    for (size_t k = 0; k < sender->count; k++) {
        size_t i = w->control == CONTROL_KEY_OVERTAKES ? sender->count - 1 - k : k;
        struct round_letter *r = &sender->round.letters[i];
        const struct broker_record *record = &sender->deliveries[i].record;
        unsigned key = record_key(record);
        r->outcome = r->is_duplicate   ? ROUND_SENT
                     : is_blocked[key] ? ROUND_UNTRIED
                                       : choose_outcome(w, t);
        r->digest = hash64(record_payload(record), 0);
        r->observe_ms = OBSERVE_MS + MAX(sender->round.death_ms, 0);
        bool is_answer_lost = r->outcome == ROUND_FAILED && !t->is_down && dice(w, 2);
        world_note(w,
                   "letter %" PRIu64 "/%u (message %u, key %u, offset %" PRId64 "): outcome %d%s",
                   r->mark.id, r->mark.redrive_count, record->tag, key, record->offset, r->outcome,
                   r->is_duplicate  ? ", duplicate"
                   : is_answer_lost ? ", but arrived"
                                    : "");
        if ((r->outcome == ROUND_SENT && !r->is_duplicate) || is_answer_lost)
            arrive(w, sender, i);
        w->sources->jobs[sender->round.job].had_turn[record->tag] |=
            r->outcome == ROUND_SENT || r->outcome == ROUND_REFUSED || is_answer_lost;
        if (r->outcome == ROUND_FAILED || r->outcome == ROUND_REFUSED)
            r->text = span_str("the broker says no");
        is_blocked[key] |= key && (r->outcome == ROUND_FAILED || r->outcome == ROUND_UNTRIED);
    }
    sender->state = SENDER_ANSWERED;
}

/* -- duplicates -------------------------------------------------------------------------------- */

static bool is_confirmed(const struct source_world *s, struct redrive_mark mark) {
    return mark.id != 0 && s->letters[mark.id].confirmed_count == mark.redrive_count;
}

/* The latest send of the record, or NULL. One message can have several records, even at one offset. */
static const struct ledger_send *find_send(const struct source_world *s, struct hash128 record) {
    for (size_t age = 1; age <= MIN(s->send_count, LEDGER_SENDS); age++) {
        const struct ledger_send *send = &s->sends[(s->send_count - age) % LEDGER_SENDS];
        if (send->record.lo == record.lo && send->record.hi == record.hi)
            return send;
    }
    return NULL;
}

/* The identity of a record comes from the engine, so the ledger checks that both letters have the same payload and origin. */
static void pair_duplicate(struct world *w, uint32_t job, const struct round_letter *r,
                           const struct broker_record *record) {
    struct source_world *s = w->sources;
    const struct ledger_send *send = find_send(s, r->record);
    if (send == NULL && s->send_count > LEDGER_SENDS)
        return;
    if (send == NULL || send->tag != record->tag || send->edit != record->edit ||
        send->offset != record->offset)
        world_fail(w, "P11: letter %" PRIu64 " counts as a duplicate, but its record was not sent",
                   r->mark.id);
    if (send->job == job && is_confirmed(s, send->mark))
        s->duplicates[s->duplicate_count++ % DUPLICATES_MAX] =
            (struct ledger_duplicate){r->mark, send->mark};
}

static void note_confirmation(struct world *w, uint32_t job, const struct round_letter *r,
                              const struct broker_record *record) {
    struct source_world *s = w->sources;
    /* A recalled duplicate can be sent again with the same mark. */
    for (struct ledger_duplicate *d = s->duplicates; d < s->duplicates + DUPLICATES_MAX; d++)
        if (d->mark.id == r->mark.id)
            *d = (struct ledger_duplicate){0};
    s->letters[r->mark.id].is_duplicate = r->is_duplicate;
    if (r->is_duplicate)
        pair_duplicate(w, job, r, record);
    else if (r->record.lo != 0)
        s->sends[s->send_count++ % LEDGER_SENDS] = (struct ledger_send){.record = r->record,
                                                                        .mark = r->mark,
                                                                        .job = job,
                                                                        .tag = record->tag,
                                                                        .edit = record->edit,
                                                                        .offset = record->offset};
}

/* The duplicates that have closed although their sent letter has not, as bits. */
static uint32_t find_false_closings(struct world *w) {
    uint32_t found = 0;
    for (unsigned i = 0; i < DUPLICATES_MAX; i++) {
        const struct ledger_duplicate *d = &w->sources->duplicates[i];
        const struct engine_state *st = &w->engine->st;
        const uint32_t own = is_confirmed(w->sources, d->mark) ? slot_find(st, d->mark.id) : 0;
        const uint32_t sent = is_confirmed(w->sources, d->sent) ? slot_find(st, d->sent.id) : 0;
        if (own && sent && slot_at(st, own)->is_kept_copy && !slot_at(st, sent)->is_kept_copy)
            found |= UINT32_C(1) << i;
    }
    return found;
}

/* A recall of the sent letter has the same effect, so only new ones count. */
static void check_duplicates(struct world *w, uint32_t before) {
    if (find_false_closings(w) & ~before)
        world_fail(w, "P11: a duplicate has closed without the letter that was sent");
}

/* -- ending a round ---------------------------------------------------------------------------- */

static bool has_status(struct world *w, struct redrive_mark mark, const char *status) {
    struct message_view m;
    return engine_letter(w->engine, mark.id, &m) == OK && m.redrive_count == mark.redrive_count &&
           strcmp(message_status_name(&m), status) == 0;
}

static void check_refusal(struct world *w, struct redrive_mark mark, const struct delivery *d) {
    struct engine_state *st = &w->engine->st;
    if (w->control == CONTROL_REFUSAL_COSTS)
        slot_letter(st, slot_at(st, slot_find(st, mark.id)))->redrive_count++;
    struct message_view m;
    if (engine_letter(w->engine, mark.id, &m) != OK || m.state != STATE_DEAD ||
        (d->cause && (m.group_key != d->cause || m.redrive_count + 1 != mark.redrive_count)) ||
        (d->has_error && !span_equal_str(m.error_class, "Failure")))
        world_fail(w, "P4: letter %" PRIu64 " is not the dead letter that it was", mark.id);
}

static void end_round(struct world *w, struct sender *sender) {
    static struct round_letter letters[LETTERS_HELD_MAX];
    static bool was_unsent[LETTERS_HELD_MAX];
    const uint32_t job_number = sender->round.job;
    struct ledger_job *job = &w->sources->jobs[job_number];
    memcpy(letters, sender->round.letters, sender->count * sizeof *letters);
    for (size_t i = 0; i < sender->count; i++)
        was_unsent[i] = i >= sender->round.recorded && has_status(w, letters[i].mark, "sending");
    world_note(w, "the round of job %u to topic %d ends", sender->round.job, sender->topic);
    if (w->is_cold)
        cold_start(w->log);
    enum err err;
    while ((err = engine_round_end(w->engine, w->now, w->now, SOURCE_NAME, &sender->round)) ==
           ERR_UNCACHED)
        cold_turn(w->log);
    log_prefetch_stop(w->log);
    if (source_expect(w, "round end", err))
        sender->state = SENDER_IDLE;
    for (size_t i = 0; i < sender->count; i++) {
        const struct redrive_mark mark = letters[i].mark;
        if (!was_unsent[i] || has_status(w, mark, "sending"))
            continue;
        if (letters[i].outcome == ROUND_REFUSED)
            check_refusal(w, mark, &sender->deliveries[i]);
        if (!has_status(w, mark, "sent"))
            continue;
        if (letters[i].outcome != ROUND_SENT)
            world_fail(w, "P1: letter %" PRIu64 " counts as sent without a confirmation", mark.id);
        w->sources->letters[mark.id].confirmed_count = mark.redrive_count;
        w->sources->letters[mark.id].confirmed_end = log_end(w->log);
        note_confirmation(w, job_number, &letters[i], &sender->deliveries[i].record);
        if (sender->state == SENDER_IDLE)
            job->outcomes_end[sender->topic] = log_end(w->log);
    }
}

/* As in src/sources/runner/sources.c, a source that is added again gets a runner only when the old one has ended its rounds. */
static void finish_closing(struct world *w) {
    struct source_world *s = w->sources;
    for (const struct sender *sender = s->senders; sender < s->senders + SENDERS; sender++)
        if (sender->state != SENDER_IDLE)
            return;
    engine_lanes_forget(w->engine, SOURCE_NAME);
    s->is_closing = false;
}

void step_send(struct world *w) {
    struct sender *sender = &w->sources->senders[dice(w, SENDERS)];
    if (sender->state == SENDER_IDLE && w->sources->is_closing)
        finish_closing(w);
    else if (sender->state == SENDER_IDLE)
        begin_round(w, sender);
    else if (sender->state == SENDER_SENDING)
        deliver_round(w, sender);
    else if (w->control != CONTROL_ROUND_FORGOTTEN || sender != w->sources->senders)
        end_round(w, sender);
}

void runner_abandon(struct world *w) {
    struct source_world *s = w->sources;
    for (struct sender *sender = s->senders; sender < s->senders + SENDERS; sender++) {
        send_round_release(&sender->round);
        sender->state = SENDER_IDLE;
    }
    s->is_closing = false;
    for (size_t i = 0; i < s->topics[DEAD_TOPIC].count; i++)
        s->topics[DEAD_TOPIC].records[i].stored_end = 0;
}

/* -- observing --------------------------------------------------------------------------------- */

/* Like a connector, it reads positions if it has the records' ids, and otherwise needs an empty queue. */
static enum evidence read_broker(struct world *w, const struct ledger_job *job,
                                 const struct cohort_view *view) {
    const struct broker_topic *t = &w->sources->topics[topic_index(w, view->targets.first->topic)];
    if (w->control == CONTROL_EVIDENCE_INVENTED)
        return EVIDENCE_PROVEN;
    if (t->is_down)
        return EVIDENCE_BEHIND;
    unsigned long last = view->sent_ids.n > 0 ? 0 : UINT32_MAX;
    for (size_t at = 0; at < view->sent_ids.n;
         at += strlen((const char *)view->sent_ids.p + at) + 1)
        last = MAX(last, strtoul((const char *)view->sent_ids.p + at, NULL, 10));
    for (size_t i = 0; i < t->count; i++)
        if (t->records[i].serial <= last)
            return dice(w, 2) ? EVIDENCE_BEHIND : EVIDENCE_IDLE;
    if (t->cleared_step >= job->start_step)
        return EVIDENCE_UNAVAILABLE;
    return dice(w, 4) ? EVIDENCE_PROVEN : EVIDENCE_ACTIVE;
}

/* The records in the broker whose letters are open in a job that has passed its sample. A duplicate has one if an earlier attempt arrived
 * without a confirmation. */
struct unread {
    uint64_t letters, duplicates;
    uint64_t unverified; /* of all jobs */
};

static struct unread count_unread(struct world *w) {
    const struct source_world *s = w->sources;
    const struct engine_state *st = &w->engine->st;
    struct unread count = {0};
    for (const struct broker_topic *t = s->topics; t < s->topics + TOPICS; t++) {
        for (const struct broker_record *r = t->records; r < t->records + t->count; r++) {
            const struct ledger_letter *l = &s->letters[r->mark.id];
            const struct job *j = job_by_number(st, l->job);
            *(l->is_duplicate ? &count.duplicates : &count.letters) +=
                l->serial == r->serial && j && !job_has_ended(j) && s->jobs[l->job].has_passed &&
                !s->jobs[l->job].is_overridden && has_status(w, r->mark, "sent");
        }
    }
    for (uint32_t i = 0; i < st->job_count; i++)
        count.unverified += st->jobs[i]->image.counts.unverified;
    return count;
}

static bool has_closed_unread(struct world *w, struct unread before) {
    const struct unread after = count_unread(w);
    const uint64_t unverified = after.unverified - MIN(after.unverified, before.unverified);
    return after.letters < before.letters || after.duplicates + unverified < before.duplicates;
}

/* The letters that are in the consumer's retry, and are open in a job that has measured its time. Adds those that are unverified, so that
 * only a proof lowers the result. */
static uint64_t count_retried(struct world *w) {
    const struct source_world *s = w->sources;
    const struct engine_state *st = &w->engine->st;
    uint64_t count = 0;
    for (const struct broker_record *r = s->retries.records;
         r < s->retries.records + s->retries.count; r++) {
        const struct ledger_letter *l = &s->letters[r->mark.id];
        count +=
            l->serial == r->serial && !s->jobs[l->job].lacks_time && has_status(w, r->mark, "sent");
    }
    for (uint32_t i = 0; i < st->job_count; i++)
        count += st->jobs[i]->image.counts.unverified;
    return count;
}

static int64_t choose_wait_ms(struct world *w, struct ledger_job *job,
                              const struct cohort_view *view) {
    const int64_t death_ms = death_times_estimate_ms(&view->targets.death_times);
    job->lacks_time |= death_ms < 0;
    return death_ms < 0 || w->control == CONTROL_RETRY_IGNORED ? OBSERVE_MS
                                                               : return_wait_ms(death_ms);
}

void step_observe(struct world *w) {
    (void)engine_lanes_error(w->engine, SOURCE_NAME); /* the sender's turn always comes first */
    for (uint64_t id; (id = engine_cohort_next(w->engine, w->now, SOURCE_NAME));) {
        struct cohort_view view = engine_cohort_view(w->engine, id);
        struct ledger_job *job = &w->sources->jobs[id >> 32];
        struct cohort_report report = {.evidence = read_broker(w, job, &view),
                                       .reason = span_str("not taken"),
                                       .wait_ms = choose_wait_ms(w, job, &view)};
        /* Later letters of a default job are closed if their consumer stalls, which P9 would report. */
        report.has_advanced =
            view.follows_sample &&
            !job_by_number(&w->engine->st, (uint32_t)(id >> 32))->image.is_adaptive;
        if (report.evidence != EVIDENCE_PROVEN && !view.follows_sample && dice(w, 10) == 0)
            report.evidence = EVIDENCE_UNAVAILABLE;
        send_targets_release(&view.targets);
        world_note(w, "cohort %" PRIx64 ": evidence %d", id, report.evidence);
        engine_cohort_report(w->engine, w->now, id, &report);
    }
    const struct unread unread = count_unread(w);
    const uint64_t retried = count_retried(w);
    const uint32_t false_closings = find_false_closings(w);
    (void)engine_cohorts_close(w->engine, w->now, w->now, SOURCE_NAME);
    check_duplicates(w, false_closings);
    if (count_retried(w) < retried)
        world_fail(w, "P10: a letter counts as proven while it waits for a retry");
    if (has_closed_unread(w, unread))
        world_fail(w, "P9: a cohort has closed a letter that its consumer has not reached");
}

void step_pass_time(struct world *w) {
    w->now += (int64_t)dice(w, 1500 + (uint64_t)w->sources->retry_ms / 4);
    broker_finish_retries(w);
    bool is_current =
        is_reading(w) && (w->sources->topics[DEAD_TOPIC].count == 0 || dice(w, 8) == 0);
    engine_source_set_coverage(w->engine, SOURCE_NAME,
                               is_current ? COVERAGE_CURRENT : COVERAGE_BEHIND);
    const struct unread unread = count_unread(w);
    const uint32_t false_closings = find_false_closings(w);
    if (w->is_cold)
        cold_start(w->log);
    for (int turns = 0; cold_tick(w->engine, w->log, w->now); turns++)
        if (turns == 1000)
            world_fail(w, "P8: the engine is always due");
    log_prefetch_stop(w->log);
    check_duplicates(w, false_closings);
    if (is_reading(w) && has_closed_unread(w, unread))
        world_fail(w, "P9: a timer has closed a letter that its consumer has not reached");
}
