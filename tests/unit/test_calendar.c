/* Counting due times agrees with visiting them, and takes few steps. */
#include "base/time_zone.h"
#include "check.h"
#include "model/schedule/cursor.h"

#define START_MS INT64_C(1798761600000) /* 2027-01-01 */
#define DAY_MS INT64_C(86400000)

static struct calendar calendar_of(const char *expression, const char *zone) {
    struct calendar c = {.zone = time_zone_load(zone)};
    CHECK(c.zone != NULL && cron_parse(span_str(expression), &c.cron, &(struct cron_error){0}));
    return c;
}

static struct due_count count_all(const struct calendar *c, int64_t after, int64_t until) {
    struct due_count all = {.latest = after};
    for (struct due_count step; (step = calendar_count(c, all.latest, until)).count > 0;)
        all = (struct due_count){all.count + step.count, step.latest};
    return all;
}

static void compare_with_visits(const struct calendar *c) {
    uint64_t visited = 0;
    int64_t latest = START_MS;
    for (int64_t until = START_MS; until < START_MS + 400 * DAY_MS;
         until += 17 * DAY_MS + 5023007) {
        for (int64_t next; (next = calendar_next(c, latest)) <= until; latest = next)
            visited++;
        const struct due_count due = count_all(c, START_MS, until);
        CHECK(due.count == visited && due.latest == latest);
    }
}

static void counts_agree_with_visits(void) {
    static const char *const expressions[] = {"*/20 * * * *", "0,30,45 0-3,23 * * *", "30 2 * * *",
                                              "59 23 31 * fri", "*/7 1-2 * mar,apr,oct sun"};
    static const char *const zones[] = {"UTC", "Europe/Dublin", "Australia/Lord_Howe",
                                        "America/Santiago"};
    for (size_t i = 0; i < sizeof expressions / sizeof *expressions; i++) {
        for (size_t k = 0; k < sizeof zones / sizeof *zones; k++) {
            const struct calendar c = calendar_of(expressions[i], zones[k]);
            compare_with_visits(&c);
        }
    }
}

/* Each move of the cursor is a record in the log. */
static void a_jump_of_ten_years_takes_two_moves(void) {
    const struct calendar c = calendar_of("* * * * *", "Europe/Berlin");
    const int64_t now = START_MS + 3653 * DAY_MS;
    struct schedule_cursor cursor = {0};
    cursor_start(&cursor, START_MS);
    int64_t due = 0;
    int moves = 0;
    while (cursor_advance(&cursor, &c, now, &due) == CURSOR_MOVED)
        moves++;
    CHECK(moves <= 2 && due == now && cursor.missed == 3653 * 1440 - 1);
}

int main(void) {
    RUN(counts_agree_with_visits);
    RUN(a_jump_of_ten_years_takes_two_moves);
    return check_done();
}
