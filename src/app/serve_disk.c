/* Keeps a server responsive while its disk is hung. */
#include "app/serve_int.h"

#include "base/logging.h"
#include "log/log_health.h"

#define POLL_MS 250

bool serve_watch_disk(struct serve *v) {
    struct log *log = v->service.log;
    if (log == NULL)
        return false;
    log_health_update(log, loop_now(v->service.loop), v->config->disk_timeout_ms);
    return log_is_hung(log);
}

static void on_poll(struct loop_timer *t) {
    loop_timer_start(t, POLL_MS); /* the turn hook does the work */
}

static void on_turn(void *ctx) {
    struct serve *v = ctx;
    v->service.has_now = false;
    if (!serve_watch_disk(v)) {
        if (!v->commits.is_out || v->commits.is_full)
            loop_stop(v->service.loop);
    } else if (v->is_handing_over && !v->has_failed) {
        cluster_report_hang(v->cluster);
    } else {
        log_fatal("the disk is hung: stopping without it; no unwritten data was acknowledged");
    }
}

void serve_await_disk(struct serve *v) {
    if (!v->commits.is_out)
        return;
    struct loop_timer *timers[] = {&v->due, &v->housekeeping, &v->drain, &v->commits.lazy,
                                   &v->commits.look};
    for (size_t i = 0; i < sizeof timers / sizeof *timers; i++)
        loop_timer_stop(timers[i]);
    struct loop_timer poll;
    loop_timer_init(v->service.loop, &poll, on_poll);
    loop_timer_start(&poll, POLL_MS);
    loop_on_turn(v->service.loop, on_turn, v);
    loop_run(v->service.loop);
    loop_timer_close(&poll);
}
