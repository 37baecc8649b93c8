#include "doctor/durations.h"

#include "base/number.h"

#include <inttypes.h>

static const struct time_unit {
    int64_t ms;
    const char *one, *many;
} time_units[] = {
    {DAY_MS, "day", "days"}, {HOUR_MS, "h", "h"}, {MINUTE_MS, "min", "min"}, {SECOND_MS, "s", "s"}};

static void put_units(struct buf *out, int64_t ms, const struct time_unit *unit) {
    uint64_t n = ms > 0 ? (uint64_t)(ms / unit->ms) : 0;
    buf_printf(out, "%s %s", number_grouped(n).text, n == 1 ? unit->one : unit->many);
}

void doctor_put_time(struct buf *out, int64_t ms) {
    for (size_t i = 0; i < sizeof time_units / sizeof time_units[0]; i++) {
        if (ms >= time_units[i].ms && ms % time_units[i].ms == 0) {
            put_units(out, ms, &time_units[i]);
            return;
        }
    }
    if (ms >= SECOND_MS)
        buf_printf(out, "%.1f s", (double)ms / 1000.0);
    else
        buf_printf(out, "%" PRId64 " ms", ms);
}

void doctor_put_span(struct buf *out, int64_t ms) {
    const struct time_unit *unit = time_units;
    while (unit->ms > SECOND_MS && ms < unit->ms)
        unit++;
    put_units(out, ms, unit);
    if (unit->ms > SECOND_MS && ms % unit->ms >= unit[1].ms) {
        buf_add_byte(out, ' ');
        put_units(out, ms % unit->ms, unit + 1);
    }
}
