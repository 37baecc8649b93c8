#include "cli/shared/chart.h"

#include "base/mem.h"

#include <stdlib.h>

/* The sum, or the highest, of the numbers that are one bar. */
static int64_t bar_of(const struct json *numbers, size_t from, size_t to, bool is_level) {
    int64_t bar = 0;
    for (size_t i = from; i < to; i++) {
        const struct json *number = json_at(numbers, i);
        int64_t v = json_is(number, JSON_INTEGER) ? json_integer(number) : 0;
        if (v <= 0)
            continue;
        if (is_level)
            bar = v > bar ? v : bar;
        else
            bar = v > INT64_MAX - bar ? INT64_MAX : bar + v;
    }
    return bar;
}

size_t chart_numbers_per_bar(size_t n, size_t columns) {
    return n > columns ? (n + columns - 1) / columns : 1;
}

void chart_add(const struct json *numbers, size_t columns, bool is_level, struct buf *out) {
    static const char *const blocks[] = {" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    size_t n = json_count(numbers);
    size_t per_bar = chart_numbers_per_bar(n, columns), bars = (n + per_bar - 1) / per_bar;
    int64_t *all = mem_alloc((bars + 1) * sizeof *all), highest = 0;
    for (size_t i = 0; i < bars; i++) {
        all[i] = bar_of(numbers, i * per_bar, i + 1 < bars ? (i + 1) * per_bar : n, is_level);
        highest = all[i] > highest ? all[i] : highest;
    }
    for (size_t i = 0; i < bars; i++) /* what is not nothing can be seen */
        buf_add_str(out,
                    blocks[all[i] == 0 ? 0 : 1 + (size_t)(7.0 * (double)all[i] / (double)highest)]);
    free(all);
}
