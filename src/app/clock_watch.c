#include "app/clock_watch.h"

#include "base/logging.h"
#include "service/cluster.h"

#include <inttypes.h>
#include <sys/param.h>

/* A delayed report makes its node seem behind until the next one arrives. */
#define CONFIRM_SECONDS 5

/* How far the system clock is ahead of all other nodes that report theirs; 0 if it is not. */
static int64_t lead_over_cluster(const struct service *s) {
    if (s->cluster == NULL)
        return 0;
    struct cluster_view view;
    s->cluster->look(s, &view);
    int64_t lead_ms = INT64_MAX;
    for (const struct cluster_node *n = view.nodes; n < view.nodes + view.count; n++)
        if (n->has_clock && !n->is_away)
            lead_ms = MIN(lead_ms, -n->clock_offset_ms);
    return lead_ms == INT64_MAX ? 0 : MAX(lead_ms, 0);
}

static void log_grace(const struct clock_status *now, const struct clock_status *before) {
    if (now->grace_since != 0 && now->grace_since != before->grace_since) {
        char until[TIME_TEXT_SIZE];
        time_format(now->grace_until, until);
        log_warn(
            "after %s of %" PRId64
            " s, retention is on hold and expired messages are withheld until %s UTC; "
            "if the system clock is wrong, correct it; otherwise wait, or run `nixie clock release`",
            clock_status_cause(now), now->jump_ms / 1000, until);
    } else if (now->grace_since == 0 && before->grace_since != 0) {
        log_info("the clock's grace period has ended");
    }
    if (now->is_disputed && !before->is_disputed)
        log_warn(
            "the system clock is ahead of all other nodes: the grace period lasts until they agree");
}

static void log_changes(struct clock_watch *w, const struct service *s) {
    const struct clock_status now = engine_clock_status(s->engine);
    if (s->clock.times_back != w->times_back && s->clock.ahead_ms == 0)
        log_info("the clock was set back: server time follows it");
    else if (s->clock.times_back != w->times_back)
        log_warn("the clock was set back: the server's time is %" PRId64
                 " s ahead and runs 10%% slower until the clock catches up; "
                 "`nixie clock reset` follows it at once",
                 s->clock.ahead_ms / 1000);
    log_grace(&now, &w->logged);
    if (now.is_restored && !w->logged.is_restored)
        log_warn(
            "this data was restored from a backup: its retention is on hold and expired messages are "
            "withheld until `nixie clock release`");
    else if (!now.is_restored && w->logged.is_restored)
        log_info("the retention of restored data was released");
    if (now.holds_outbound && !w->logged.holds_outbound)
        log_warn(
            "this data was restored or salvaged: no source or webhook runs until `nixie clock release`; "
            "do not release a rehearsal, because it would take messages from the original's brokers");
    else if (!now.holds_outbound && w->logged.holds_outbound)
        log_info("sources and webhooks were released");
    w->logged = now;
    w->times_back = s->clock.times_back;
}

void clock_watch_start(struct clock_watch *w, struct service *s, int64_t grace_ms) {
    if (!s->test_clock) {
        engine_clock_set_grace(s->engine, grace_ms);
        s->now = engine_clock_start(s->engine, &s->clock, clock_now_ms(), clock_monotonic_us());
        s->has_now = true;
        /* A new leader cannot wait for confirmation: its first tick would apply retention. */
        const int64_t lead_ms = lead_over_cluster(s);
        w->seconds_ahead = lead_ms >= CLOCK_SKEW_MIN_MS ? CONFIRM_SECONDS : 0;
        engine_clock_compare(s->engine, s->now, lead_ms);
        if (engine_clock_status(s->engine).is_correcting)
            log_info("server time was moved back: correcting the timestamps in the future");
        if (s->clock.ahead_ms >= CLOCK_JUMP_MIN_MS)
            log_warn("the last record is %" PRId64
                     " s ahead of the system clock, and so is server time; "
                     "run `nixie clock reset` if the system clock is right",
                     s->clock.ahead_ms / 1000);
    }
    log_changes(w, s);
}

void clock_watch_turn(struct clock_watch *w, struct service *s, int64_t grace_ms) {
    if (!s->test_clock) {
        engine_clock_set_grace(s->engine, grace_ms);
        const int64_t now = service_now(s), lead_ms = lead_over_cluster(s);
        w->seconds_ahead = lead_ms >= CLOCK_SKEW_MIN_MS ? w->seconds_ahead + 1 : 0;
        engine_clock_compare(s->engine, now, w->seconds_ahead >= CONFIRM_SECONDS ? lead_ms : 0);
        engine_clock_search_expiring(s->engine);
    }
    log_changes(w, s);
}
