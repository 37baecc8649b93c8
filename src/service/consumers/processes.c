#include "service/consumers/processes.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>

enum {
    IDLE_HOLDERS_MAX = 4096,
    FIRST_HOLDER = LIMIT_WORKERS + 1, /* lower numbers are those of workers */
};

struct peer {
    struct hash_link link; /* first */
    LIST_HEAD(holder_list, holder) holders;
};

static void *find_or_add(struct hash_table *t, uint64_t hash, size_t bytes) {
    struct hash_link *link = hash_table_first(t, hash);
    if (link == NULL) {
        link = mem_alloc(bytes);
        hash_table_add(t, link, hash);
    }
    return link;
}

/* -- processes -------------------------------------------------------------------------------- */

struct process *processes_find(const struct processes *all, uint64_t hash) {
    return (struct process *)hash_table_first(&all->by_hash, hash);
}

static struct process *process_ref(struct processes *all, uint64_t hash) {
    struct process *p = find_or_add(&all->by_hash, hash, sizeof *p);
    p->refs++;
    return p;
}

static void process_unref(struct processes *all, struct process *p) {
    if (--p->refs > 0)
        return;
    hash_table_remove(&all->by_hash, &p->link);
    free(p);
}

/* -- holders ---------------------------------------------------------------------------------- */

static void enter_idle(struct processes *all, struct holder *h) {
    TAILQ_INSERT_TAIL(&all->idle, h, in_list);
    all->idle_count++;
}

static void leave_idle(struct processes *all, struct holder *h) {
    TAILQ_REMOVE(&all->idle, h, in_list);
    all->idle_count--;
}

static void holder_retire(struct processes *all, struct holder *h) {
    if (h->scope->disconnected == h)
        h->scope->disconnected = NULL;
    process_unref(all, h->scope);
    h->scope = NULL;
    TAILQ_INSERT_TAIL(&all->unused, h, in_list);
}

/* Its number and its scope stay valid until its last message has left. */
static void holder_detach(struct processes *all, struct holder *h) {
    hash_table_remove(&all->holders, &h->link);
    h->process->load.in_flight -= h->load.in_flight;
    h->scope->live_suspects -= h->suspects;
    process_unref(all, h->process);
    h->process = NULL;
    if (h->load.in_flight == 0) {
        leave_idle(all, h);
        holder_retire(all, h);
    }
    if (h->peer == NULL)
        return;
    LIST_REMOVE(h, in_peer);
    if (LIST_EMPTY(&h->peer->holders)) {
        hash_table_remove(&all->peers, &h->peer->link);
        free(h->peer);
    }
}

static struct holder *holder_alloc(struct processes *all) {
    if (all->idle_count >= IDLE_HOLDERS_MAX)
        holder_detach(all, TAILQ_FIRST(&all->idle));
    struct holder *h = TAILQ_FIRST(&all->unused);
    if (h != NULL) {
        TAILQ_REMOVE(&all->unused, h, in_list);
        *h = (struct holder){.number = h->number};
        return h;
    }
    if (all->count == all->cap) {
        all->cap = all->cap == 0 ? 64 : 2 * all->cap;
        all->by_index = mem_grow(all->by_index, all->cap * sizeof(struct holder *));
    }
    h = mem_alloc(sizeof *h);
    h->number = FIRST_HOLDER + all->count;
    all->by_index[all->count++] = h;
    return h;
}

struct holder *processes_holder(struct processes *all, struct worker_origin origin,
                                uint32_t worker) {
    const uint64_t hash = origin.process + origin.scope + origin.connection + worker;
    struct holder *h = (struct holder *)hash_table_first(&all->holders, hash);
    while (h != NULL && h->worker != worker)
        h = (struct holder *)hash_table_next(&h->link);
    if (h != NULL)
        return h;
    h = holder_alloc(all);
    hash_table_add(&all->holders, &h->link, hash);
    enter_idle(all, h);
    h->worker = worker;
    h->is_known = origin.process != 0;
    h->is_named = origin.is_named;
    h->process = process_ref(all, h->is_known ? origin.process : origin.scope);
    h->scope = process_ref(all, origin.scope);
    h->disconnects_before = h->scope->disconnects;
    if (origin.connection != 0) {
        h->peer = find_or_add(&all->peers, origin.connection, sizeof *h->peer);
        LIST_INSERT_HEAD(&h->peer->holders, h, in_peer);
    }
    return h;
}

struct holder *processes_holder_of(const struct processes *all, uint32_t number) {
    return number >= FIRST_HOLDER ? all->by_index[number - FIRST_HOLDER] : NULL;
}

/* -- events ----------------------------------------------------------------------------------- */

void processes_note_claim(struct processes *all, struct holder *h) {
    if (h->load.in_flight++ == 0)
        leave_idle(all, h);
    h->process->load.in_flight++;
}

static void load_remove(struct load *l, enum event event, int64_t at) {
    l->in_flight--;
    if (event == EVENT_LEASE_EXPIRED)
        l->expired_at = at;
}

void processes_note_end(struct processes *all, struct holder *h, enum event event, int64_t at) {
    load_remove(&h->load, event, at);
    if (h->process != NULL)
        load_remove(&h->process->load, event, at);
    if (h->load.in_flight > 0)
        return;
    if (h->process != NULL)
        enter_idle(all, h);
    else
        holder_retire(all, h);
}

static void note_loss(struct holder *h, int64_t now, int64_t loop_ms) {
    struct process *scope = h->scope;
    h->closed_at = now;
    h->has_closed_with_others =
        scope->disconnects > 0 && loop_ms < scope->disconnect_at + CLOSING_MS;
    if (h->has_closed_with_others && scope->disconnected != NULL)
        scope->disconnected->has_closed_with_others = true;
    scope->disconnects++;
    scope->disconnect_at = loop_ms;
    scope->disconnected = h;
}

bool processes_note_disconnect(struct processes *all, struct span peer, int64_t now,
                               int64_t loop_ms) {
    const uint64_t hash = hash64(peer, 0);
    bool was_in_use = false;
    for (struct peer *p; (p = (struct peer *)hash_table_first(&all->peers, hash)) != NULL;) {
        struct holder *h = LIST_FIRST(&p->holders);
        if (h->load.in_flight > 0)
            note_loss(h, now, loop_ms);
        was_in_use |= h->load.in_flight > 0 || h->process->awaited_queue != 0;
        holder_detach(all, h);
    }
    return was_in_use;
}

/* -- the table -------------------------------------------------------------------------------- */

void processes_init(struct processes *all) {
    *all = (struct processes){0};
    TAILQ_INIT(&all->idle);
    TAILQ_INIT(&all->unused);
}

void processes_release(struct processes *all) {
    for (uint32_t i = 0; i < all->count; i++) {
        struct holder *h = all->by_index[i];
        if (h->process != NULL)
            holder_detach(all, h);
        if (h->scope != NULL)
            holder_retire(all, h);
    }
    for (uint32_t i = 0; i < all->count; i++)
        free(all->by_index[i]);
    free(all->by_index);
    hash_table_release(&all->by_hash);
    hash_table_release(&all->peers);
    hash_table_release(&all->holders);
}
