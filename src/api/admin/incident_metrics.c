#include "api/admin/incident_metrics.h"

#include "alerts/alerts.h"
#include "api/access.h"
#include "api/admin/metrics.h"
#include "engine/health.h"
#include "engine/queues.h"
#include "service/service.h"

#include <inttypes.h>

enum { SAMPLES_BYTES_MAX = 4 * 1024 * 1024 };

struct incident_samples {
    const struct service *service;
    int64_t now;
    struct span permitted;
    struct buf pages, snoozes;
};

static const struct {
    const char *name, *help;
} pages =
    {"nixie_queue_incidents",
     "Open incidents, with a series for each page of the alert objective; by kind and page id."},
  snoozes = {"nixie_queue_alerts_snoozed",
             "1 if the queue's alerts are snoozed. Only for queues with open incidents."};

static void begin_sample(const char *name, struct span queue, struct buf *out) {
    buf_printf(out, "%s{queue=\"", name);
    add_escaped(out, queue);
    buf_add_byte(out, '"');
}

/* The labels stay the same while a page is open. Any other would make Prometheus fire again. */
static void put_pages(struct span queue, struct incident_list list, struct buf *out) {
    for (size_t i = 0; i < list.count; i++) {
        const struct objective_incident *incident = &list.items[i];
        size_t count = 0;
        bool is_first = true;
        for (size_t k = 0; k < list.count; k++) {
            const bool shares_page = list.items[k].page == incident->page;
            count += shares_page;
            is_first &= !shares_page || k >= i;
        }
        if (!is_first)
            continue;
        begin_sample(pages.name, queue, out);
        buf_printf(out, ",kind=\"%s\",page=\"%" PRIu64 "\"} %zu\n",
                   incident_kind_name(incident_first_kind(incident)), incident->page, count);
    }
}

static bool sample_queue(void *ctx, const struct queue_view *q) {
    struct incident_samples *s = ctx;
    if (q->deleted_at != 0 || !queue_patterns_match(s->permitted, q->name))
        return true;
    const struct incident_list list = engine_incidents(s->service->engine, q->name);
    if (list.count == 0)
        return true;
    put_pages(q->name, list, &s->pages);
    begin_sample(snoozes.name, q->name, &s->snoozes);
    buf_printf(&s->snoozes, "} %d\n",
               alerts_snoozed_until(s->service->alerts, q->name, s->now) != 0);
    return s->pages.n < SAMPLES_BYTES_MAX;
}

void incident_metrics_put(const struct service *s, int64_t now, struct span permitted,
                          struct buf *out) {
    struct incident_samples samples = {.service = s,
                                       .now = now,
                                       .permitted = permitted,
                                       .pages.max = SIZE_MAX,
                                       .snoozes.max = SIZE_MAX};
    engine_queues_in(s->engine, &(struct queue_range){0}, sample_queue, &samples);
    if (samples.pages.n > 0) {
        put_head(out, pages.name, "gauge", pages.help);
        buf_add_span(out, buf_span(&samples.pages));
        put_head(out, snoozes.name, "gauge", snoozes.help);
        buf_add_span(out, buf_span(&samples.snoozes));
    }
    buf_release(&samples.pages);
    buf_release(&samples.snoozes);
}
