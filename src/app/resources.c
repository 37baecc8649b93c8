#include "app/resources.h"

#include "base/limits.h"
#include "base/logging.h"
#include "doctor/resources.h"
#include "engine/memory.h"
#include "net/conn.h"

#include <sys/param.h>
#include <sys/resource.h>

enum {
    REPLY_BYTES_MIN = 2 * 1024 * 1024, /* enough for a whole batch of small messages */
    DAY_MS = 86400000,
    OTHER_DESCRIPTORS = 128, /* segments, listeners */
    RECOVERED_PERCENT = 95, /* below 100, so that a server at its limit does not log every second */
};

void resources_limit_memory(struct service *s, int64_t bytes_max) {
    int64_t bodies = bytes_max > 0 && bytes_max / 4 < LIMIT_BODIES ? bytes_max / 4 : LIMIT_BODIES;
    budget_set_max(&s->bodies, (size_t)bodies);
    engine_limit_memory(s->engine, bytes_max > 0 ? (uint64_t)(bytes_max - bodies) : 0);
    resources_limit_replies(s, bytes_max);
}

/* Replies get what the state and the bodies leave. They always get some, or a full server could not be drained. */
void resources_limit_replies(struct service *s, int64_t bytes_max) {
    int64_t used = (int64_t)(engine_memory(s->engine).used_bytes + s->bodies.bytes);
    int64_t bytes_min = MAX((int64_t)s->bodies.bytes_max / 2, REPLY_BYTES_MIN);
    int64_t bytes = MAX(MIN(bytes_max - used, bytes_max / 2), bytes_min);
    static const size_t quarters[REPLY_CLASSES] = {[REPLY_DELIVERY] = 3, [REPLY_OTHER] = 1};
    struct reply_budget *budgets = conn_reply_budgets(s->loop);
    for (unsigned i = 0; i < REPLY_CLASSES; i++) {
        budgets[i].bytes_max = bytes_max > 0 ? (size_t)bytes / 4 * quarters[i] : SIZE_MAX;
        budgets[i].stall_ms = s->limits.request_timeout_ms;
        reply_budget_tick(&budgets[i]);
    }
    /* The large message that a consumer waits for may have left its queue. */
    reply_budget_wake_all(&budgets[REPLY_DELIVERY]);
}

void resources_wake_replies(struct service *s) {
    struct reply_budget *budgets = conn_reply_budgets(s->loop);
    for (unsigned i = 0; i < REPLY_CLASSES; i++) {
        if (budgets[i].waiting > 0 && reply_budget_wake(&budgets[i]))
            loop_again(s->loop);
    }
}

void resources_raise_descriptors(unsigned connections) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0 ||
        limit.rlim_cur < (rlim_t)connections + OTHER_DESCRIPTORS)
        log_warn("only %llu file descriptors: fewer connections than --connections-max",
                 (unsigned long long)limit.rlim_cur);
}

static void watch_memory(struct resource_watch *w, const struct engine *e) {
    const struct engine_memory m = engine_memory(e);
    bool has_recovered =
        m.capacity_bytes == 0 || m.used_bytes < m.capacity_bytes / 100 * RECOVERED_PERCENT;
    if (!w->is_memory_full && engine_memory_is_full(e)) {
        w->is_memory_full = true;
        log_warn(
            "memory-max is reached: new messages are refused until usage falls; see nixie doctor");
    } else if (w->is_memory_full && has_recovered) {
        w->is_memory_full = false;
        log_info("memory use is below memory-max again: new messages are accepted");
    }
}

static void log_finding(void *ctx, const struct finding *f) {
    (void)ctx;
    log_warn("%.*s: %.*s", (int)f->fact.n, (const char *)f->fact.p, (int)f->fix.n,
             (const char *)f->fix.p);
}

void resources_check_certificate(const struct certificate_status *c) {
    doctor_check_certificate(c, clock_now_ms(), log_finding, NULL);
}

void resources_check_certificate_names(const struct certificate_status *c) {
    doctor_check_certificate_names(c, log_finding, NULL);
}

/* Rounding away from zero makes the count change when the warning begins, once a day, and at the expiry. */
static void watch_certificate(struct resource_watch *w, const struct certificate_status *c) {
    const int64_t now = clock_now_ms(), left_ms = c->expires_at - now;
    const int64_t days =
        doctor_certificate_is_expiring(c, now) ? left_ms / DAY_MS + (left_ms > 0 ? 1 : -1) : 0;
    if (days != w->certificate_days)
        resources_check_certificate(c);
    w->certificate_days = days;
}

void resources_watch(struct resource_watch *w, const struct service *s) {
    watch_memory(w, s->engine);
    watch_certificate(w, &s->certificate);
}
