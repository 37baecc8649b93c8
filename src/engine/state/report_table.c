#include "engine/state/report_table.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

/* A node of the index is a report's identity or one of its keys: item * REPORT_NODES + 0, 1, ... */
static uint64_t node_key(const struct report_table *t, uint32_t node) {
    const struct waiting_report *w = &t->items[node / REPORT_NODES];
    return node % REPORT_NODES == 0 ? w->identity : w->image.keys[node % REPORT_NODES - 1];
}

static uint32_t *node_link(const struct report_table *t, uint32_t node) {
    return &t->items[node / REPORT_NODES].links[node % REPORT_NODES];
}

static uint64_t hash_of(void *ctx, uint32_t node) {
    return node_key(ctx, node) >> 1; /* keys are odd */
}

static uint32_t *link_of(void *ctx, uint32_t node) {
    return node_link(ctx, node);
}

static uint32_t *timer_of(void *ctx, uint32_t i) {
    return &((struct report_table *)ctx)->items[i].timer;
}

static uint32_t *share_timer_of(void *ctx, uint32_t i) {
    return &((struct report_table *)ctx)->items[i].share_timer;
}

void report_table_init(struct report_table *t) {
    *t = (struct report_table){0};
    hash_index_init(&t->by_key, t, hash_of, link_of);
    timers_init(&t->by_age, t, timer_of);
    for (size_t i = 0; i < REPORT_SHARES; i++)
        timers_init(&t->shares[i].by_age, t, share_timer_of);
}

void report_table_release(struct report_table *t) {
    for (uint32_t i = 1; i <= t->used; i++)
        free(t->items[i].texts);
    hash_index_release(&t->by_key);
    timers_release(&t->by_age);
    for (size_t i = 0; i < REPORT_SHARES; i++)
        timers_release(&t->shares[i].by_age);
    free(t->items);
}

uint64_t report_identity(const struct record_report *r) {
    return hash64(r->queue, hash64(r->permitted, r->keys[0] + r->is_external)) | 1;
}

struct waiting_report *report_next(const struct report_table *t, uint64_t key, uint32_t *cursor) {
    uint32_t node = *cursor != 0 ? *node_link(t, *cursor) : hash_index_first(&t->by_key, key >> 1);
    while (node != 0 && node_key(t, node) != key)
        node = *node_link(t, node);
    *cursor = node;
    return node != 0 ? &t->items[node / REPORT_NODES] : NULL;
}

struct waiting_report *report_find(const struct report_table *t, uint64_t identity) {
    uint32_t cursor = 0;
    struct waiting_report *w;
    while ((w = report_next(t, identity, &cursor)) != NULL && w->identity != identity)
        continue;
    return w;
}

static struct report_share *share_of(struct report_table *t, const struct record_report *r) {
    return &t->shares[hash64(r->queue, hash64(r->permitted, 0)) % REPORT_SHARES];
}

const struct waiting_report *report_to_evict(const struct report_table *t) {
    const struct report_share *largest = t->shares;
    for (const struct report_share *s = t->shares; s < t->shares + REPORT_SHARES; s++)
        if (s->bytes > largest->bytes)
            largest = s;
    return &t->items[timers_first(&largest->by_age)->owner];
}

static uint32_t allocate(struct report_table *t) {
    const uint32_t i = t->first_free;
    if (i != 0) {
        t->first_free = t->items[i].links[0];
        return i;
    }
    if (++t->used >= t->cap) {
        t->cap = t->cap != 0 ? 2 * t->cap : 64;
        t->items = mem_grow(t->items, t->cap * sizeof *t->items);
    }
    return t->used;
}

static char *keep_texts(struct record_report *r) {
    struct record_event *f = &r->failure;
    struct span *const members[] = {&r->queue,       &r->permitted, &f->worker, &f->worker_version,
                                    &f->error_class, &f->error,     &f->detail, &f->fingerprint};
    enum { COUNT = sizeof members / sizeof members[0] };
    struct span spans[COUNT];
    for (size_t i = 0; i < COUNT; i++)
        spans[i] = *members[i];
    char *texts = spans_keep(spans, COUNT);
    for (size_t i = 0; i < COUNT; i++)
        *members[i] = spans[i];
    return texts;
}

void apply_report(struct engine_state *st, const struct record_report *r, uint64_t position,
                  size_t bytes) {
    struct report_table *t = &st->reports;
    struct waiting_report w = {
        .image = *r, .position = position, .record_bytes = bytes, .identity = report_identity(r)};
    w.texts = keep_texts(&w.image);
    /* A relocated report keeps its place in the list of due reports. */
    const struct waiting_report *old = report_find(t, w.identity);
    w.is_due = old != NULL && old->is_due;
    apply_report_gone(st, w.identity);
    const uint32_t i = allocate(t);
    t->items[i] = w;
    for (uint32_t node = i * REPORT_NODES; node < (i + 1) * REPORT_NODES; node++)
        if (node_key(t, node) != 0)
            hash_index_add(&t->by_key, node);
    timers_set(&t->by_age, i, w.image.received_at);
    struct report_share *share = share_of(t, &w.image);
    timers_set(&share->by_age, i, w.image.received_at);
    share->bytes += bytes + sizeof w;
    t->bytes += bytes;
    st->live_bytes += bytes;
}

void apply_report_gone(struct engine_state *st, uint64_t identity) {
    struct report_table *t = &st->reports;
    struct waiting_report *w = report_find(t, identity);
    if (w == NULL)
        return;
    const uint32_t i = (uint32_t)(w - t->items);
    for (uint32_t node = i * REPORT_NODES; node < (i + 1) * REPORT_NODES; node++)
        if (node_key(t, node) != 0)
            hash_index_remove(&t->by_key, node);
    timers_clear(&t->by_age, i);
    struct report_share *share = share_of(t, &w->image);
    timers_clear(&share->by_age, i);
    share->bytes -= w->record_bytes + sizeof *w;
    t->bytes -= w->record_bytes;
    st->live_bytes -= w->record_bytes;
    free(w->texts);
    *w = (struct waiting_report){.links = {t->first_free}};
    t->first_free = i;
}
