#include "service/workers.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/messages.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* -- the idle ones (W2) ---------------------------------------------------------------------- */

static void leave_idle(struct workers *all, struct worker *w) {
    if (!w->is_idle)
        return;
    *(w->previous != NULL ? &w->previous->next : &all->idle_first) = w->next;
    *(w->next != NULL ? &w->next->previous : &all->idle_last) = w->previous;
    w->is_idle = false;
}

static void join_idle(struct workers *all, struct worker *w, int64_t now) {
    leave_idle(all, w);
    w->idle_at = now;
    w->is_idle = true;
    w->next = NULL;
    w->previous = all->idle_last;
    *(all->idle_last != NULL ? &all->idle_last->next : &all->idle_first) = w;
    all->idle_last = w;
}

static bool is_free(const struct worker *w) {
    return w->in_hand == 0 && w->waits == 0 && !w->stays;
}

/* -- life ------------------------------------------------------------------------------------ */

static void forget(struct workers *all, struct worker *w) {
    leave_idle(all, w);
    if (!w->has_left)
        hash_table_remove(&all->by_who, &w->by_who);
    all->places[w->number] = NULL;
    all->free[all->free_count++] = w->number;
    free(w->texts);
    free(w);
}

void workers_forget(struct workers *all, int64_t now) {
    struct worker *w;
    while ((w = all->idle_first) != NULL && w->idle_at + LIMIT_WORKER_KEPT_MS < now) {
        assert(w->is_idle && w->previous == NULL);
        forget(all, w);
    }
}

void workers_correct_times(struct workers *all, int64_t now) {
    for (uint32_t i = 1; i <= all->count; i++) {
        struct worker *w = all->places[i];
        if (w == NULL)
            continue;
        w->since = MIN(w->since, now);
        w->heard_at = MIN(w->heard_at, now);
        w->idle_at = MIN(w->idle_at, now);
        w->lease_until = MIN(w->lease_until, now + w->lease_ms);
    }
}

/* 0 = there is none. */
static uint32_t take_place(struct workers *all) {
    if (all->free_count == 0 && all->count == LIMIT_WORKERS && all->idle_first != NULL)
        forget(all, all->idle_first);
    if (all->free_count > 0)
        return all->free[--all->free_count];
    if (all->count == LIMIT_WORKERS)
        return 0;
    if (all->count + 1 >= all->cap) {
        all->cap = all->cap == 0 ? 64 : 2 * all->cap;
        all->places = mem_grow(all->places, all->cap * sizeof(struct worker *));
        all->free = mem_grow(all->free, all->cap * sizeof *all->free);
    }
    return ++all->count;
}

static struct span keep(char **at, struct span text) {
    char *kept = *at;
    if (text.n > 0)
        memcpy(kept, text.p, text.n);
    *at += text.n;
    return span_of(kept, text.n);
}

static void take_who(struct worker *w, const struct worker_who *who) {
    size_t n =
        who->queue.n + who->name.n + who->version.n + who->address.n + who->client.n + who->tag.n;
    char *texts = mem_alloc(n + 1), *at = texts;
    w->who = (struct worker_who){.protocol = who->protocol,
                                 .queue = keep(&at, who->queue),
                                 .name = keep(&at, who->name),
                                 .version = keep(&at, who->version),
                                 .address = keep(&at, who->address),
                                 .client = keep(&at, who->client),
                                 .tag = keep(&at, who->tag)};
    free(w->texts); /* `who` may point there */
    w->texts = texts;
    w->tally_cursor = 0;
}

static struct worker *worker_new(struct workers *all, int64_t now, const struct worker_who *who) {
    workers_forget(all, now);
    uint32_t number = take_place(all);
    if (number == 0)
        return NULL;
    struct worker *w = mem_alloc(sizeof *w);
    w->number = number;
    w->since = w->heard_at = now;
    take_who(w, who);
    all->places[number] = w;
    return w;
}

/* -- who is it? ------------------------------------------------------------------------------ */

struct span address_host(struct span address) {
    const uint8_t *colon = address.n > 0 ? memrchr(address.p, ':', address.n) : NULL;
    return colon != NULL ? span_of(address.p, (size_t)(colon - address.p)) : address;
}

uint16_t address_port(struct span address) {
    unsigned port = 0;
    for (size_t i = address_host(address).n + 1; i < address.n; i++)
        port = 10 * port + (unsigned)(address.p[i] - '0');
    return (uint16_t)port;
}

static bool is_same(const struct worker_who *a, const struct worker_who *b) {
    return a->protocol == b->protocol && span_equal(a->queue, b->queue) &&
           span_equal(a->name, b->name) && (a->name.n > 0 || span_equal(a->address, b->address));
}

/* The libraries name a worker HOST:PID. */
static struct span without_process_number(struct span name) {
    size_t n = name.n;
    while (n > 0 && name.p[n - 1] >= '0' && name.p[n - 1] <= '9')
        n--;
    return n > 0 && name.p[n - 1] == ':' ? span_of(name.p, n - 1) : name;
}

static struct worker_origin origin_of(const struct worker_who *who) {
    struct worker_origin origin = {.is_named = who->is_named};
    if (who->address.n == 0)
        return origin;
    origin.host = hash64(without_process_number(who->name), hash64(address_host(who->address), 0));
    if (!who->is_named)
        origin.connection = hash64(who->address, 0);
    if (who->process.n > 0)
        origin.process = origin.scope = hash64(who->process, 0);
    else
        origin.scope = hash64(who->is_named ? who->name : who->queue,
                              hash64(address_host(who->address), who->is_named));
    return origin;
}

struct worker_origin workers_origin(const struct workers *all, uint32_t number) {
    return number != 0 ? all->places[number]->origin : (struct worker_origin){0};
}

struct span workers_address(const struct workers *all, uint32_t number) {
    return number != 0 ? all->places[number]->who.address : (struct span){0};
}

struct worker_identity workers_identity(const struct workers *all, uint32_t number) {
    const struct worker *w = all->places[number];
    const struct span address =
        w->stays || w->has_left ? address_host(w->who.address) : w->who.address;
    return (struct worker_identity){
        .host = (uint32_t)(w->origin.host >> 32),
        .host_name = w->who.name.n > 0 ? without_process_number(w->who.name) : address,
        .version = w->who.version};
}

uint32_t workers_ask(struct workers *all, int64_t now, const struct worker_who *who) {
    struct worker_who known = *who;
    known.address = address_host(who->address);
    uint64_t hash = hash64(who->name.n > 0 ? who->name : known.address, hash64(who->queue, 0));
    struct worker *w = (struct worker *)hash_table_first(&all->by_who, hash);
    while (w != NULL && !is_same(&w->who, &known))
        w = (struct worker *)hash_table_next(&w->by_who);
    if (w == NULL) {
        w = worker_new(all, now, &known);
        if (w == NULL)
            return 0;
        hash_table_add(&all->by_who, &w->by_who, hash);
    } else if (!span_equal(w->who.version, known.version) ||
               !span_equal(w->who.address, known.address)) {
        take_who(w, &known);
    }
    w->origin = origin_of(who);
    w->origin.port = who->is_named ? 0 : address_port(who->address);
    w->heard_at = now;
    if (is_free(w))
        join_idle(all, w, now);
    return w->number;
}

void workers_wait(struct workers *all, uint32_t number) {
    if (number == 0)
        return;
    struct worker *w = all->places[number];
    w->waits++;
    leave_idle(all, w);
}

void workers_wait_no_more(struct workers *all, int64_t now, uint32_t number) {
    if (number == 0)
        return;
    struct worker *w = all->places[number];
    w->heard_at = now;
    w->waits--;
    if (is_free(w))
        join_idle(all, w, now);
}

uint32_t workers_join(struct workers *all, int64_t now, const struct worker_who *who) {
    struct worker *w = worker_new(all, now, who);
    if (w == NULL)
        return 0;
    w->stays = true;
    w->origin = origin_of(who);
    return w->number;
}

const struct worker *workers_follow(struct workers *all, uint32_t number, lease_ended *f,
                                    void *ctx) {
    struct worker *w = all->places[number];
    w->on_settled = f;
    w->ctx = ctx;
    return w;
}

void workers_leave(struct workers *all, uint32_t number) {
    if (number == 0)
        return;
    struct worker *w = all->places[number];
    w->stays = false;
    w->has_left = true;
    if (w->in_hand == 0)
        forget(all, w);
}

/* -- what becomes of their messages ---------------------------------------------------------- */

static void end_claim(struct workers *all, struct worker *w, int64_t at) {
    assert(w->in_hand > 0);
    if (--w->in_hand > 0 || !is_free(w))
        return;
    if (w->has_left)
        forget(all, w);
    else
        join_idle(all, w, at);
}

void workers_note_event(void *ctx, uint32_t holder, uint64_t id, enum event event, int64_t at,
                        int64_t until, uint32_t bytes) {
    struct workers *all = ctx;
    struct worker *w = all->places[holder];
    if (event == EVENT_LEASE_EXPIRED)
        w->expired++;
    else if (event != EVENT_DISCARDED)
        w->heard_at = at;
    if (event == EVENT_CLAIMED || event == EVENT_NONE) {
        w->lease_until = until;
        w->lease_ms = until != 0 ? until - at : 0;
        w->bytes_in_hand += event == EVENT_CLAIMED ? bytes : 0;
        if (event == EVENT_CLAIMED && w->in_hand++ == 0)
            leave_idle(all, w);
        return;
    }
    if (event == EVENT_SUCCEEDED)
        success_tally_add(&all->successes, at, &w->who, &w->tally_cursor);
    w->succeeded += event == EVENT_SUCCEEDED;
    w->failed += event == EVENT_FAILED;
    w->released += event == EVENT_RELEASED || event == EVENT_EXPIRED;
    w->bytes_in_hand -= bytes;
    if (w->stays && w->on_settled != NULL)
        w->on_settled(w->ctx, at, id);
    end_claim(all, w, at);
}

void workers_init(struct workers *all, struct engine *engine) {
    *all = (struct workers){0};
    engine_follow_claims(engine, (struct holders){.told = workers_note_event, .ctx = all});
}

void workers_release(struct workers *all) {
    for (uint32_t i = 1; i <= all->count; i++) {
        if (all->places[i] != NULL)
            free(all->places[i]->texts);
        free(all->places[i]);
    }
    free(all->places);
    free(all->free);
    hash_table_release(&all->by_who);
    success_tally_release(&all->successes);
}

/* -- looking at them ------------------------------------------------------------------------- */

const char *worker_state_name(enum worker_state s) {
    static const char *const names[] = {"working", "waiting", "idle", "silent"};
    return names[s];
}

enum worker_state worker_state(const struct worker *w, int64_t now) {
    if (w->in_hand > 0)
        return WORKER_WORKING;
    if (w->stays || w->waits > 0)
        return WORKER_WAITING;
    return now - w->heard_at <= LIMIT_WORKER_SEEN_MS ? WORKER_IDLE : WORKER_SILENT;
}

uint32_t workers_walk(const struct workers *all, uint32_t after,
                      bool (*f)(void *ctx, const struct worker *w), void *ctx) {
    uint32_t end = after < all->count && all->count - after > LIMIT_WORKERS_LOOKS
                       ? after + LIMIT_WORKERS_LOOKS
                       : all->count;
    for (uint32_t i = after + 1; i <= end; i++) {
        const struct worker *w = all->places[i];
        if (w != NULL && !w->has_left && !f(ctx, w))
            return i < all->count ? i : 0;
    }
    return end < all->count ? end : 0;
}
