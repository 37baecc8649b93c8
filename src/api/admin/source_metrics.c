#include "api/admin/source_metrics.h"

#include "api/admin/credential_metrics.h"
#include "api/admin/metrics.h"
#include "base/json.h"
#include "model/access.h"

#include <inttypes.h>

enum series {
    LAG,
    OLDEST,
    FAILING,
    WARNING,
    PAUSED,
    FULL,
    UNSENT,
    STALLED,
    COLLECTED,
    CONSUMED,
    SENT,
    LOST,
    ERRORS
};

static const struct {
    const char *name, *type, *help;
} series[] = {
    [LAG] = {"nixie_source_lag", "gauge", "Records still to be read from the broker."},
    [OLDEST] = {"nixie_source_oldest_seconds", "gauge",
                "Age of the oldest row that waits in an outbox."},
    [FAILING] = {"nixie_source_failing", "gauge", "1 while reading, sending or watching fails."},
    [WARNING] = {"nixie_source_warning", "gauge", "1 while a problem affects part of the source."},
    [PAUSED] = {"nixie_source_paused", "gauge", "1 if it is paused or outbound work is off."},
    [FULL] = {"nixie_source_full", "gauge", "1 while the disk, memory or backlog is full."},
    [UNSENT] = {"nixie_source_unsent", "gauge",
                "Redriven letters that the broker has not confirmed."},
    [STALLED] = {"nixie_source_stalled_partitions", "gauge",
                 "Stalled partitions of watched groups."},
    [COLLECTED] = {"nixie_source_collected_total", "counter", "Dead letters collected."},
    [CONSUMED] = {"nixie_source_consumed_total", "counter", "Live records consumed."},
    [SENT] = {"nixie_source_sent_total", "counter", "Records that the broker has confirmed."},
    [LOST] = {"nixie_source_lost_total", "counter", "Records that the broker removed unread."},
    [ERRORS] = {"nixie_source_errors_total", "counter", "Failed connections and requests."},
};
enum { SERIES_COUNT = sizeof series / sizeof series[0] };

struct sample {
    const char *name, *kind;
    int64_t values[SERIES_COUNT]; /* -1: unknown */
};

static struct sample sample_of(const struct source_status *s, int64_t now) {
    struct json_error error;
    struct json *stalls = json_parse(s->stalls, &error);
    const size_t stalled = json_count(stalls);
    json_free(stalls);
    return (struct sample){
        s->name,
        s->kind,
        {
            [LAG] = s->lag,
            [OLDEST] = s->is_outbox && s->lag >= 0 ? source_oldest_seconds(s, now) : -1,
            [FAILING] = s->state == SOURCE_FAILING,
            [WARNING] = s->warning[0] != '\0',
            [PAUSED] = s->is_paused,
            [FULL] = s->state == SOURCE_FULL,
            [UNSENT] = (int64_t)s->unsent,
            [STALLED] = (int64_t)stalled,
            [COLLECTED] = (int64_t)s->totals.collected,
            [CONSUMED] = (int64_t)s->totals.consumed,
            [SENT] = (int64_t)s->totals.sent,
            [LOST] = (int64_t)s->totals.lost,
            [ERRORS] = (int64_t)s->totals.errors,
        }};
}

static void put_series(size_t which, const struct sample *samples, size_t count, struct buf *out) {
    put_head(out, series[which].name, series[which].type, series[which].help);
    for (const struct sample *s = samples; s < samples + count; s++) {
        if (s->values[which] < 0)
            continue;
        buf_printf(out, "%s{source=\"", series[which].name);
        add_escaped(out, span_str(s->name));
        buf_printf(out, "\",kind=\"%s\"} %" PRId64 "\n", s->kind, s->values[which]);
    }
}

void source_metrics_put(const struct sources *all, struct span permitted, int64_t now,
                        struct buf *out) {
    struct buf samples;
    struct source_status status;
    buf_init(&samples, SIZE_MAX);
    for (size_t i = 0; sources_status_at(all, i, &status); i++) {
        if (!queue_patterns_match(permitted, span_str(status.name)))
            continue;
        const struct sample sample = sample_of(&status, now);
        buf_add(&samples, &sample, sizeof sample);
    }
    for (size_t i = 0; samples.n > 0 && i < SERIES_COUNT; i++)
        put_series(i, (const void *)samples.p, samples.n / sizeof(struct sample), out);
    buf_release(&samples);
    credential_metrics_put(all, permitted, out);
}
