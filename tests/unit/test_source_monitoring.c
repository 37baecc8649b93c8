#include "alerts/source_alerts.h"
#include "check.h"
#include "doctor/live/sources.h"

static struct source_status healthy(void) {
    return (struct source_status){.name = "orders",
                                  .kind = "kafka",
                                  .state = SOURCE_RUNNING,
                                  .error = "",
                                  .warning = "",
                                  .stalls = span_str("[]")};
}

static void add_code(void *ctx, const struct finding *f) {
    buf_add_str(ctx, f->code);
}

static bool has_findings(const struct source_status *s, const char *codes) {
    struct buf found;
    buf_init(&found, SIZE_MAX);
    source_findings(s, add_code, &found);
    bool is_equal = span_equal_str(buf_span(&found), codes);
    buf_release(&found);
    return is_equal;
}

static void lag_must_last_without_interruption(void) {
    const struct alert a = {
        .kind = ALERT_SOURCE_LAG, .records = ALERT_LAG_DEFAULT, .after_ms = 100};
    struct alert_told t = {0};
    struct source_status below = healthy(), above = healthy();
    below.lag = ALERT_LAG_DEFAULT - 1;
    above.lag = ALERT_LAG_DEFAULT;
    CHECK(!source_alert_is_due(&a, &t, &above, 1000));
    CHECK(!source_alert_is_due(&a, &t, &below, 1100));
    CHECK(!source_alert_is_due(&a, &t, &above, 1200));
    CHECK(!source_alert_is_due(&a, &t, &above, 1299));
    CHECK(source_alert_is_due(&a, &t, &above, 1300));
    CHECK(!source_alert_is_due(&a, &t, NULL, 1400));
    CHECK(has_findings(&below, "") && has_findings(&above, "D62"));
}

static void a_loss_is_reported_once(void) {
    struct alert a = {.kind = ALERT_SOURCE_LOST};
    struct alert_list list = {.items = &a, .count = 1, .references = 2};
    struct source_status s = healthy();
    struct watch *w = watch_new(&(struct queue_view){.name = span_str("orders")});
    w->alerts = &list;
    w->source = &s;
    for (int i = 0; i < 2; i++) {
        CHECK(!source_alert_is_due(&a, &w->told[0], &s, 1000));
        s.totals.lost++;
        CHECK(source_alert_is_due(&a, &w->told[0], &s, 1000));
        watch_told(w, 0, &(struct queue_view){0}, 1000);
    }
    CHECK(has_findings(&s, "D63"));
    watch_free(w);
}

static void only_a_stall_or_a_recent_loss_pages(void) {
    enum { LOST_AT = 1000, RECENT_MS = 30 * 60000 };
    static const struct {
        enum source_state state;
        bool is_stalled;
        const char *warning;
        uint64_t lost;
        int64_t now;
        const char *codes;
    } rows[] = {
        {SOURCE_RUNNING, false, "no queue matches x", 0, LOST_AT, ""},
        {SOURCE_RUNNING, true, "ACCESS_REFUSED", 0, LOST_AT, "D60"},
        {SOURCE_RUNNING, true, "", 0, LOST_AT, ""},
        {SOURCE_FULL, true, "cannot commit offsets", 0, LOST_AT, ""},
        {SOURCE_FAILING, false, "", 0, LOST_AT, "D60"},
        {SOURCE_RUNNING, false, "", 3, LOST_AT + RECENT_MS - 1, "D63"},
        {SOURCE_RUNNING, false, "", 3, LOST_AT + RECENT_MS, ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct source_status s = healthy();
        s.state = rows[i].state;
        s.is_stalled = rows[i].is_stalled;
        s.warning = rows[i].warning;
        s.totals = (struct source_totals){.lost = rows[i].lost, .lost_at = LOST_AT};
        struct buf found = {.max = SIZE_MAX};
        source_alert_findings(&s, rows[i].now, add_code, &found);
        CHECK(span_equal_str(buf_span(&found), rows[i].codes));
        buf_release(&found);
    }
}

#define STALL "\"group\":\"g\",\"topic\":\"t\",\"partition\":1,\"offset\":2,\"lag\":3"

static void stalls_are_reported_without_their_records(void) {
    const struct alert a = {.kind = ALERT_CONSUMER_STALLED};
    struct alert_told t = {0};
    struct source_status s = healthy();
    CHECK(!source_alert_is_due(&a, &t, &s, 1000));
    s.stalls = span_str("[{" STALL ",\"records\":[\"private\"]},{" STALL "}]");
    CHECK(source_alert_is_due(&a, &t, &s, 1000) && has_findings(&s, "D64"));
    struct buf out;
    struct json_writer w;
    buf_init(&out, SIZE_MAX);
    json_writer_init(&w, &out);
    CHECK_EQ(source_alert_put_stalls(&s, 1, &w), 2);
    CHECK(span_equal_str(buf_span(&out), "{" STALL "}"));
    buf_release(&out);
}

int main(void) {
    RUN(lag_must_last_without_interruption);
    RUN(a_loss_is_reported_once);
    RUN(only_a_stall_or_a_recent_loss_pages);
    RUN(stalls_are_reported_without_their_records);
    return check_done();
}
