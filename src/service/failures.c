#include "service/failures.h"

#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"

#include <stdlib.h>

enum { PEER_BYTES = 64, TEXT_BYTES = 200, SUM_FACTOR = 6 };

struct text {
    size_t n;
    uint8_t p[TEXT_BYTES];
};

/* Failures that differ in nothing but numbers: ids, ports, sizes. */
struct kind {
    uint64_t hash;
    int64_t told_at, last_at, sum_ms;
    uint64_t more; /* since told_at */
    /* Of the latest: */
    const char *protocol;
    char peer[PEER_BYTES];
    struct text user, what, why;
    unsigned code;
    bool is_warning;
};

struct failures {
    struct kind kinds[FAILURE_KINDS];
    size_t count;
    uint64_t others; /* there was no room for their kind */
    int64_t others_at;
};

/* -- kinds ----------------------------------------------------------------------------------- */

/* Appends all but digits, for the hash. */
static size_t add_plain(uint8_t *out, size_t n, size_t most, struct span s) {
    for (size_t i = 0; i < s.n && n < most; i++) {
        if (s.p[i] < '0' || s.p[i] > '9')
            out[n++] = s.p[i];
    }
    if (n < most)
        out[n++] = 0;
    return n;
}

/* Without the port, which each connection has another of. */
static struct span host_of(const char *peer) {
    const char *colon = strrchr(peer, ':');
    return span_of(peer, colon != NULL ? (size_t)(colon - peer) : strlen(peer));
}

static uint64_t hash_of(const struct failed_request *f) {
    uint8_t text[1024];
    struct span host = host_of(f->peer);
    size_t n = host.n < PEER_BYTES ? host.n : PEER_BYTES;
    memcpy(text, host.p, n);
    n = add_plain(text, n, sizeof text, span_str(f->protocol));
    n = add_plain(text, n, sizeof text, f->user);
    n = add_plain(text, n, sizeof text, f->why);
    n = add_plain(text, n, sizeof text, f->what);
    return hash64(span_of(text, n), f->code);
}

static void keep(struct text *t, struct span s) {
    s = span_cut_utf8(s, sizeof t->p);
    t->n = s.n;
    if (s.n > 0)
        memcpy(t->p, s.p, s.n);
}

static void keep_latest(struct kind *k, const struct failed_request *f) {
    size_t n = strnlen(f->peer, sizeof k->peer - 1);
    memcpy(k->peer, f->peer, n);
    k->peer[n] = '\0';
    keep(&k->user, f->user);
    keep(&k->what, f->what);
    keep(&k->why, f->why);
    k->protocol = f->protocol;
    k->code = f->code;
    k->is_warning = f->is_warning;
}

/* -- lines ----------------------------------------------------------------------------------- */

static void tell(const struct kind *k, uint64_t more, int64_t ms) {
    const struct log_field fields[] = {
        {.name = "protocol", .text = span_str(k->protocol)},
        {.name = "peer", .text = span_str(k->peer)},
        {.name = "user", .text = span_of(k->user.p, k->user.n)},
        {.name = "request", .text = span_of(k->what.p, k->what.n)},
        {.name = "status", .number = k->code},
        {.name = "why", .text = span_of(k->why.p, k->why.n)},
        {.name = "repeated", .number = more},
        {.name = "seconds", .number = (uint64_t)(ms + 999) / 1000},
    };
    log_fields(k->is_warning ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "request failed", fields,
               more > 0 ? 8 : 6);
}

static void tell_sum(struct kind *k, int64_t now) {
    tell(k, k->more, now - k->told_at);
    k->told_at = now;
    k->more = 0;
    k->sum_ms = k->sum_ms * SUM_FACTOR;
    if (k->sum_ms > FAILURE_SUM_MAX_MS)
        k->sum_ms = FAILURE_SUM_MAX_MS;
}

static void tell_others(struct failures *f, int64_t now) {
    log_info("%llu more requests failed in %lld s, with too many distinct errors to list",
             (unsigned long long)f->others, (long long)(now - f->others_at + 999) / 1000);
    f->others = 0;
}

/* -- the table ------------------------------------------------------------------------------- */

static struct kind *find(struct failures *f, uint64_t hash) {
    for (size_t i = 0; i < f->count; i++) {
        if (f->kinds[i].hash == hash)
            return &f->kinds[i];
    }
    return NULL;
}

void failures_tell(struct failures *f, int64_t now, const struct failed_request *failure) {
    uint64_t hash = hash_of(failure);
    struct kind *k = find(f, hash);
    if (k != NULL) {
        k->more++;
        k->last_at = now;
        keep_latest(k, failure);
        return;
    }
    if (f->count == FAILURE_KINDS) {
        if (f->others++ == 0)
            f->others_at = now;
        return;
    }
    k = &f->kinds[f->count++];
    *k = (struct kind){.hash = hash, .told_at = now, .last_at = now, .sum_ms = FAILURE_SUM_MS};
    keep_latest(k, failure);
    tell(k, 0, 0);
}

void failures_turn(struct failures *f, int64_t now) {
    for (size_t i = 0; i < f->count;) {
        struct kind *k = &f->kinds[i];
        if (k->more > 0 && now - k->told_at >= k->sum_ms)
            tell_sum(k, now);
        if (k->more == 0 && now - k->last_at >= FAILURE_FORGET_MS)
            *k = f->kinds[--f->count];
        else
            i++;
    }
    if (f->others > 0 && now - f->others_at >= FAILURE_FORGET_MS)
        tell_others(f, now);
}

struct failures *failures_new(void) {
    return mem_alloc(sizeof(struct failures));
}

void failures_free(struct failures *f, int64_t now) {
    if (f == NULL)
        return;
    for (size_t i = 0; i < f->count; i++) {
        if (f->kinds[i].more > 0)
            tell_sum(&f->kinds[i], now);
    }
    if (f->others > 0)
        tell_others(f, now);
    free(f);
}
