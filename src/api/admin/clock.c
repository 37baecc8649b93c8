/* The server's clock and the holds on retention (docs/operations/damaged-data.md#a-wrong-clock): routes and metrics. */
#include "api/admin/clock.h"

#include "api/admin/metrics.h"
#include "api/front.h"
#include "api/view.h"
#include "doctor/live/clock.h"
#include "engine/clock_guard.h"
#include "service/cluster.h"

#include <stdlib.h>

static bool has_restore_hold(const struct clock_status *status) {
    return status->is_restored || status->holds_outbound;
}

/* -- routes ---------------------------------------------------------------------------------- */

void handle_clock(struct call *c) {
    const struct clock_status status = engine_clock_status(call_engine(c));
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_time(&w, "server_time", service_now(c->service));
    view_time(&w, "system_time", service_system_time(c->service));
    view_number(&w, "ahead_seconds", (uint64_t)c->service->clock.ahead_ms / 1000);
    view_time_or_null(&w, "grace_until", status.grace_until);
    view_number(&w, "jump_seconds", (uint64_t)status.jump_ms / 1000);
    view_flag(&w, "ahead_of_cluster", status.is_disputed);
    view_flag(&w, "restore_hold", has_restore_hold(&status));
    view_flag(&w, "correcting", status.is_correcting);
    json_end(&w, '}');
    c->reply.status = 200;
}

static void release(struct call *c, const struct act *act) {
    const struct clock_status status = engine_clock_status(call_engine(c));
    if (status.grace_since != 0 || has_restore_hold(&status))
        engine_clock_release(call_engine(c), c->now, act);
}

static void reset(struct call *c, const struct act *act) {
    struct service *s = c->service;
    if (s->clock.ahead_ms == 0)
        return;
    s->now = c->now = engine_clock_reset(s->engine, &s->clock, act);
    s->is_time_reset = true;
}

static void handle_change(struct call *c, void (*change)(struct call *c, const struct act *act)) {
    static const char *const names[] = {"reason", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (json != NULL && !json_is(json, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    if (call_actor(c, &act.actor) && call_is_valid(c)) {
        change(c, &act);
        handle_clock(c);
    }
}

void handle_clock_release(struct call *c) {
    handle_change(c, release);
}

void handle_clock_reset(struct call *c) {
    handle_change(c, reset);
}

/* -- metrics --------------------------------------------------------------------------------- */

void metrics_put_clock(struct buf *out, const struct service *s) {
    const struct clock_status status = engine_clock_status(s->engine);
    put_one(out, "nixie_clock_set_back_total", "counter",
            "Backward steps of the system clock by a second or more.", s->clock.times_back);
    put_one(out, "nixie_clock_set_forward_total", "counter",
            "Forward steps of the system clock by a second or more, including suspends.",
            s->clock.times_forward);
    put_one(out, "nixie_clock_ahead_seconds", "gauge",
            "Offset of server time from the system clock after a backward step.",
            (uint64_t)s->clock.ahead_ms / 1000);
    put_one(out, "nixie_clock_grace", "gauge",
            "1 while retention waits after a clock jump or a long downtime.",
            status.grace_since != 0);
    put_one(out, "nixie_restore_hold", "gauge",
            "1 while the retention, sources or webhooks of a restored server wait for an operator.",
            has_restore_hold(&status));
    struct cluster_view view;
    const struct cluster_node *node = clock_farthest_node(s, &view);
    put_one(out, "nixie_clock_skew_seconds", "gauge",
            "Largest difference between the system clock and that of another cluster node.",
            node != NULL ? (uint64_t)llabs(node->clock_offset_ms) / 1000 : 0);
}
