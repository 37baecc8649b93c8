#include "service/consumers/unread.h"

#include "base/hash.h"
#include "base/hash_table.h"
#include "base/mem.h"
#include "engine/prefetch.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

enum { UNREAD_MAX_MS = 60 * 60 * 1000 };

struct stream_delivery {
    struct hash_link link; /* first; the hash is the message's id */
    TAILQ_ENTRY(stream_delivery) in_stream;
    struct unread_stream *stream;
    int64_t delivered_at;
    uint32_t lease;
    bool is_read;
};

TAILQ_HEAD(stream_delivery_tailq, stream_delivery);

struct unread_stream {
    struct hash_link link; /* first; the hash of its queue and worker name */
    struct unread_streams *all;
    const struct claim *claim;
    struct stream_delivery_tailq read, unread; /* in flight, oldest first */
    int64_t extended_until;
};

struct unread_streams {
    struct engine *engine;
    struct hash_table streams, deliveries;
};

static uint64_t client_hash(struct span queue, struct span worker) {
    return hash64(worker, hash64(queue, 0));
}

static struct stream_delivery *delivery_of(const struct unread_streams *all, uint64_t id) {
    return (struct stream_delivery *)hash_table_first(&all->deliveries, id);
}

/* -- streams ---------------------------------------------------------------------------------- */

struct unread_streams *unread_streams_new(struct engine *engine) {
    struct unread_streams *all = mem_alloc(sizeof *all);
    all->engine = engine;
    return all;
}

void unread_streams_free(struct unread_streams *all) {
    hash_table_release(&all->streams);
    hash_table_release(&all->deliveries);
    free(all);
}

struct unread_stream *unread_stream_open(struct unread_streams *all, struct span queue,
                                         struct span worker, const struct claim *claim) {
    struct unread_stream *stream = mem_alloc(sizeof *stream);
    stream->all = all;
    stream->claim = claim;
    TAILQ_INIT(&stream->read);
    TAILQ_INIT(&stream->unread);
    hash_table_add(&all->streams, &stream->link, client_hash(queue, worker));
    return stream;
}

static void free_deliveries(struct unread_streams *all, struct stream_delivery_tailq *list) {
    for (struct stream_delivery *d = TAILQ_FIRST(list), *next; d != NULL; d = next) {
        next = TAILQ_NEXT(d, in_stream);
        hash_table_remove(&all->deliveries, &d->link);
        free(d);
    }
}

void unread_stream_close(struct unread_stream *stream) {
    if (stream == NULL)
        return;
    free_deliveries(stream->all, &stream->read);
    free_deliveries(stream->all, &stream->unread);
    hash_table_remove(&stream->all->streams, &stream->link);
    free(stream);
}

/* -- deliveries ------------------------------------------------------------------------------- */

void unread_note_deliveries(struct unread_stream *stream, int64_t now, const uint64_t *ids,
                            size_t n) {
    for (size_t i = 0; i < n; i++) {
        struct stream_delivery *d = mem_alloc(sizeof *d);
        d->stream = stream;
        d->delivered_at = now;
        d->lease = engine_claim_info(stream->all->engine, ids[i]).lease;
        TAILQ_INSERT_TAIL(&stream->unread, d, in_stream);
        hash_table_add(&stream->all->deliveries, &d->link, ids[i]);
    }
}

/* U4 */
static void limit_extensions(struct unread_stream *stream, int64_t now) {
    stream->extended_until = MIN(stream->extended_until, now + stream->claim->lease_ms);
}

void unread_note_end(struct unread_stream *stream, int64_t now, uint64_t id) {
    struct stream_delivery *d = delivery_of(stream->all, id);
    assert(d != NULL && d->stream == stream);
    TAILQ_REMOVE(d->is_read ? &stream->read : &stream->unread, d, in_stream);
    if (d->is_read && TAILQ_EMPTY(&stream->read))
        limit_extensions(stream, now);
    hash_table_remove(&stream->all->deliveries, &d->link);
    free(d);
}

/* U2, U3 */
int64_t unread_renewal(const struct unread_streams *all, int64_t now, uint64_t id) {
    const struct stream_delivery *d = delivery_of(all, id);
    if (d == NULL || d->is_read)
        return 0;
    const int64_t until = MIN(d->stream->extended_until, now + d->stream->claim->lease_ms);
    return MIN(until, d->delivered_at + UNREAD_MAX_MS);
}

static void correct_times(struct unread_stream *stream, int64_t now) {
    limit_extensions(stream, now);
    for (struct stream_delivery *d = TAILQ_FIRST(&stream->unread); d; d = TAILQ_NEXT(d, in_stream))
        d->delivered_at = MIN(d->delivered_at, now);
}

void unread_correct_times(struct unread_streams *all, int64_t now) {
    for (uint32_t i = 0; i < all->streams.bucket_count; i++) {
        for (struct hash_link *l = all->streams.buckets[i]; l != NULL; l = l->next)
            correct_times((struct unread_stream *)l, now);
    }
}

/* -- settlements ------------------------------------------------------------------------------ */

/* U1 */
static void read_through(const struct stream_delivery *last) {
    struct unread_stream *stream = last->stream;
    while (!last->is_read) {
        struct stream_delivery *d = TAILQ_FIRST(&stream->unread);
        TAILQ_REMOVE(&stream->unread, d, in_stream);
        TAILQ_INSERT_TAIL(&stream->read, d, in_stream);
        d->is_read = true;
    }
}

static void note_extension(struct unread_stream *stream, int64_t until) {
    stream->extended_until = MAX(stream->extended_until, until);
}

struct past_extension {
    struct unread_streams *all;
    struct span queue;
    uint32_t lease;
    int64_t until;
};

static void on_history_entry(void *ctx, const struct history_entry *entry) {
    const struct past_extension *x = ctx;
    if (entry->event != EVENT_CLAIMED || entry->attempt != x->lease || entry->worker.n == 0)
        return;
    const uint64_t client = client_hash(x->queue, entry->worker);
    for (struct hash_link *l = hash_table_first(&x->all->streams, client); l;
         l = hash_table_next(l))
        note_extension((struct unread_stream *)l, x->until);
}

/* U5. The message's history has the worker name, also after a restart. Returns false if it cannot be read now. */
static bool note_past_extension(struct unread_streams *all, int64_t now, struct span queue,
                                const struct settle *item) {
    struct past_extension x = {
        .all = all, .queue = queue, .lease = item->lease, .until = now + item->lease_ms};
    uint32_t omitted;
    return engine_prefetch(all->engine, &item->id, 1, PREFETCH_VIEW) &&
           engine_history(all->engine, queue, item->id, on_history_entry, &x, &omitted) == OK;
}

void unread_note_settlements(struct unread_streams *all, int64_t now, struct span queue,
                             const struct settle *items, size_t n) {
    if (all->streams.count == 0)
        return;
    bool has_read_history = false; /* one is enough to identify the client */
    for (const struct settle *item = items; item < items + n; item++) {
        const struct stream_delivery *d = delivery_of(all, item->id);
        if (d != NULL && d->lease == item->lease) {
            read_through(d);
            if (item->action == SETTLE_EXTEND)
                note_extension(d->stream, now + item->lease_ms);
        } else if (item->action == SETTLE_EXTEND && !has_read_history) {
            has_read_history = note_past_extension(all, now, queue, item);
        }
    }
}
