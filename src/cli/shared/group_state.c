#include "cli/shared/group_state.h"

#include "base/clock.h"
#include "model/triage.h"

/* From the header Date, because the client's clock may differ. */
static int64_t server_time_ms(const struct remote *r) {
    struct curl_header *date;
    const time_t seconds =
        curl_easy_header(r->easy, "Date", 0, CURLH_HEADER, -1, &date) == CURLHE_OK
            ? curl_getdate(date->value, NULL)
            : -1;
    return seconds >= 0 ? (int64_t)seconds * 1000 : clock_now_ms();
}

int64_t group_acknowledged_until(const struct json *group) {
    int64_t at;
    if (time_parse(reply_text(group, "acknowledged_until"), &at) == OK)
        return at;
    const bool has_default = span_equal_str(reply_text(group, "state"), "acknowledged") &&
                             time_parse(reply_text(group, "state_at"), &at) == OK;
    return has_default ? at + ACKNOWLEDGE_SECONDS_DEFAULT * INT64_C(1000) : 0;
}

struct span group_state_text(const struct remote *r, const struct json *group) {
    const int64_t end = group_acknowledged_until(group);
    return end != 0 && end <= server_time_ms(r) ? span_str("ack ended")
                                                : reply_text(group, "state");
}
