#include "cli/shared/group_state.h"

#include "base/clock.h"

/* From the header Date, because the client's clock may differ. */
static int64_t server_time_ms(const struct remote *r) {
    struct curl_header *date;
    const time_t seconds =
        curl_easy_header(r->easy, "Date", 0, CURLH_HEADER, -1, &date) == CURLHE_OK
            ? curl_getdate(date->value, NULL)
            : -1;
    return seconds >= 0 ? (int64_t)seconds * 1000 : clock_now_ms();
}

struct span group_state_text(const struct remote *r, const struct json *group) {
    int64_t end;
    const bool has_ended =
        time_parse(reply_text(group, "acknowledged_until"), &end) == OK && end <= server_time_ms(r);
    return has_ended ? span_str("ack ended") : reply_text(group, "state");
}
