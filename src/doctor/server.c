/* The doctor's checks of the server's disk, clock, access and audit log. */
#include "base/number.h"
#include "doctor/check.h"
#include "doctor/durations.h"

#define CLOCK_BEHIND_MOST_MS (5 * SECOND_MS)

/* Its timers wait until the clock is where it was. */
void doctor_check_clock(struct check *c, const struct doctor_state *s) {
    int64_t ahead_ms = s->newest_at - s->now;
    if (ahead_ms <= CLOCK_BEHIND_MOST_MS)
        return;
    buf_add_str(&c->fact, "the queue's latest event is ");
    doctor_put_span(&c->fact, ahead_ms);
    buf_add_str(
        &c->fact,
        " ahead of the server's clock: retries, leases and retention are delayed by that amount");
    buf_add_str(&c->fix, "synchronize the system clock (NTP) and restart the server");
    tell(c, "D18", SEVERITY_WARN);
}

void doctor_check_server(const struct doctor_server *s, doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, NULL, found, ctx);
    if (s->is_disk_full) {
        buf_add_str(&c.fact, "the disk is full: new messages are refused");
        buf_add_str(
            &c.fix,
            "consume or discard messages, free disk space on the server, or raise data-max-bytes if it is set");
        tell(&c, "D12", SEVERITY_CRITICAL);
    }
    if (s->clock_behind_ms > CLOCK_BEHIND_MOST_MS) {
        buf_add_str(&c.fact, "the system's clock went back by ");
        doctor_put_span(&c.fact, s->clock_behind_ms);
        buf_add_str(&c.fact, ": server time runs 10% slower until the clock catches up");
        buf_add_str(&c.fix,
                    "keep the system clock synchronized (NTP); if it is right: nixie clock reset");
        tell(&c, "D18", SEVERITY_WARN);
    }
    if (s->is_open_to_all) {
        buf_add_str(
            &c.fact,
            "the server is reachable from other machines without a token: any client can read payloads, redrive and discard");
        buf_add_str(&c.fix, "nixie serve --token-file FILE, or --http 127.0.0.1:8072");
        tell(&c, "D19", SEVERITY_WARN);
    }
    if (s->audit_entries >= LIMIT_AUDIT / 10 * 9) {
        buf_printf(&c.fact,
                   "the audit log has %s of %s entries; at the limit, the oldest are deleted",
                   number_grouped(s->audit_entries).text, number_grouped(LIMIT_AUDIT).text);
        buf_add_str(&c.fix, "nixie audit --all -o ndjson > audit.ndjson");
        tell(&c, "D20", SEVERITY_INFO);
    }
    check_release(&c);
}
