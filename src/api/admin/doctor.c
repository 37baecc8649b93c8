/* GET /doctor: the findings of src/doctor/ over a page of queues, some queues a turn. */
#include "alerts/alerts.h"
#include "api/access.h"
#include "api/admin/backup_status.h"
#include "api/admin/view_findings.h"
#include "api/parameters.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "doctor/live/round.h"
#include "doctor/live/server.h"
#include "engine/prefetch.h"
#include "service/cluster.h"

#include <stdlib.h>

struct doctor_work {
    struct work work;
    struct json_writer w;
    uint64_t findings;
    bool has_begun, with_server;
    struct doctor_round round;
};

static void put_finding(void *ctx, const struct finding *f) {
    struct doctor_work *d = ctx;
    view_finding(&d->w, f);
    d->findings++;
}

static void begin_findings(struct doctor_work *d) {
    struct json_writer *w = &d->w;
    json_writer_init(w, d->work.reply.body);
    json_begin(w, '{');
    json_name(w, "findings");
    json_begin(w, '[');
    if (d->with_server) {
        const struct log_identity identity = backup_current_followers(d->work.api, d->round.now);
        server_all_findings(d->round.service, &identity, alerts_describe(d->round.service->alerts),
                            d->round.now, put_finding, d);
    }
    round_find_redrives(&d->round);
    d->has_begun = true;
}

static void end_findings(struct doctor_work *d) {
    struct json_writer *w = &d->w;
    json_end(w, ']');
    view_number(w, "count", d->findings);
    view_text_or_null(w, "next",
                      d->round.is_last || d->round.n == 0
                          ? span_of(NULL, 0)
                          : kept(&d->round.patients[d->round.n - 1].name));
    json_end(w, '}');
}

/* False if a sample is being prefetched. The queue's findings are then withdrawn. */
static bool check_next_queue(struct doctor_work *d) {
    const struct json_writer w = d->w;
    const size_t length = w.out->n, findings = d->findings;
    if (round_check_next_queue(&d->round))
        return true;
    d->w = w;
    w.out->n = length;
    d->findings = findings;
    return false;
}

static bool go_on(struct work *w) {
    struct doctor_work *d = (struct doctor_work *)w;
    struct time_budget budget = engine_budget(d->round.engine);
    d->round.permitted = work_queues(w);
    if (!d->has_begun)
        begin_findings(d);
    while (d->round.seeks_sharers || d->round.checked < d->round.n) {
        if (!budget_take(&budget, COST_READ))
            return false;
        if (d->round.seeks_sharers)
            round_find_sharers(&d->round);
        else if (!check_next_queue(d))
            return false;
    }
    end_findings(d);
    return true;
}

static void doctor_work_free(struct work *w) {
    free(w);
}

void handle_doctor(struct call *c) {
    static const char *const names[] = {"queue", "limit", "after", NULL};
    struct span values[3];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    size_t limit = parameter_number(values[1], "limit", 1, QUEUES_MOST, QUEUES_MOST, errors);
    if (!call_is_valid(c) || !call_require_if_named(c, ACTION_MONITOR, values[0]) ||
        !call_require_if_named(c, ACTION_MONITOR, values[2]))
        return;
    if (service_is_hung(c->service)) {
        hung_disk_reply(&c->reply);
        return;
    }
    if (!barrier_may_answer(&c->service->barrier)) { /* the state of the queues may be stale */
        struct cluster_view view;
        c->service->cluster->look(c->service, &view);
        cluster_findings_reply(&view, &c->reply);
        return;
    }

    struct doctor_work *d = mem_alloc(sizeof *d);
    *d = (struct doctor_work){
        .work = {.api = c->api, .principal = c->principal},
        .with_server = values[0].n == 0 && values[2].n == 0 && call_queues(c).n == 0,
        .round = {.service = c->service,
                  .add_alerts = alerts_applying_to,
                  .engine = call_engine(c),
                  .now = c->now,
                  .started_at = c->api->started_at,
                  .limit = limit,
                  .found = put_finding,
                  .ctx = d},
    };
    d->round.permitted = work_queues(&d->work);
    enum err e = round_select(&d->round, values[0], values[2]);
    if (e != OK) {
        reply_error(&c->reply, e);
        free(d);
        return;
    }
    c->skips_commit = c->service->cluster != NULL; /* Kafka may have failed a moment ago */
    d->work.step = go_on;
    d->work.release = doctor_work_free;
    work_begin(c, &d->work);
}
