/* Processes, connections and holders are identified by their hashes alone. A collision would only merge two of them. */
#include "service/consumers/isolation.h"

#include "base/hash.h"
#include "base/mem.h"
#include "model/key_lock.h"
#include "net/loop.h"
#include "service/service.h"

#include <stdlib.h>
#include <sys/queue.h>

enum {
    PATIENCE_MS = 30 * 1000, /* I3 */
    STALE_MS =
        15 * 60 * 1000, /* the maximum of each wait, except between a named process's suspects */
    CLOSING_MS = 1000,  /* I5 */
    EXEMPTION_FACTOR = 10,
    IDLE_HOLDERS_MAX = 4096,
    /* Lower numbers are those of workers, whose claims have no origin or bypass this module. */
    FIRST_HOLDER = LIMIT_WORKERS + 1,
};

struct load {
    uint32_t in_flight;
    int64_t expired_at; /* the last expiry of a lease */
};

struct process {
    struct hash_link link; /* first */
    uint32_t holder_count;
    bool is_named;
    struct load load;
    struct {
        const struct holder *holder; /* NULL = none */
        uint64_t id;
        uint64_t scope; /* its queue or locked key if its last worker died, otherwise 0 */
        int64_t since;
    } suspect;
    struct {
        uint64_t scope; /* the queue or locked key whose next message is a suspect; 0 = none */
        int64_t since;
    } wait;
    int64_t exempt_until;
    uint32_t losses;       /* connections that closed with messages in flight */
    int64_t closing_until; /* by loop_now: sockets close in real time, also under a test clock */
};

struct peer {
    struct hash_link link; /* first */
    LIST_HEAD(holder_list, holder) holders;
};

/* The claims of one worker from one origin. It is in `idle` while it is attached to its process and has no messages. */
struct holder {
    struct hash_link link; /* first */
    uint32_t index, worker;
    uint32_t losses_before; /* of its process, when it joined */
    struct load load;
    struct process *process; /* NULL after its connection has closed */
    struct peer *peer;       /* NULL for a named process */
    LIST_ENTRY(holder) in_peer;
    TAILQ_ENTRY(holder) in_list; /* `idle` or `unused` */
};

struct isolation {
    struct service *service;
    struct hash_table processes, peers, holders;
    struct holder **by_index;
    uint32_t count, cap, idle_count;
    TAILQ_HEAD(holder_tailq, holder) idle, unused;
    bool has_changed;
    int64_t closing_until; /* the latest of any process; 0 once its end was reported */
};

/* -- holders ---------------------------------------------------------------------------------- */

static void *find_or_add(struct hash_table *t, uint64_t hash, size_t bytes) {
    struct hash_link *link = hash_table_first(t, hash);
    if (link == NULL) {
        link = mem_alloc(bytes);
        hash_table_add(t, link, hash);
    }
    return link;
}

static void enter_idle(struct isolation *all, struct holder *h) {
    TAILQ_INSERT_TAIL(&all->idle, h, in_list);
    all->idle_count++;
}

static void leave_idle(struct isolation *all, struct holder *h) {
    TAILQ_REMOVE(&all->idle, h, in_list);
    all->idle_count--;
}

/* Its number stays valid until its last message has left. */
static void holder_detach(struct isolation *all, struct holder *h) {
    struct process *p = h->process;
    hash_table_remove(&all->holders, &h->link);
    h->process = NULL;
    if (h->load.in_flight == 0) {
        leave_idle(all, h);
        TAILQ_INSERT_TAIL(&all->unused, h, in_list);
    } else {
        p->load.in_flight -= h->load.in_flight;
        p->losses++;
        p->closing_until = all->closing_until = loop_now(all->service->loop) + CLOSING_MS;
        all->has_changed = true;
    }
    if (p->suspect.holder == h)
        p->suspect.holder = NULL;
    if (--p->holder_count == 0) {
        hash_table_remove(&all->processes, &p->link);
        free(p);
    }
    if (h->peer == NULL)
        return;
    LIST_REMOVE(h, in_peer);
    if (LIST_EMPTY(&h->peer->holders)) {
        hash_table_remove(&all->peers, &h->peer->link);
        free(h->peer);
    }
}

static struct holder *holder_alloc(struct isolation *all) {
    if (all->idle_count >= IDLE_HOLDERS_MAX)
        holder_detach(all, TAILQ_FIRST(&all->idle));
    struct holder *h = TAILQ_FIRST(&all->unused);
    if (h != NULL) {
        TAILQ_REMOVE(&all->unused, h, in_list);
        *h = (struct holder){.index = h->index};
        return h;
    }
    if (all->count == all->cap) {
        all->cap = all->cap == 0 ? 64 : 2 * all->cap;
        all->by_index = mem_grow(all->by_index, all->cap * sizeof(struct holder *));
    }
    h = mem_alloc(sizeof *h);
    h->index = all->count++;
    all->by_index[h->index] = h;
    return h;
}

static struct holder *holder_of(struct isolation *all, struct worker_origin origin,
                                uint32_t worker) {
    const uint64_t hash = origin.process + origin.connection + worker;
    struct holder *h = (struct holder *)hash_table_first(&all->holders, hash);
    while (h != NULL && h->worker != worker)
        h = (struct holder *)hash_table_next(&h->link);
    if (h != NULL)
        return h;
    h = holder_alloc(all);
    hash_table_add(&all->holders, &h->link, hash);
    enter_idle(all, h);
    h->worker = worker;
    h->process = find_or_add(&all->processes, origin.process, sizeof *h->process);
    h->process->holder_count++;
    h->losses_before = h->process->losses;
    h->process->is_named = origin.connection == 0;
    if (origin.connection != 0) {
        h->peer = find_or_add(&all->peers, origin.connection, sizeof *h->peer);
        LIST_INSERT_HEAD(&h->peer->holders, h, in_peer);
    }
    return h;
}

void isolation_note_consumer(struct isolation *all, struct worker_origin origin, uint32_t worker) {
    if (origin.connection != 0)
        (void)holder_of(all, origin, worker);
}

void isolation_note_disconnect(struct isolation *all, struct span peer) {
    const uint64_t hash = hash64(peer, 0);
    for (struct peer *p; (p = (struct peer *)hash_table_first(&all->peers, hash)) != NULL;)
        holder_detach(all, LIST_FIRST(&p->holders));
}

/* -- the engine's callbacks ------------------------------------------------------------------- */

static void load_remove(struct load *l, enum event event, int64_t at) {
    l->in_flight--;
    if (event == EVENT_LEASE_EXPIRED)
        l->expired_at = at;
}

static void end_delivery(struct isolation *all, struct holder *h, uint64_t id, enum event event,
                         int64_t at) {
    struct process *p = h->process;
    load_remove(&h->load, event, at);
    if (p == NULL) {
        if (h->load.in_flight == 0)
            TAILQ_INSERT_TAIL(&all->unused, h, in_list);
        return;
    }
    if (h->load.in_flight == 0)
        enter_idle(all, h);
    load_remove(&p->load, event, at);
    all->has_changed |= p->wait.scope != 0 && p->load.in_flight == 0;
    if (p->suspect.holder != h || p->suspect.id != id)
        return;
    p->suspect.holder = NULL;
    all->has_changed = true;
    /* The process survived, so it reports failures by silence. Each further suspect could stall it for a whole lease. */
    if (event == EVENT_LEASE_EXPIRED && !p->is_named)
        p->exempt_until = at + EXEMPTION_FACTOR * (at - p->suspect.since);
}

static void on_event(void *ctx, uint32_t number, uint64_t id, enum event event, int64_t at,
                     int64_t until, uint32_t bytes) {
    struct isolation *all = ctx;
    if (number >= FIRST_HOLDER) {
        struct holder *h = all->by_index[number - FIRST_HOLDER];
        number = h->worker;
        if (event == EVENT_CLAIMED) {
            if (h->load.in_flight++ == 0)
                leave_idle(all, h);
            h->process->load.in_flight++;
        } else if (event != EVENT_NONE) {
            end_delivery(all, h, id, event, at);
        }
    }
    workers_note_event(&all->service->workers, number, id, event, at, until, bytes);
}

static unsigned on_query(void *ctx, uint32_t number, int64_t since) {
    const struct isolation *all = ctx;
    if (number < FIRST_HOLDER)
        return 0;
    const struct holder *h = all->by_index[number - FIRST_HOLDER];
    const bool is_named = h->process != NULL && h->process->is_named;
    const struct load *l = is_named ? &h->process->load : &h->load;
    return (is_named || h->process == NULL ? HOLDER_IS_LOST : 0U) |
           (l->in_flight > 1 || l->expired_at > since ? HOLDER_HAD_OTHERS : 0U);
}

/* -- claims ----------------------------------------------------------------------------------- */

/* False also if the clock was set back. */
static bool is_within(int64_t now, int64_t since, int64_t ms) {
    return since <= now && now < since + ms;
}

static uint64_t scope_of(struct span queue, const struct claim *claim) {
    return hash64(queue, claim->lock != NULL ? claim->lock->hash : 0) | 1;
}

static bool may_take_any(const struct process *p, int64_t now, uint64_t scope) {
    if (p->suspect.holder != NULL &&
        is_within(now, p->suspect.since, p->suspect.scope == scope ? STALE_MS : PATIENCE_MS))
        return false;
    return p->wait.scope == 0 || p->wait.scope == scope ||
           !is_within(now, p->wait.since, PATIENCE_MS);
}

static bool may_take_suspect(const struct isolation *all, const struct holder *h, int64_t now) {
    const struct process *p = h->process;
    if (p->suspect.holder != NULL && (p->is_named || is_within(now, p->suspect.since, STALE_MS)))
        return false;
    const bool may_be_closing =
        h->losses_before != p->losses && loop_now(all->service->loop) < p->closing_until;
    return (p->load.in_flight == 0 && !may_be_closing) ||
           (p->wait.scope != 0 && !is_within(now, p->wait.since, PATIENCE_MS));
}

enum err isolation_claim(struct isolation *all, struct worker_origin origin, struct span queue,
                         const struct claim *claim, uint64_t *ret_ids, size_t *ret_n,
                         bool *ret_is_held_back) {
    struct engine *engine = all->service->engine;
    const int64_t now = service_now(all->service);
    *ret_is_held_back = false;
    if (origin.process == 0)
        return engine_claim(engine, now, queue, claim, ret_ids, ret_n);
    struct holder *h = holder_of(all, origin, claim->holder);
    struct process *p = h->process;
    struct claim own = *claim;
    own.holder = FIRST_HOLDER + h->index;
    if (now < p->exempt_until)
        return engine_claim(engine, now, queue, &own, ret_ids, ret_n);

    if (!is_within(now, p->wait.since, STALE_MS))
        p->wait.scope = 0;
    const bool is_isolating = p->wait.scope != 0 || p->suspect.holder != NULL;
    if (is_isolating && !may_take_any(p, now, scope_of(queue, claim))) {
        *ret_n = 0;
        *ret_is_held_back = true;
        return OK;
    }
    bool is_isolated = false;
    own.ret_alone = &is_isolated;
    own.refuses_suspects = !may_take_suspect(all, h, now);
    own.is_busy |= own.refuses_suspects && p->is_named; /* holds across a restart of the server */
    own.skips_isolated = p->is_named && p->suspect.holder != NULL;
    const enum err e = engine_claim(engine, now, queue, &own, ret_ids, ret_n);
    if (e == ERR_UNCACHED)
        return e;
    if (claim->ret_alone != NULL)
        *claim->ret_alone = is_isolated;

    const bool is_suspect =
        is_isolated && *ret_n > 0 && engine_claim_info(engine, ret_ids[0]).is_suspect;
    if (is_isolated && *ret_n == 0) {
        *ret_is_held_back = !claim->is_busy; /* otherwise it waits for its own group first */
        if (*ret_is_held_back && p->wait.scope == 0 && !own.skips_isolated) {
            p->wait.scope = scope_of(queue, claim);
            p->wait.since = now;
        }
    } else if (is_suspect || (is_isolated && p->is_named)) {
        p->suspect.holder = h;
        p->suspect.id = ret_ids[0];
        p->suspect.scope = is_suspect ? scope_of(queue, claim) : 0;
        p->suspect.since = now;
        /* After a wait that was in vain, the next suspect does not wait again. */
        if (p->load.in_flight == 1)
            p->wait.scope = 0;
        all->has_changed = true;
    } else if (is_isolating && p->wait.scope == scope_of(queue, claim)) {
        p->wait.scope = 0;
        all->has_changed = true;
    }
    return e;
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

struct isolation *isolation_new(struct service *s) {
    struct isolation *all = mem_alloc(sizeof *all);
    all->service = s;
    TAILQ_INIT(&all->idle);
    TAILQ_INIT(&all->unused);
    engine_follow_claims(s->engine,
                         (struct holders){.told = on_event, .query = on_query, .ctx = all});
    return all;
}

void isolation_free(struct isolation *all) {
    engine_follow_claims(all->service->engine, (struct holders){0});
    for (uint32_t i = 0; i < all->count; i++) {
        if (all->by_index[i]->process != NULL)
            holder_detach(all, all->by_index[i]);
    }
    for (uint32_t i = 0; i < all->count; i++)
        free(all->by_index[i]);
    free(all->by_index);
    hash_table_release(&all->processes);
    hash_table_release(&all->peers);
    hash_table_release(&all->holders);
    free(all);
}
