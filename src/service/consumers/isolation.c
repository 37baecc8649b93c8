#include "service/consumers/isolation.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/probe_wait.h"
#include "net/loop.h"
#include "service/consumers/processes.h"
#include "service/consumers/unread.h"
#include "service/service.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    APART_MS = 30 * 1000,       /* I1 */
    WAIT_MS = 10 * 1000,        /* I4 */
    WAIT_PERIOD_MS = 60 * 1000, /* I4 */
    SURVIVORS = 8,              /* I5 */
    BATCH_APART_MS = 60 * 1000, /* I10 */
    DOUBLINGS_MAX = 5,          /* I6 */
    LAST_APART_MS = 60 * 1000,  /* I9 */
    SUSPICION_KEPT_MS = 60 * 60 * 1000,
};

/* The state of a queue that has had suspects lately. */
struct suspicion {
    struct hash_link link; /* first; the hash of the queue's name */
    TAILQ_ENTRY(suspicion) in_order;
    int64_t used_at;
    int64_t batch_at;    /* `survivors` clears the suspects that were isolated until then */
    int64_t lost_at;     /* the latest loss of a suspect */
    int64_t apart_since; /* the first delivery of a suspect after the latest loss, or 0 */
    uint32_t survivors;  /* in a row */
    unsigned doublings;
    uint64_t latest_id;  /* of the suspect that was delivered last */
    uint64_t waiter;     /* the hash of the process that waits, unless its window has ended; or 0 */
    bool fails_silently; /* I7 has cleared the batch, and nothing was lost since */
    bool is_draining;    /* the waiter does not have its suspect yet */
    bool spares_other_queues; /* I11, of that wait */
};

/* A suspect in flight. */
struct suspect {
    struct hash_link link; /* first; the hash is the message's id */
    uint64_t queue;
    int64_t delivered_at;
    unsigned doublings;                  /* of its queue, at its delivery */
    uint32_t shared_before, lost_before; /* the counters of its scope, before its delivery */
};

struct isolation {
    struct service *service;
    const struct unread_streams *unread; /* for the engine's callback */
    struct processes processes;
    struct hash_table suspicions, suspects;
    TAILQ_HEAD(suspicion_tailq, suspicion) in_order; /* the least recently used first */
    bool has_changed;
    int64_t closing_until; /* the latest end of I8; 0 once it was reported */
};

/* False also if the clock was set back. */
static bool is_within(int64_t now, int64_t since, int64_t ms) {
    return since <= now && now - since < ms;
}

/* -- queues ----------------------------------------------------------------------------------- */

static struct suspicion *suspicion_find(const struct isolation *all, uint64_t queue) {
    return (struct suspicion *)hash_table_first(&all->suspicions, queue);
}

static void suspicion_free(struct isolation *all, struct suspicion *s) {
    TAILQ_REMOVE(&all->in_order, s, in_order);
    hash_table_remove(&all->suspicions, &s->link);
    free(s);
}

/* Finds or adds the state of a queue, and forgets those that were not used for SUSPICION_KEPT_MS. */
static struct suspicion *suspicion_use(struct isolation *all, uint64_t queue, int64_t now) {
    struct suspicion *s = TAILQ_FIRST(&all->in_order);
    while (s != NULL && now - s->used_at >= SUSPICION_KEPT_MS) {
        struct suspicion *next = TAILQ_NEXT(s, in_order);
        suspicion_free(all, s);
        s = next;
    }
    s = suspicion_find(all, queue);
    if (s != NULL) {
        TAILQ_REMOVE(&all->in_order, s, in_order);
    } else {
        s = mem_alloc(sizeof *s);
        hash_table_add(&all->suspicions, &s->link, queue);
    }
    TAILQ_INSERT_TAIL(&all->in_order, s, in_order);
    s->used_at = now;
    return s;
}

static uint32_t survivors_needed(const struct suspicion *s) {
    return (uint32_t)SURVIVORS << s->doublings;
}

static struct suspect *suspect_find(const struct isolation *all, uint64_t id) {
    return (struct suspect *)hash_table_first(&all->suspects, id);
}

/* -- waits (I2 to I4) ------------------------------------------------------------------------- */

static bool may_wait(const struct process *p, int64_t now) {
    return is_within(now, p->window_at, WAIT_MS) || !is_within(now, p->window_at, WAIT_PERIOD_MS);
}

/* May be NULL. */
static const struct process *waiter_of(const struct isolation *all, const struct suspicion *s,
                                       int64_t now) {
    const struct process *p = s->waiter != 0 ? processes_find(&all->processes, s->waiter) : NULL;
    if (p == NULL || p->awaited_queue != s->link.hash)
        return NULL;
    return is_within(now, p->window_at, WAIT_MS) ? p : NULL;
}

/* The state of the queue for which the process waits, or NULL. */
static struct suspicion *awaited_by(const struct isolation *all, const struct process *p,
                                    int64_t now) {
    struct suspicion *s = p->awaited_queue != 0 ? suspicion_find(all, p->awaited_queue) : NULL;
    return s != NULL && waiter_of(all, s, now) == p ? s : NULL;
}

static void wait_begin(struct suspicion *s, struct process *p, int64_t now,
                       const struct isolated_message *m, bool is_draining) {
    if (!is_within(now, p->window_at, WAIT_MS))
        p->window_at = now;
    p->awaited_queue = s->link.hash;
    s->waiter = p->link.hash;
    s->is_draining = is_draining;
    s->spares_other_queues = m->was_requeued;
}

static void wait_end(struct isolation *all, struct suspicion *s) {
    all->has_changed |= s->waiter != 0;
    s->waiter = 0;
    s->is_draining = false;
}

/* -- the decision ----------------------------------------------------------------------------- */

enum verdict {
    VERDICT_NONE,    /* the claim has met no suspect */
    VERDICT_CLEARED, /* I5, I10 */
    VERDICT_BESIDE,  /* delivered beside healthy messages */
    VERDICT_ALONE,   /* delivered to an idle process, which waits for its end */
    VERDICT_DRAIN,   /* the process waits until it is idle */
    VERDICT_SKIP,
};

/* One claim. The last three members describe the last suspect that it met. */
struct request {
    struct isolation *all;
    struct holder *holder;
    struct span queue;
    int64_t now;
    bool keeps_order;
    enum verdict verdict;
    struct suspicion *suspicion;
    struct isolated_message message;
};

static uint64_t queue_hash(struct span queue) {
    return hash64(queue, 0) | 1;
}

static bool may_be_closing(const struct isolation *all, const struct holder *h) {
    return h->disconnects_before != h->scope->disconnects &&
           loop_now(all->service->loop) < h->scope->disconnect_at + CLOSING_MS;
}

static int64_t last_crash_at(const struct request *r) {
    return MAX(r->message.isolated_at, r->suspicion->lost_at);
}

/* I9 */
static bool is_exclusive(const struct request *r) {
    const struct isolated_message *m = &r->message;
    if (r->suspicion->fails_silently && m->isolated_at <= r->suspicion->batch_at)
        return false;
    return m->is_last && m->lost_worker && is_within(r->now, last_crash_at(r), LAST_APART_MS);
}

/* I9. That is pointless after a process has drained in vain, and would stall a consumer that keeps the order. */
static bool awaits_next_window(const struct request *r) {
    return is_exclusive(r) && r->message.follows_poison && r->holder->is_known &&
           !r->suspicion->is_draining && !r->keeps_order;
}

/* I5 and I10 */
static bool is_cleared(const struct request *r) {
    const struct suspicion *s = r->suspicion;
    const struct isolated_message *m = &r->message;
    if (m->isolated_at > s->batch_at)
        return false;
    if (s->survivors >= survivors_needed(s))
        return true;
    int64_t apart_ms = (int64_t)BATCH_APART_MS << (m->has_delivery_limit ? 0 : s->doublings);
    if (m->is_last && m->follows_poison && r->holder->is_known)
        apart_ms += WAIT_MS;
    return m->lost_worker && s->apart_since != 0 && r->now - s->apart_since >= apart_ms;
}

static enum verdict decide(const struct request *r) {
    const struct suspicion *s = r->suspicion;
    const struct holder *h = r->holder;
    if (may_be_closing(r->all, h))
        return VERDICT_SKIP;
    if (h->scope->live_suspects > 0 && (is_exclusive(r) || r->now < h->scope->exclusive_until))
        return VERDICT_SKIP;
    if (!is_exclusive(r) && is_cleared(r))
        return VERDICT_CLEARED;
    if (h->scope->live_suspects > 0 &&
        is_within(r->now, h->scope->reserved_at, h->scope->reserved_ms))
        return VERDICT_SKIP;

    const struct process *waiter = waiter_of(r->all, s, r->now);
    if (!h->is_known || !may_wait(h->process, r->now))
        return waiter != NULL || awaits_next_window(r) ? VERDICT_SKIP : VERDICT_BESIDE;
    const struct load *load = r->message.was_requeued ? &h->load : &h->process->load; /* I11 */
    if (load->in_flight == 0 && (waiter == NULL || s->is_draining))
        return VERDICT_ALONE;
    if (waiter != NULL)
        return waiter == h->process ? VERDICT_DRAIN : VERDICT_SKIP;
    /* If one process has drained in vain, no other one tries it for the same suspect. */
    return s->is_draining ? VERDICT_BESIDE : VERDICT_DRAIN;
}

static enum isolated_action admit(void *ctx, struct isolated_message m) {
    struct request *r = ctx;
    const struct holder *h = r->holder;
    r->verdict = VERDICT_NONE;
    if (!m.lost_worker && !h->is_known && !h->is_named) /* I7: probably an ordinary failure */
        return ISOLATED_DELIVER;
    r->suspicion = suspicion_use(r->all, queue_hash(r->queue), r->now);
    r->message = m;
    r->verdict = decide(r);
    if (r->verdict == VERDICT_SKIP)
        return r->keeps_order ? ISOLATED_STOP : ISOLATED_SKIP;
    return r->verdict == VERDICT_DRAIN ? ISOLATED_STOP : ISOLATED_DELIVER;
}

/* -- suspects in flight ----------------------------------------------------------------------- */

/* Long jobs would be cleared only after hours, so two suspects that outlast a wait suffice. */
static void update_batch(const struct request *r) {
    struct suspicion *s = r->suspicion;
    const struct suspect *latest = suspect_find(r->all, s->latest_id);
    if (r->message.isolated_at > s->batch_at) {
        s->batch_at = s->apart_since = r->now;
        s->survivors = 0;
        s->fails_silently = false;
    } else if (latest != NULL && !is_within(r->now, latest->delivered_at, WAIT_MS)) {
        s->survivors += survivors_needed(s) / 2;
    }
    if (s->apart_since == 0)
        s->apart_since = r->now;
}

static void suspect_begin(const struct request *r, uint64_t id) {
    struct suspicion *s = r->suspicion;
    struct process *scope = r->holder->scope;
    scope->exclusive_until = is_exclusive(r) ? last_crash_at(r) + LAST_APART_MS : 0;
    update_batch(r);
    struct suspect *suspect = mem_alloc(sizeof *suspect);
    *suspect = (struct suspect){.queue = s->link.hash,
                                .delivered_at = r->now,
                                .doublings = s->doublings,
                                .shared_before = scope->shared_suspects,
                                .lost_before = scope->lost_suspects};
    hash_table_add(&r->all->suspects, &suspect->link, id);
    scope->shared_suspects += scope->live_suspects > 0;
    scope->suspects++;
    scope->live_suspects++;
    r->holder->suspects++;
    if (r->verdict != VERDICT_CLEARED) {
        scope->reserved_at = r->now;
        scope->reserved_ms = MAX((int64_t)APART_MS << s->doublings,
                                 r->message.lost_worker ? 0 : r->message.time_limit_ms);
    }
    s->latest_id = id;
    wait_end(r->all, s);
    if (r->verdict == VERDICT_ALONE)
        wait_begin(s, r->holder->process, r->now, &r->message, false);
}

/* I6: it has run beside another suspect, and not all others have survived. */
static bool is_lost_with_others(const struct suspect *suspect, const struct process *scope) {
    if (suspect->doublings == DOUBLINGS_MAX || scope->shared_suspects == suspect->shared_before)
        return false;
    return scope->suspects > 1 || scope->lost_suspects != suspect->lost_before;
}

static bool is_lost(const struct holder *h, enum event event) {
    if (event == EVENT_SUCCEEDED || event == EVENT_DISCARDED)
        return false;
    return h->process == NULL || (h->is_named && event == EVENT_LEASE_EXPIRED);
}

static void suspect_end(struct isolation *all, struct holder *h, struct suspect *suspect,
                        enum event event, int64_t at) {
    struct suspicion *s = suspicion_use(all, suspect->queue, at);
    if (is_lost(h, event)) {
        if (is_lost_with_others(suspect, h->scope))
            s->doublings = MAX(s->doublings, suspect->doublings + 1);
        s->survivors = 0;
        s->fails_silently = false;
        s->lost_at = at;
        s->apart_since = 0;
        h->scope->lost_suspects++;
    } else if (event == EVENT_LEASE_EXPIRED && !h->is_known) {
        /* I7: its worker reports failures by silence, so each further suspect would take a whole lease. */
        s->survivors = MAX(s->survivors, survivors_needed(s));
        s->fails_silently = true;
    } else if (event != EVENT_RELEASED) {
        /* update_batch has counted a long suspect that another one has followed. */
        const bool was_long =
            s->latest_id == suspect->link.hash && !is_within(at, suspect->delivered_at, WAIT_MS);
        s->survivors += was_long ? survivors_needed(s) / 2 : 1;
    }
    if (!s->is_draining && s->latest_id == suspect->link.hash)
        wait_end(all, s);
    h->suspects--;
    h->scope->suspects--;
    h->scope->live_suspects -= h->process != NULL;
    hash_table_remove(&all->suspects, &suspect->link);
    free(suspect);
    all->has_changed = true;
}

/* -- the engine's callbacks ------------------------------------------------------------------- */

static void end_delivery(struct isolation *all, struct holder *h, uint64_t id, enum event event,
                         int64_t at) {
    struct suspect *suspect = h->suspects > 0 ? suspect_find(all, id) : NULL;
    if (suspect != NULL)
        suspect_end(all, h, suspect, event, at);
    if (h->process != NULL && h->load.in_flight == 1)
        all->has_changed |= awaited_by(all, h->process, at) != NULL;
    processes_note_end(&all->processes, h, event, at);
}

static void on_event(void *ctx, uint32_t number, uint64_t id, enum event event, int64_t at,
                     int64_t until, uint32_t bytes) {
    struct isolation *all = ctx;
    struct holder *h = processes_holder_of(&all->processes, number);
    if (h != NULL) {
        number = h->worker;
        if (h->is_named && (event == EVENT_CLAIMED || event == EVENT_NONE))
            h->scope->has_died = false;
        if (event == EVENT_CLAIMED)
            processes_note_claim(&all->processes, h);
        else if (event != EVENT_NONE)
            end_delivery(all, h, id, event, at);
    }
    workers_note_event(&all->service->workers, number, id, event, at, until, bytes);
}

static struct worker_identity on_identify(void *ctx, uint32_t number) {
    const struct isolation *all = ctx;
    const struct holder *h = processes_holder_of(&all->processes, number);
    return workers_identity(&all->service->workers, h != NULL ? h->worker : number);
}

static unsigned on_query(void *ctx, uint32_t number, uint64_t id, int64_t since) {
    const struct isolation *all = ctx;
    const struct holder *h = processes_holder_of(&all->processes, number);
    if (h == NULL)
        return 0;
    const struct load *l = h->is_named ? &h->scope->load : &h->load;
    const struct suspect *suspect = h->suspects > 0 ? suspect_find(all, id) : NULL;
    unsigned flags = 0;
    if (h->is_named || h->process == NULL)
        flags |= HOLDER_IS_LOST | (h->is_named ? 0 : HOLDER_IS_DISCONNECTED);
    if (h->is_named && h->scope->has_died)
        flags |= HOLDER_HAS_DIED;
    if (l->in_flight > 1 || l->expired_at > since)
        flags |= HOLDER_HAD_OTHERS;
    /* A client without keep-alive closes each connection at once, which says nothing about its process. */
    if (suspect != NULL && h->has_closed_with_others &&
        h->closed_at >= suspect->delivered_at + CLOSING_MS)
        flags |= HOLDER_HAD_OTHERS;
    if (suspect != NULL && is_lost_with_others(suspect, h->scope))
        flags |= HOLDER_HAD_SUSPECTS;
    return flags;
}

static int64_t on_renew(void *ctx, int64_t now, uint64_t id) {
    const struct isolation *all = ctx;
    return unread_renewal(all->unread, now, id);
}

/* -- the interface ---------------------------------------------------------------------------- */

/* A known process is one worker. Other clients are told apart by their connection, or else by their name and host. */
static struct claim identify(const struct isolation *all, const struct claimant *claimant,
                             const struct claim *claim) {
    const struct worker_origin o = claimant->origin;
    struct claim own = *claim;
    own.worker_id = (uint32_t)((o.process      ? o.process
                                : o.connection ? o.connection
                                               : o.scope) >>
                               32);
    own.worker_id += own.worker_id == 0;
    own.host_id = (uint32_t)(o.host >> 32);
    own.worker_address = workers_address(&all->service->workers, claim->holder);
    own.worker_port = o.port;
    own.keeps_order = claimant->keeps_order;
    return own;
}

enum err isolation_claim(struct isolation *all, const struct claimant *claimant, struct span queue,
                         const struct claim *claim, uint64_t *ret_ids, size_t *ret_n,
                         bool *ret_is_held_back) {
    struct engine *engine = all->service->engine;
    const int64_t now = service_now(all->service);
    *ret_is_held_back = false;
    struct claim own = identify(all, claimant, claim);
    own.is_held_back = ret_is_held_back;
    if (claimant->origin.scope == 0 || claim->holder == 0)
        return engine_claim(engine, now, queue, &own, ret_ids, ret_n);
    struct holder *h = processes_holder(&all->processes, claimant->origin, claim->holder);
    const struct suspicion *awaited = awaited_by(all, h->process, now);
    if (awaited != NULL && awaited->spares_other_queues && awaited->link.hash != queue_hash(queue))
        awaited = NULL;
    if (awaited != NULL && (!awaited->is_draining || awaited->link.hash != queue_hash(queue))) {
        *ret_n = 0;
        *ret_is_held_back = true;
        return OK;
    }

    struct request r = {
        .all = all, .holder = h, .queue = queue, .now = now, .keeps_order = claimant->keeps_order};
    own.holder = h->number;
    own.admit = admit;
    own.admit_ctx = &r;
    const enum err e = engine_claim(engine, now, queue, &own, ret_ids, ret_n);
    if (e != OK || (r.verdict == VERDICT_NONE && awaited == NULL))
        return e;

    *ret_is_held_back |= *ret_n == 0 && (r.verdict == VERDICT_DRAIN || r.verdict == VERDICT_SKIP);
    if (*ret_n == 0 && r.verdict == VERDICT_DRAIN)
        wait_begin(r.suspicion, h->process, now, &r.message, true);
    else if (*ret_n > 0 && r.verdict != VERDICT_NONE &&
             engine_claim_info(engine, ret_ids[0]).is_isolated)
        suspect_begin(&r, ret_ids[0]);
    else if (awaited != NULL) /* its suspect has gone, or is no longer next */
        wait_end(all, suspicion_use(all, queue_hash(queue), now));
    return OK;
}

int64_t isolation_wait_until(const struct isolation *all, const struct claimant *claimant,
                             struct queue *q, const struct claim *claim) {
    const struct claim own = identify(all, claimant, claim);
    return engine_probe_wait_until(q, service_now(all->service), &own);
}

void isolation_note_consumer(struct isolation *all, struct worker_origin origin, uint32_t worker) {
    if (origin.connection != 0)
        (void)processes_holder(&all->processes, origin, worker);
}

void isolation_note_disconnect(struct isolation *all, struct span peer) {
    const int64_t loop_ms = loop_now(all->service->loop);
    if (!processes_note_disconnect(&all->processes, peer, service_now(all->service), loop_ms))
        return;
    all->closing_until = loop_ms + CLOSING_MS;
    all->has_changed = true;
}

bool isolation_note_death(struct isolation *all, uint64_t process) {
    struct process *p = processes_find(&all->processes, process);
    if (p == NULL || p->load.in_flight == 0)
        return false;
    p->has_died = true;
    return true;
}

bool isolation_take_change(struct isolation *all) {
    if (all->closing_until != 0 && all->closing_until <= loop_now(all->service->loop)) {
        all->closing_until = 0;
        all->has_changed = true;
    }
    const bool has_changed = all->has_changed;
    all->has_changed = false;
    return has_changed;
}

struct isolation *isolation_new(struct service *s, const struct unread_streams *unread) {
    struct isolation *all = mem_alloc(sizeof *all);
    all->service = s;
    all->unread = unread;
    processes_init(&all->processes);
    TAILQ_INIT(&all->in_order);
    engine_follow_claims(s->engine, (struct holders){.told = on_event,
                                                     .query = on_query,
                                                     .identify = on_identify,
                                                     .renew = on_renew,
                                                     .ctx = all});
    return all;
}

static void free_all(struct hash_table *t) {
    for (uint32_t i = 0; i < t->bucket_count; i++) {
        for (struct hash_link *l = t->buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            free(l);
        }
    }
    hash_table_release(t);
}

void isolation_free(struct isolation *all) {
    engine_follow_claims(all->service->engine, (struct holders){0});
    processes_release(&all->processes);
    free_all(&all->suspicions);
    free_all(&all->suspects);
    free(all);
}
