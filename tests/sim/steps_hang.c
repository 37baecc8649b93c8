/* A sync that does not finish, while the world goes on with its other steps. */
#include "sim/steps_int.h"

#include "base/logging.h"
#include "log/log_health.h"
#include "log/log_int.h"

#define SAMPLE_MS 500
#define STEPS_MAX 40

static void check_health(struct world *w, int64_t now_ms, bool is_hung) {
    if (w->control == CONTROL_HANG_UNNOTICED)
        w->log->write_attempts++;
    log_health_update(w->log, now_ms, LOG_DISK_TIMEOUT_MS);
    if (log_is_hung(w->log) != is_hung)
        world_fail(w, "after %lld ms, the disk is reported as %s", (long long)now_ms,
                   is_hung ? "healthy" : "hung");
}

void step_hang(struct world *w) {
    log_force_mark(w->log);
    world_take(w);
    if (w->is_hung || !w->batch_out || w->batch_written)
        return;
    log_level_set(LOG_LEVEL_ERROR); /* a hang is logged as a warning */
    world_note(w, "a sync hangs");
    w->is_hung = true; /* until a crash, if one of the steps is one */
    int64_t now_ms = 0;
    for (uint64_t n = dice(w, STEPS_MAX); n > 0 && w->is_hung; n--, now_ms += SAMPLE_MS) {
        check_health(w, now_ms, now_ms >= LOG_DISK_TIMEOUT_MS);
        w->kind->step(w);
    }
    if (!w->is_hung)
        return;
    w->is_hung = false;
    if (dice(w, 2)) {
        world_note(w, "the sync never finishes");
        step_crash(w);
        return;
    }
    world_note(w, "the disk responds again");
    (void)world_commit(w);
    check_health(w, now_ms, false);
}
