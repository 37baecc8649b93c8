/* An expression is refused with a message, or has due times that increase and that the count agrees with. */
#include "base/time_zone.h"
#include "model/schedule/calendar.h"

#include <assert.h>

#define START_MS INT64_C(1806105600000) /* 2027-03-27, the day before a transition in Dublin */
#define TIMES 100

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct calendar calendar = {.zone = time_zone_load("Europe/Dublin")};
    struct cron_error error = {""};
    assert(calendar.zone != NULL);
    if (!cron_parse(span_of(data, size), &calendar.cron, &error)) {
        assert(error.text[0] != '\0' && span_is_utf8(span_str(error.text)));
        return 0;
    }
    int64_t at = START_MS;
    uint64_t count = 0;
    for (int64_t next;
         count < TIMES && at < 2 * START_MS && (next = calendar_next(&calendar, at)) != TIME_NEVER;
         count++) {
        assert(next > at && next % 60000 == 0);
        at = next;
    }
    const struct due_count due = calendar_count(&calendar, START_MS, at);
    assert(due.count == count && due.latest == at);
    return 0;
}
