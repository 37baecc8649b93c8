#include "alerts/backlog.h"

#include "engine/queues.h"
#include "net/loop.h"
#include "service/service.h"

#include <string.h>
#include <sys/param.h>

#define WAVE_GAP_MS 10000 /* without a further alert */
#define WAVE_MS_MAX 30000
#define TEST_CLOCK_GAP_MS 1000 /* of real time, because a test clock may stand still */

static bool is_gathering(const struct alert_backlog *b, enum alert_wave wave, struct service *s) {
    const bool has_one_queue = engine_stats(s->engine).queues <= 2; /* besides ALERTS_QUEUE */
    if (has_one_queue || s->draining || b->count == ALERT_BACKLOG_MAX)
        return false;
    int64_t first = TIME_NEVER, last = 0, claimed_at = 0;
    for (const struct claimed_alert *a = b->items; a < b->items + b->count; a++) {
        if (a->wave != wave)
            continue;
        first = MIN(first, a->raised_at);
        last = MAX(last, a->raised_at);
        claimed_at = MAX(claimed_at, a->claimed_at);
    }
    const int64_t now = service_now(s);
    return last <= now && now - last < WAVE_GAP_MS && now - first < WAVE_MS_MAX &&
           (!s->test_clock || loop_now(s->loop) - claimed_at < TEST_CLOCK_GAP_MS);
}

/* Keeps the order within the wave, and that of the others. */
static unsigned move_to_front(struct alert_backlog *b, enum alert_wave wave) {
    unsigned count = 0;
    for (unsigned i = 0; i < b->count; i++) {
        const struct claimed_alert a = b->items[i];
        if (a.wave != wave)
            continue;
        memmove(b->items + count + 1, b->items + count, (i - count) * sizeof a);
        b->items[count++] = a;
    }
    return count;
}

unsigned alert_backlog_select(struct alert_backlog *b, struct service *s) {
    static const enum alert_wave by_urgency[] = {WAVE_UNHEALTHY, WAVE_NONE, WAVE_RECOVERED};
    unsigned count = 0;
    for (size_t i = 0; count == 0 && i < sizeof by_urgency / sizeof *by_urgency; i++) {
        if (by_urgency[i] == WAVE_NONE || !is_gathering(b, by_urgency[i], s))
            count = move_to_front(b, by_urgency[i]);
    }
    return count;
}

void alert_backlog_remove(struct alert_backlog *b, unsigned first, unsigned count) {
    b->count -= count;
    memmove(b->items + first, b->items + first + count, (b->count - first) * sizeof *b->items);
}
