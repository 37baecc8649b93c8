#include "alerts/source_alerts.h"

#include <inttypes.h>

enum { NAME_BYTES_SHOWN = 255 };

static bool is_met(const struct alert *a, const struct alert_told *t,
                   const struct source_status *s) {
    if (a->kind == ALERT_SOURCE_FAILING)
        return s->state == SOURCE_FAILING || s->warning[0] != '\0';
    if (a->kind == ALERT_SOURCE_LAG)
        return s->lag >= a->records;
    if (a->kind == ALERT_SOURCE_LOST) /* the total restarts when the source is replaced */
        return s->totals.lost > 0 && s->totals.lost != t->lost;
    return !span_equal_str(s->stalls, "[]");
}

bool source_alert_is_due(const struct alert *a, struct alert_told *t, const struct source_status *s,
                         int64_t now) {
    if (s == NULL || !is_met(a, t, s))
        t->met_since = 0;
    else if (t->met_since == 0)
        t->met_since = now;
    return t->met_since != 0 && now - t->met_since >= a->after_ms;
}

void source_alert_summary(const struct alert *a, const struct source_status *s, size_t stalls,
                          struct buf *out) {
    if (a->kind == ALERT_SOURCE_FAILING && s->state == SOURCE_FAILING)
        buf_printf(out, ": the source is failing: %s", s->error);
    else if (a->kind == ALERT_SOURCE_FAILING)
        buf_printf(out, ": the source has a warning: %s", s->warning);
    else if (a->kind == ALERT_SOURCE_LAG)
        buf_printf(out, ": the source is %s and has %" PRId64 " records to read",
                   source_state_name(s->state), s->lag);
    else if (a->kind == ALERT_SOURCE_LOST)
        buf_printf(out, ": %s: %" PRIu64, source_loss_text(s), s->totals.lost);
    else
        buf_printf(out, ": stalled partitions of watched consumer groups: %zu", stalls);
}

void source_alert_put_status(const struct source_status *s, struct json_writer *w) {
    json_name(w, "source");
    json_begin(w, '{');
    json_name(w, "kind");
    json_put_str(w, s->kind);
    json_name(w, "state");
    json_put_str(w, source_state_name(s->state));
    json_name(w, "lag");
    if (s->lag >= 0)
        json_put_i64(w, s->lag);
    else
        json_put_null(w);
    json_name(w, "lost");
    json_put_u64(w, s->totals.lost);
    json_end(w, '}');
}

static void put_stall(const struct json *stall, struct json_writer *w) {
    static const char *const members[] = {"group", "topic", "partition", "offset", "lag"};
    json_begin(w, '{');
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const struct json *v = json_get(stall, members[i]);
        json_name(w, members[i]);
        if (json_is(v, JSON_STRING))
            json_put_string(w, span_cut_utf8(json_string(v), NAME_BYTES_SHOWN));
        else if (json_is(v, JSON_INTEGER))
            json_put_i64(w, json_integer(v));
        else
            json_put_null(w);
    }
    json_end(w, '}');
}

size_t source_alert_put_stalls(const struct source_status *s, size_t max, struct json_writer *w) {
    struct json_error error;
    struct json *stalls = json_parse(s->stalls, &error);
    const size_t count = json_count(stalls);
    for (size_t i = 0; i < count && i < max; i++)
        put_stall(json_at(stalls, i), w);
    json_free(stalls);
    return count;
}
