#include "engine/inspect/search/neighbors.h"

#include "base/hash.h"
#include "base/mem.h"
#include "model/source_record.h"

#include <stdlib.h>
#include <sys/param.h>

enum { WINDOWS_MAX = 16 }; /* each may cost a round trip */

struct failure {
    uint64_t stream; /* the hash of topic, partition and consumer */
    struct record_address address;
    char *topic;
    uint64_t id, payload_hash;
    bool is_sampled, is_verified;
};

struct choice {
    struct failure *anchor;
    int64_t offset;
    uint64_t next_id; /* 0 for the anchor itself */
};

struct neighbors {
    struct buf failures, choices, addresses;
    size_t failure_count, sampled_count;
    size_t accepted_count; /* the choices that neighbors_accept has passed */
};

struct neighbors *neighbors_new(void) {
    struct neighbors *n = mem_alloc(sizeof *n);
    n->failures.max = n->choices.max = n->addresses.max = SIZE_MAX;
    return n;
}

void neighbors_free(struct neighbors *n) {
    const struct failure *failures = (const void *)n->failures.p;
    for (size_t i = 0; i < n->failure_count; i++)
        free(failures[i].topic);
    buf_release(&n->failures);
    buf_release(&n->choices);
    buf_release(&n->addresses);
    free(n);
}

void neighbors_add_failure(struct neighbors *n, uint64_t id, struct span provenance,
                           struct span payload, bool is_sampled) {
    struct source_origin o;
    if (!source_origin_unpack(provenance, &o) || o.topic.n == 0 || o.offset < 0 ||
        o.partition < 0 || o.partition > INT32_MAX)
        return;
    struct failure f = {.stream = hash64(o.topic, hash64(o.consumer, (uint64_t)o.partition)),
                        .address = {o.topic, (int32_t)o.partition, o.offset},
                        .id = id,
                        .payload_hash = hash64(payload, 0),
                        .is_sampled = is_sampled};
    f.topic = spans_keep(&f.address.topic, 1);
    buf_add(&n->failures, &f, sizeof f);
    n->failure_count++;
    n->sampled_count += is_sampled;
}

static int compare_newest_first(const void *pa, const void *pb) {
    const struct failure *a = pa, *b = pb;
    if (a->stream != b->stream)
        return a->stream < b->stream ? -1 : 1;
    return (a->address.offset < b->address.offset) - (a->address.offset > b->address.offset);
}

/* Walks backward through one partition. */
struct walk {
    struct failure *anchor;
    const struct failure *next,
        *end; /* the nearest failure at or after `offset`; the end of all failures */
    int64_t offset;
};

/* Moves to the previous offset without a failure. False if none is known. */
static bool walk_back(struct walk *w, bool has_oldest) {
    for (; w->next + 1 < w->end && w->next[1].stream == w->next->stream; w->next++) {
        if (w->next[1].address.offset < w->offset - 1)
            return w->offset-- > 0;
        w->offset = w->next[1].address.offset;
    }
    return has_oldest && w->offset-- > 0;
}

static void add_choice(struct neighbors *n, const struct walk *w, uint64_t next_id) {
    const struct choice choice = {w->anchor, w->offset, next_id};
    buf_add(&n->choices, &choice, sizeof choice);
}

void neighbors_choose(struct neighbors *n, size_t count_max, bool has_oldest) {
    if (n->sampled_count == 0)
        return;
    struct failure *failures = (void *)n->failures.p, *end = failures + n->failure_count;
    qsort(failures, n->failure_count, sizeof *failures, compare_newest_first);
    const size_t windows = MIN(n->sampled_count, WINDOWS_MAX);
    struct walk w = {0};
    size_t rank = 0, window = 0, count = 0;
    for (struct failure *f = failures; f < end; f++) {
        if (!f->is_sampled || rank++ * windows / n->sampled_count < window)
            continue;
        if (window++ == 0 ||
            f > w.next) { /* otherwise, the previous window has reached it, and is extended */
            w = (struct walk){.anchor = f, .next = f, .end = end, .offset = f->address.offset};
            add_choice(n, &w, 0);
        }
        for (; count < count_max * window / windows && walk_back(&w, has_oldest); count++)
            add_choice(n, &w, w.next->id);
    }
    const struct choice *choices = (const void *)n->choices.p;
    for (size_t i = n->choices.n / sizeof *choices; i-- > 0;) {
        struct record_address address = choices[i].anchor->address;
        address.offset = choices[i].offset;
        buf_add(&n->addresses, &address, sizeof address);
    }
}

size_t neighbors_addresses(const struct neighbors *n, const struct record_address **ret) {
    *ret = (const void *)n->addresses.p;
    return n->addresses.n / sizeof **ret;
}

uint64_t neighbors_accept(struct neighbors *n, struct span provenance, struct span payload) {
    const struct choice *choices = (const void *)n->choices.p;
    struct source_origin o;
    if (!source_origin_unpack(provenance, &o))
        return 0;
    while (n->accepted_count < n->choices.n / sizeof *choices) {
        const struct choice *c = &choices[n->accepted_count++];
        if (c->offset != o.offset || c->anchor->address.partition != o.partition ||
            !span_equal(c->anchor->address.topic, o.topic))
            continue;
        if (c->next_id == 0)
            c->anchor->is_verified = hash64(payload, 0) == c->anchor->payload_hash;
        return c->anchor->is_verified && !o.is_incomplete ? c->next_id : 0;
    }
    return 0;
}
