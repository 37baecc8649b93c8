/* Shared by the two parts of GET /metrics: per-queue series (metrics.c) and server-wide series
 * (metrics_server.c). */
#pragma once

#include "base/bytes.h"

struct call;
struct engine_stats;
struct service;

/* Loop thread. The server's series include the cluster's. */
void metrics_put_server(const struct call *c, const struct engine_stats *stats, struct buf *out);
void metrics_put_cluster(struct buf *out, const struct service *s);
/* Slow: not for the loop thread. */
void metrics_put_descriptors(struct buf *out);

/* -- the Prometheus text format -------------------------------------------------------------- */

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

static inline void put_head(struct buf *out, const char *name, const char *type, const char *help) {
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static inline void put_one(struct buf *out, const char *name, const char *type, const char *help,
                           uint64_t value) {
    put_head(out, name, type, help);
    buf_add_str(out, name);
    buf_add_byte(out, ' ');
    buf_add_u64(out, value);
    buf_add_byte(out, '\n');
}

static inline void add_seconds(struct buf *out, uint64_t us) {
    buf_printf(out, "%llu.%06u", (unsigned long long)(us / 1000000), (unsigned)(us % 1000000));
}

static inline void put_seconds(struct buf *out, const char *name, const char *help, uint64_t us) {
    put_head(out, name, "gauge", help);
    buf_printf(out, "%s ", name);
    add_seconds(out, us);
    buf_add_byte(out, '\n');
}

static inline void add_escaped(struct buf *out, struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == '\n') {
            buf_add(out, "\\n", 2);
            continue;
        }
        if (text.p[i] == '"' || text.p[i] == '\\')
            buf_add_byte(out, '\\');
        buf_add_byte(out, text.p[i]);
    }
}
