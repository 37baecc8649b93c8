/* Takes letters from the lanes for the sender, and records what became of them. */
#include "base/mem.h"
#include "engine/delivery/dead_letters/recall.h"
#include "engine/lanes.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/sources/identities.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/return_time.h"
#include "engine/sources.h"
#include "engine/state/pause_bypass.h"
#include "engine/store/context.h"
#include "engine/store/damage.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "log/log_prefetch.h"

#include <stdlib.h>
#include <sys/param.h>

#define ROUND_BYTES_MAX ((size_t)4 * 1024 * 1024) /* one letter may exceed it */
enum { BACKOFF_MIN_MS = 250, BACKOFF_MAX_MS = 10000, IDLE_MS = 50 };
enum { SLOW_ROUND_MS = 1000 }; /* after this time, the lane's other letters stop waiting for it */
enum { HUNG_ROUND_MS = 5000 }; /* and after this time, other lanes of its destination */
enum { FULL_POLLS_PER_AGE = 10, FULL_POLL_MAX_MS = 1000 };
enum { ROUND_GROWTH = 4, ROUND_LETTERS_MIN = 32 };

/* -- counting by hash -------------------------------------------------------------------------- */

#define BLOCKED SIZE_MAX

struct tally {
    struct tally_entry {
        uint64_t hash;
        size_t count;
    } * entries;
    size_t mask;
};

static struct tally tally_new(size_t hashes) {
    size_t size = 2;
    while (size < 2 * hashes)
        size *= 2;
    return (struct tally){mem_alloc((size + 1) * sizeof(struct tally_entry)), size - 1};
}

/* The count of the hash 0 is always 0. */
static size_t *tally_of(const struct tally *t, uint64_t hash) {
    struct tally_entry *entry = &t->entries[t->mask + 1];
    entry->count = 0;
    for (uint64_t at = hash; hash && entry->hash != hash; at++) {
        entry = &t->entries[at & t->mask];
        if (entry->hash == 0)
            entry->hash = hash;
    }
    return &entry->count;
}

/* -- beginning --------------------------------------------------------------------------------- */

struct selection {
    struct engine *engine;
    int64_t now;
    const struct round_request *request;
    const struct queue *queue;
    const struct source_entry *source;
    bool is_source_paused;
    struct source_lanes *all;
    struct send_round *round;
    bool awaits_commit;
    uint64_t misses; /* of prefetching, before the current lane */

    /* Of the current lane. */
    const struct job *job;
    uint64_t position_max; /* later letters wait for other lanes */
    struct tally taken;    /* by key and by record */
    size_t bytes;
};

static bool is_paused(const struct selection *sel, const struct send_lane *lane) {
    const struct job *j = job_by_number(&sel->engine->st, lane->job);
    const struct record_job *job = j ? &j->image : NULL;
    /* The lane of a finished job has only letters that returned unconfirmed, which its turn removes. A paced job that
     * has stopped sends the rest of its window, which no other job could take. */
    return (job && job->state != JOB_SAMPLING && job->state != JOB_RUNNING &&
            job->state != JOB_DONE && !(job->state == JOB_STOPPED && job_is_paced(job))) ||
           (sel->is_source_paused && !(job && job->is_return)) ||
           (sel->queue->paused_at && !(job && job_bypasses_pause(job)));
}

/* The position of the oldest letter in the destination's other healthy lanes, or UINT64_MAX. */
static uint64_t sibling_position(const struct selection *sel, const struct send_lane *lane) {
    uint64_t position = UINT64_MAX;
    for (const struct hash_link *link = hash_table_first(&sel->all->by_name, lane->by_name.hash);
         link; link = hash_table_next(link)) {
        const struct send_lane *other = (const struct send_lane *)link;
        bool is_hung =
            other->rounds > 1 ||
            (other->rounds > 0 && sel->request->clock_ms >= other->round_began_at + HUNG_ROUND_MS);
        if (other != lane && other->count > 0 && other->failed == 0 && other->backoff_ms == 0 &&
            !is_hung && span_equal(other->topic, lane->topic) && !is_paused(sel, other))
            position = MIN(position, TAILQ_FIRST(&other->letters)->position);
    }
    return position;
}

static bool is_ready(const struct selection *sel, const struct send_lane *lane) {
    const struct round_request *request = sel->request;
    if (is_paused(sel, lane) ||
        (lane->count > 0 && TAILQ_FIRST(&lane->letters)->position > sel->position_max))
        return false;
    if (request->clock_ms < lane->idle_until ||
        (lane->rounds > 0 && request->clock_ms < lane->round_began_at + SLOW_ROUND_MS))
        return false;
    return (lane->rounds == 0 && lane->backoff_ms == 0) ||
           (request->has_spare_capacity && request->clock_ms >= lane->retry_at);
}

static bool may_take(const struct selection *sel, const struct lane_letter *l) {
    return *tally_of(&sel->taken, l->key) < l->lane->key_max &&
           *tally_of(&sel->taken, l->record) == 0;
}

static void block(const struct selection *sel, const struct lane_letter *l) {
    *tally_of(&sel->taken, l->key) = BLOCKED;
    *tally_of(&sel->taken, l->record) = BLOCKED;
}

static bool awaits_prefetch(const struct selection *sel) {
    return log_prefetch_misses(sel->engine->log) != sel->misses;
}

static bool prefetch_letter(struct engine *e, const struct lane_letter *l) {
    const enum prefetch_parts parts = PREFETCH_RECORD | PREFETCH_LARGE_PAYLOAD;
    if (engine_prefetch(e, &l->id, 1, parts))
        return true;
    for (size_t n = 1; prefetch_reaches(e, n) && (l = TAILQ_NEXT(l, link)); n++)
        (void)engine_prefetch(e, &l->id, 1, parts);
    return false;
}

/* False if the letter is damaged. */
static bool take(struct selection *sel, struct lane_letter *l, const struct slot *s) {
    struct engine *e = sel->engine;
    if (!prefetch_letter(e, l))
        return true;
    struct record_message stored;
    struct message_view m = {0};
    read_message(e, s, &e->message, &stored);
    view_set_record(&m, &stored);
    if (m.is_damaged)
        return false;
    struct round_letter letter = {
        .mark = {l->id, l->redrive_count, m.created_at},
        .attempt = sel->job && sel->job->image.when_deployed ? (uint32_t)s->deliveries + 1 : 0,
        .may_be_repeat = l->may_be_repeat,
        .is_forced = l->is_forced,
        .record = record_identity(e, s, &m, l->lane->topic, sel->request->is_log)};
    letter.is_duplicate = record_was_sent(e, l->id, letter.record, sel->request->is_log);
    if (awaits_prefetch(sel))
        return true;
    l->key = m.key.n > 0 ? hash64(m.key, 0) | 1 : 0;
    l->record = sel->job ? letter.record.lo : 0; /* each replay is sent */
    if (!may_take(sel, l)) {
        /* A duplicate holds back nothing. */
        if (*tally_of(&sel->taken, l->record) == 0)
            block(sel, l);
        return true;
    }
    ++*tally_of(&sel->taken, l->key);
    *tally_of(&sel->taken, l->record) = BLOCKED;
    l->is_in_flight = true;
    sel->bytes += slot_content_bytes(s);
    sel->round->letters[sel->round->count++] = letter;
    sel->request->add(sel->request->ctx, &m);
    return true;
}

static void select_letters(struct selection *sel, struct send_lane *lane) {
    struct engine *e = sel->engine;
    bool is_allowed = (sel->job && sel->job->image.is_return) ||
                      (lane->topic.n > 0 && source_allows(sel->source, lane->topic));
    for (struct lane_letter *l = TAILQ_FIRST(&lane->letters), *next;
         l && l->position <= sel->position_max && sel->round->count < lane->round_max &&
         sel->bytes < ROUND_BYTES_MAX && !awaits_prefetch(sel);
         l = next) {
        next = TAILQ_NEXT(l, link);
        const struct slot *s = lane_letter_slot(e, l);
        if (l->is_in_flight || l->is_withdrawn || (s && l->retry_at > sel->request->clock_ms)) {
            block(sel, l);
        } else if (!s ||
                   (!is_allowed && last_death_prefetch(e, s) &&
                    outbound_withdraw(e, s, sel->now, true,
                                      span_str("the source no longer allows the topic")) == OK)) {
            lane_letter_remove(sel->all, l);
        } else if (!is_allowed || MAX(l->position, lane->position) > sel->request->durable) {
            sel->awaits_commit = true;
            break;
        } else if (may_take(sel, l) && !take(sel, l, s) &&
                   outbound_withdraw(e, s, sel->now, true, span_str(DAMAGE_REFUSAL)) == OK) {
            lane_letter_remove(sel->all, l);
        }
    }
}

static bool begin_lane(struct selection *sel, struct send_lane *lane) {
    struct send_round *round = sel->round;
    sel->job = job_by_number(&sel->engine->st, lane->job);
    sel->position_max = sibling_position(sel, lane);
    if (!is_ready(sel, lane))
        return false;
    sel->taken = tally_new(2 * lane->count);
    round->letters = mem_alloc((MIN(lane->count, lane->round_max) + 1) * sizeof *round->letters);
    sel->misses = log_prefetch_misses(sel->engine->log);
    select_letters(sel, lane);
    free(sel->taken.entries);
    if (round->count == 0) {
        if (!sel->awaits_commit && !awaits_prefetch(sel))
            lane->idle_until = sel->request->clock_ms + IDLE_MS;
        send_round_release(round);
        return false;
    }
    round->job = lane->job;
    round->is_return = sel->job && sel->job->image.is_return;
    const struct record_job *job = sel->job ? &sel->job->image : NULL;
    round->is_sample = job && job_is_sampling(job);
    round->awaits_proof = job && !job->without_evidence;
    round->death_ms = job && (job->sample == 0 || !job->sample_passed)
                          ? death_times_estimate_ms(&sel->job->sending.death_times)
                          : -1;
    round->observe_ms = job ? 1000 * (int64_t)job->observe_seconds : 0;
    round->topic = lane->topic;
    round->texts = spans_keep(&round->topic, 1);
    lane->rounds++;
    lane->round_began_at = round->began_at = sel->request->clock_ms;
    TAILQ_REMOVE(&sel->all->lanes, lane, link);
    TAILQ_INSERT_TAIL(&sel->all->lanes, lane, link);
    return true;
}

enum round_start engine_round_begin(struct engine *e, int64_t now, struct span name,
                                    const struct round_request *request, struct send_round *ret) {
    *ret = (struct send_round){0};
    struct selection sel = {.engine = e,
                            .now = now,
                            .request = request,
                            .queue = queue_in_use(&e->st, name),
                            .round = ret};
    struct source_view source;
    if (!sel.queue || !engine_source(e, name, &source) || !engine_outbound_has_room(e) ||
        !lanes_are_ready(e, sel.queue))
        return ROUND_NONE;
    sel.source = source_definition(e, name);
    sel.is_source_paused = source.is_paused;
    sel.all = lanes_of(e, sel.queue);
    if (sel.all->has_withdrawals && lanes_withdraw_marked(e, now, sel.all) != OK)
        return ROUND_NONE;
    for (struct send_lane *lane = TAILQ_FIRST(&sel.all->lanes), *next; lane; lane = next) {
        next = TAILQ_NEXT(lane, link);
        if (begin_lane(&sel, lane))
            return ROUND_BEGUN;
        lane_prune(sel.all, lane);
    }
    return sel.awaits_commit ? ROUND_AWAITS_COMMIT : ROUND_NONE;
}

/* -- ending ------------------------------------------------------------------------------------ */

static int64_t next_backoff(int64_t backoff_ms) {
    return MIN(MAX(2 * backoff_ms, BACKOFF_MIN_MS), BACKOFF_MAX_MS);
}

static struct lane_letter *in_flight(const struct source_lanes *all, const struct round_letter *r) {
    struct lane_letter *l = lane_letter_find(all, r->mark.id);
    return l && l->is_in_flight && l->redrive_count == r->mark.redrive_count ? l : NULL;
}

/* A destination without room has not failed, so it is read again soon, and less often while it stays full. */
static void schedule_next(struct send_lane *lane, const struct send_round *round, size_t attempted,
                          size_t failed, int64_t clock_ms) {
    free(lane->obstacle);
    lane->obstacle = NULL;
    if (round->obstacle.n > 0)
        text_replace(&lane->obstacle, round->obstacle);
    const bool is_full = lane->obstacle && attempted == 0;
    lane->full_at = !is_full ? 0 : lane->full_at != 0 ? lane->full_at : clock_ms;
    const int64_t pause_ms = IDLE_MS + (clock_ms - lane->full_at) / FULL_POLLS_PER_AGE;
    lane->idle_until = is_full ? clock_ms + MIN(pause_ms, FULL_POLL_MAX_MS) : 0;
    lane->backoff_ms = failed == attempted && !is_full ? next_backoff(lane->backoff_ms) : 0;
    lane->retry_at = clock_ms + lane->backoff_ms;
}

/* Sets the size and the time of the lane's next round. A connector attempts as many letters as fit one round trip, and the
 * others are read again. If it took them from the front, it was full, and the next round offers only a few more. If it
 * passed over some, it needs a wider choice. */
static void adapt(const struct source_lanes *all, struct send_lane *lane,
                  const struct send_round *round, int64_t clock_ms) {
    struct tally by_key = tally_new(round->count);
    size_t attempted = 0, failed = 0, key_max = 1;
    bool has_untried = false, has_gap = false;
    for (const struct round_letter *r = round->letters; r < round->letters + round->count; r++) {
        const struct lane_letter *l = in_flight(all, r);
        has_untried |= r->outcome == ROUND_UNTRIED;
        if (r->outcome == ROUND_UNTRIED || !l)
            continue;
        has_gap |= has_untried;
        attempted++;
        failed += r->outcome == ROUND_FAILED;
        size_t count = ++*tally_of(&by_key, l->key);
        key_max = MAX(key_max, count);
    }
    free(by_key.entries);
    bool is_whole = attempted == round->count;
    size_t wanted = has_untried && !has_gap ? attempted + attempted / 8 : ROUND_GROWTH * attempted;
    lane->round_max =
        MIN(MAX(wanted, is_whole ? lane->round_max : ROUND_LETTERS_MIN), ROUND_LETTERS_MAX);
    lane->key_max = MAX(2 * key_max, is_whole ? lane->key_max : 0);
    schedule_next(lane, round, attempted, failed, clock_ms);
}

static enum err record_outcome(struct engine *e, int64_t now, int64_t clock_ms,
                               struct source_lanes *all, const struct round_letter *r) {
    struct lane_letter *l = in_flight(all, r);
    const struct slot *s = l ? lane_letter_slot(e, l) : NULL;
    if (s && (r->outcome == ROUND_REFUSED || l->is_withdrawn) && !last_death_prefetch(e, s))
        return ERR_UNCACHED;
    if (s && (r->outcome == ROUND_UNTRIED || r->outcome == ROUND_FAILED)) {
        l->is_in_flight = false;
        all->has_withdrawals |= l->is_withdrawn;
        if (r->outcome == ROUND_UNTRIED && l->lane->obstacle) { /* the broker answers again */
            l->lane->failed -= l->backoff_ms > 0;
            l->backoff_ms = 0;
        }
        if (r->outcome == ROUND_UNTRIED)
            return OK;
        l->may_be_repeat |= !r->is_deferred;
        l->lane->failed += l->backoff_ms == 0;
        l->backoff_ms = next_backoff(l->backoff_ms);
        l->retry_at = clock_ms + l->backoff_ms;
        text_replace(&l->lane->error, r->text);
        return OK;
    }
    enum err err = !s                         ? OK
                   : r->outcome == ROUND_SENT ? outbound_confirm(e, s, now, clock_ms, r)
                                              : outbound_withdraw(e, s, now, true, r->text);
    if (err != OK || !l)
        return err;
    struct job *j = job_by_number(&e->st, l->lane->job);
    if (j && r->outcome == ROUND_SENT && r->may_be_repeat && !r->is_duplicate)
        j->sending.resent++;
    lane_letter_remove(all, l);
    return OK;
}

enum err engine_round_end(struct engine *e, int64_t now, int64_t clock_ms, struct span name,
                          struct send_round *round) {
    const struct queue *q = queue_by_name(&e->st, name);
    struct source_lanes *all = q ? lanes_of(e, q) : NULL;
    struct send_lane *lane = all ? lane_find(all, round->job, round->topic) : NULL;
    if (lane && lane->rounds > 0) { /* otherwise the source was removed meanwhile */
        if (!round->is_ending)
            adapt(all, lane, round, clock_ms);
        round->is_ending = true;
        for (; round->recorded < round->count; round->recorded++) {
            identities_prefetch(e, q, round, round->recorded);
            enum err err = record_outcome(e, now, clock_ms, all, &round->letters[round->recorded]);
            if (err != OK)
                return err;
        }
        lane->rounds--;
        lane->position = log_end(e->log);
        lane_prune(all, lane);
    }
    send_round_release(round);
    return OK;
}

void send_round_release(struct send_round *round) {
    free(round->letters);
    free(round->texts);
    *round = (struct send_round){0};
}
