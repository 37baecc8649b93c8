/* A letter has the due time of each retry, and then the time of its death. The interval before each is a delay plus the lag of a
 * consumer during the incident, so only the intervals that fit a backoff count. */
#include "sources/kafka/retry_time.h"

#include "model/metadata/value.h"
#include "sources/kafka/convert.h"

#include <sys/param.h>

enum {
    FIRST_DELAY_MIN_MS = 1000, /* Spring's default */
    FIRST_DELAY_MAX_MS = 90000,
    MULTIPLIER_MAX = 10,
    TOTAL_MAX_MS = 600000,
    DUE_TIMES_MAX = 64,
};

static size_t read_due_times(const struct source_record *letter,
                             int64_t ret[static DUE_TIMES_MAX]) {
    size_t count = 0;
    struct typed_header h;
    for (struct span rest = letter->metadata.headers;
         count < DUE_TIMES_MAX && typed_header_next(&rest, &h);) {
        const bool is_due_time =
            h.value.type == VALUE_STRING && span_equal_str(h.name, KAFKA_DUE_HEADER);
        const int64_t due = is_due_time ? kafka_due_time(h.value.bytes) : 0;
        if (due <= 0)
            continue;
        ret[count] =
            count > 0 ? MAX(due, ret[count - 1]) : due; /* the consumers' clocks may differ */
        count++;
    }
    return count;
}

static struct kafka_retry_time estimate(const struct source_record *letter) {
    int64_t due[DUE_TIMES_MAX];
    const size_t count = read_due_times(letter, due);
    if (count < 2)
        return (struct kafka_retry_time){0};
    const int64_t produced_at = letter->origin.timestamp;
    int64_t delay_ms = produced_at >= 0 && produced_at <= due[0] ? due[0] - produced_at : INT64_MAX;
    if (count > 2) /* a backoff does not shrink */
        delay_ms = MIN(delay_ms, due[1] - due[0]);
    if (delay_ms > FIRST_DELAY_MAX_MS)
        return (struct kafka_retry_time){.untimed_retries = count - 1};
    int64_t total_ms = delay_ms;
    for (size_t i = 1; i < count && total_ms < TOTAL_MAX_MS; i++) {
        const int64_t interval_ms = due[i] - due[i - 1];
        if (interval_ms <= MULTIPLIER_MAX * MAX(delay_ms, FIRST_DELAY_MIN_MS))
            delay_ms = interval_ms;
        total_ms += delay_ms;
    }
    return (struct kafka_retry_time){.ms = MIN(total_ms, TOTAL_MAX_MS)};
}

struct kafka_retry_time kafka_retry_time(const struct source_destination *d) {
    struct kafka_retry_time longest = {0};
    for (size_t i = 0; i < d->example_count; i++) {
        const struct kafka_retry_time t = estimate(&d->examples[i]);
        longest.ms = MAX(longest.ms, t.ms);
        longest.untimed_retries = MAX(longest.untimed_retries, t.untimed_retries);
    }
    return longest;
}
