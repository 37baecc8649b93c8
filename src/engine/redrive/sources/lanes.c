/* Which letters are in which lane. rounds.c takes them out. */
#include "engine/redrive/sources/lanes.h"

#include "base/mem.h"
#include "engine/delivery/dead_letters/recall.h"
#include "engine/lanes.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/sources/outbound.h"

#include <stdlib.h>

/* Bounds the letters of a lane that are neither dead nor sent. */
#define LANE_LETTERS_MAX 4096

struct send_lane *lane_find(const struct source_lanes *all, uint32_t job, struct span topic) {
    for (struct hash_link *link = hash_table_first(&all->by_name, hash64(topic, 0)); link;
         link = hash_table_next(link)) {
        struct send_lane *lane = (struct send_lane *)link;
        if (lane->job == job && span_equal(lane->topic, topic))
            return lane;
    }
    return NULL;
}

static struct send_lane *lane_need(struct source_lanes *all, uint32_t job, struct span topic) {
    struct send_lane *lane = lane_find(all, job, topic);
    if (lane)
        return lane;
    lane = mem_alloc(sizeof *lane);
    *lane = (struct send_lane){
        .job = job, .topic = topic, .round_max = ROUND_LETTERS_MAX, .key_max = ROUND_LETTERS_MAX};
    lane->texts = spans_keep(&lane->topic, 1);
    TAILQ_INIT(&lane->letters);
    TAILQ_INSERT_HEAD(&all->lanes, lane, link);
    hash_table_add(&all->by_name, &lane->by_name, hash64(topic, 0));
    return lane;
}

static void lane_free(struct send_lane *lane) {
    free(lane->texts);
    free(lane->error);
    free(lane->obstacle);
    free(lane);
}

void lane_prune(struct source_lanes *all, struct send_lane *lane) {
    if (lane->count > 0 || lane->rounds > 0)
        return;
    TAILQ_REMOVE(&all->lanes, lane, link);
    hash_table_remove(&all->by_name, &lane->by_name);
    lane_free(lane);
}

struct lane_letter *lane_letter_find(const struct source_lanes *all, uint64_t id) {
    return (struct lane_letter *)hash_table_first(&all->by_id, id);
}

const struct slot *lane_letter_slot(const struct engine *e, const struct lane_letter *l) {
    uint32_t i = slot_find(&e->st, l->id);
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    return s && slot_set(s) == SET_UNSENT &&
                   slot_letter(&e->st, s)->redrive_count == l->redrive_count
               ? s
               : NULL;
}

void lane_letter_remove(struct source_lanes *all, struct lane_letter *l) {
    TAILQ_REMOVE(&l->lane->letters, l, link);
    hash_table_remove(&all->by_id, &l->by_id);
    l->lane->count--;
    l->lane->failed -= l->backoff_ms > 0;
    free(l);
}

/* -- filling ----------------------------------------------------------------------------------- */

static struct lane_letter *add_letter(struct engine *e, struct source_lanes *all,
                                      const struct slot *s) {
    struct lane_letter *l = lane_letter_find(all, s->id);
    if (l) /* of an earlier redrive, whose second death came before its confirmation */
        lane_letter_remove(all, l);
    const struct job *j = outbound_job(e, s);
    l = mem_alloc(sizeof *l);
    *l = (struct lane_letter){.lane = lane_need(all, j ? j->number : 0, outbound_topic(e, s)),
                              .id = s->id,
                              .redrive_count = slot_letter(&e->st, s)->redrive_count,
                              .position = log_end(e->log),
                              .is_forced = j && j->image.force,
                              .is_withdrawn = j && job_has_ended(j)};
    all->has_withdrawals |= l->is_withdrawn;
    TAILQ_INSERT_TAIL(&l->lane->letters, l, link);
    hash_table_add(&all->by_id, &l->by_id, s->id);
    l->lane->count++;
    if (l->lane->full_at == 0)
        l->lane->idle_until = 0;
    return l;
}

static struct source_lanes **link_of(struct engine *e, const struct queue *q) {
    struct source_lanes **link = &e->lanes;
    while (*link && (*link)->queue != q->number)
        link = &(*link)->next;
    return link;
}

static struct source_lanes *lanes_need(struct engine *e, const struct queue *q) {
    if (q->lanes != NULL)
        return q->lanes;
    struct source_lanes *all = *link_of(e, q) = mem_alloc(sizeof *all);
    queue_at(&e->st, q->place)->lanes = all;
    all->queue = q->number;
    TAILQ_INIT(&all->lanes);
    return all;
}

static bool prefetch_unsent(struct engine *e, const struct queue *q) {
    struct source_lanes *all = lanes_need(e, q);
    for (uint32_t i; (i = set_after(&e->st, q, SET_UNSENT, 0, all->prefetched));) {
        const struct slot *s = slot_at(&e->st, i);
        if (!last_death_prefetch(e, s))
            return false;
        all->prefetched = slot_arrival(&e->st, s);
    }
    all->prefetched = 0;
    return true;
}

bool engine_prefetch_unsent(struct engine *e, struct span queue) {
    const struct queue *q = queue_by_name(&e->st, queue);
    return !q || q->unsent == 0 || prefetch_unsent(e, q);
}

bool lanes_are_ready(struct engine *e, const struct queue *q) {
    return !q || lanes_need(e, q)->is_loaded || prefetch_unsent(e, q);
}

struct source_lanes *lanes_of(struct engine *e, const struct queue *q) {
    struct source_lanes *all = lanes_need(e, q);
    if (all->is_loaded)
        return all;
    all->is_loaded = true;
    const struct buf in_use = e->provenance; /* the caller may hold a route */
    buf_init(&e->provenance, in_use.max);
    struct send_order order = {0};
    for (uint32_t i = set_first(&e->st, q, SET_UNSENT); i;) {
        const struct slot *s = slot_at(&e->st, i);
        uint64_t key;
        send_order_add(&order, s->id, outbound_rank(e, s, &key));
        i = set_after(&e->st, q, SET_UNSENT, 0, slot_arrival(&e->st, s));
    }
    for (; order.next < order.count; order.next++)
        add_letter(e, all, slot_at(&e->st, slot_find(&e->st, send_order_peek(&order))))
            ->may_be_repeat = true;
    send_order_release(&order);
    buf_release(&e->provenance);
    e->provenance = in_use;
    return all;
}

void lanes_add(struct engine *e, uint64_t id, bool is_forced) {
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    if (slot_set(s) == SET_UNSENT)
        add_letter(e, lanes_of(e, queue_at(&e->st, s->queue)), s)->is_forced |= is_forced;
}

bool lane_has_room(struct engine *e, const struct job *j, struct span topic) {
    const struct queue *q = queue_by_number(&e->st, j->image.queue);
    const struct send_lane *lane = q ? lane_find(lanes_of(e, q), j->number, topic) : NULL;
    /* The window does not count a failing lane, so the lane has the same limit. */
    if (lane && lane->backoff_ms > 0 && job_is_paced(&j->image) && lane->count >= j->window.size)
        return false;
    /* With a rate, at most one second's letters wait, so that an outage does not end in a burst. */
    return !lane || (lane->count < LANE_LETTERS_MAX &&
                     (!j->image.rate_milli || lane->count * 1000 < j->image.rate_milli));
}

static uint64_t count_letters(const struct engine *e, uint32_t job, bool only_failing) {
    uint64_t count = 0;
    for (const struct source_lanes *all = e->lanes; all; all = all->next)
        for (const struct send_lane *lane = TAILQ_FIRST(&all->lanes); lane;
             lane = TAILQ_NEXT(lane, link))
            count += lane->job == job && (!only_failing || lane->backoff_ms > 0) ? lane->count : 0;
    return count;
}

uint64_t lanes_count(const struct engine *e, uint32_t job) {
    return count_letters(e, job, false);
}

uint64_t lanes_count_failing(const struct engine *e, uint32_t job) {
    return count_letters(e, job, true);
}

const char *lanes_obstacle(const struct engine *e, uint32_t job) {
    for (const struct source_lanes *all = e->lanes; all; all = all->next)
        for (const struct send_lane *lane = TAILQ_FIRST(&all->lanes); lane;
             lane = TAILQ_NEXT(lane, link))
            if (lane->job == job && lane->count > 0 && lane->obstacle)
                return lane->obstacle;
    return NULL;
}

/* Removes failed letters that have died again meanwhile: no round does that while their job is stopped. */
static bool is_failing(const struct engine *e, struct source_lanes *all, struct send_lane *lane) {
    for (struct lane_letter *l = TAILQ_FIRST(&lane->letters), *next; l && lane->failed > 0;
         l = next) {
        next = TAILQ_NEXT(l, link);
        if (l->backoff_ms == 0)
            continue;
        if (l->is_in_flight || lane_letter_slot(e, l))
            return true;
        lane_letter_remove(all, l);
    }
    return false;
}

const char *engine_lanes_error(struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    struct source_lanes *all = q && lanes_are_ready(e, q) ? lanes_of(e, q) : NULL;
    for (struct send_lane *lane = all ? TAILQ_FIRST(&all->lanes) : NULL, *next; lane; lane = next) {
        next = TAILQ_NEXT(lane, link);
        if (is_failing(e, all, lane))
            return lane->error;
        lane_prune(all, lane);
    }
    return NULL;
}

/* -- emptying ---------------------------------------------------------------------------------- */

enum err lanes_withdraw_marked(struct engine *e, int64_t now, struct source_lanes *all) {
    for (struct send_lane *lane = TAILQ_FIRST(&all->lanes), *next_lane; lane; lane = next_lane) {
        next_lane = TAILQ_NEXT(lane, link);
        for (struct lane_letter *l = TAILQ_FIRST(&lane->letters), *next; l; l = next) {
            next = TAILQ_NEXT(l, link);
            if (!l->is_withdrawn || l->is_in_flight)
                continue;
            const struct slot *s = lane_letter_slot(e, l);
            const char *text = l->may_be_repeat
                                   ? "withdrawn; an earlier attempt may have reached the broker"
                                   : "withdrawn before it was sent";
            enum err err = s ? outbound_withdraw(e, s, now, false, span_str(text)) : OK;
            if (err != OK)
                return err;
            lane_letter_remove(all, l);
        }
        lane_prune(all, lane);
    }
    all->has_withdrawals = false;
    return OK;
}

enum err lanes_withdraw(struct engine *e, int64_t now, const struct queue *q, uint32_t job) {
    struct source_lanes *all = lanes_of(e, q);
    for (struct send_lane *lane = TAILQ_FIRST(&all->lanes); lane; lane = TAILQ_NEXT(lane, link))
        for (struct lane_letter *l = TAILQ_FIRST(&lane->letters); l && (!job || lane->job == job);
             l = TAILQ_NEXT(l, link))
            all->has_withdrawals = l->is_withdrawn = true;
    return lanes_withdraw_marked(e, now, all);
}

static void forget(struct source_lanes **link) {
    struct source_lanes *all = *link;
    for (struct send_lane *lane = TAILQ_FIRST(&all->lanes), *next_lane; lane; lane = next_lane) {
        next_lane = TAILQ_NEXT(lane, link);
        for (struct lane_letter *l = TAILQ_FIRST(&lane->letters), *next; l; l = next) {
            next = TAILQ_NEXT(l, link);
            free(l);
        }
        lane_free(lane);
    }
    hash_table_release(&all->by_name);
    hash_table_release(&all->by_id);
    *link = all->next;
    free(all);
}

bool engine_lanes_have_letters(const struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    return q != NULL && q->unsent > 0;
}

void engine_lanes_forget(struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    struct source_lanes **link = q ? link_of(e, q) : NULL;
    if (q)
        queue_at(&e->st, q->place)->lanes = NULL;
    if (link && *link)
        forget(link);
}

void lanes_free(struct engine *e) {
    while (e->lanes)
        forget(&e->lanes);
}
