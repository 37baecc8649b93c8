/* The translation of the setting `pager`. It is tested without a server, which would call PagerDuty. */
#include "check.h"

#include "alerts/routing.h"

#define KEY "0123456789abcdef0123456789abcdef"

static void check_only_alert(const struct buf *list, enum alert_kind kind) {
    struct alert alerts[2];
    CHECK_EQ(alerts_read(buf_span(list), alerts, 2), 1);
    CHECK_EQ(alerts[0].kind, kind);
    CHECK_EQ(alerts[0].format, ALERT_PAGERDUTY);
    CHECK(strcmp(alerts[0].url, "https://events.pagerduty.com/v2/enqueue") == 0);
    CHECK(strcmp(alerts[0].routing_key, KEY) == 0);
}

static void a_key_alone_selects_the_events_api(void) {
    const struct alerts_settings settings = {.receivers[RECEIVER_PAGER] =
                                                 span_str("pagerduty:" KEY)};
    struct alert_routing routing;
    alert_routing_init(&routing, &settings);
    check_only_alert(&routing.queues, ALERT_OBJECTIVE);
    check_only_alert(&routing.server, ALERT_UNHEALTHY);
    alert_routing_release(&routing);
}

int main(void) {
    RUN(a_key_alone_selects_the_events_api);
    return check_done();
}
