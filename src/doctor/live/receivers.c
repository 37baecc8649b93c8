#include "doctor/live/receivers.h"

#include "doctor/check.h"
#include "doctor/durations.h"

#include <inttypes.h>
#include <stdio.h>

void receiver_findings(const struct server_alerting *alerting, doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, NULL, found, ctx);
    for (size_t i = 0; i < alerting->failing_count; i++) {
        const struct failing_receiver *r = &alerting->failing[i];
        if (!r->is_confirmed)
            continue;
        char id[17];
        snprintf(id, sizeof id, "%016" PRIx64, r->id);
        c.subject = span_str(id);
        buf_printf(&c.fact, "alerts cannot be delivered to the %s receiver at %s: %s", r->format,
                   r->host, r->error_class);
        if (r->failed_at > r->since) {
            buf_add_str(&c.fact, " for ");
            doctor_put_span(&c.fact, r->failed_at - r->since);
        }
        buf_printf(&c.fact, "; the latest is about %s%s",
                   r->queue[0] != '\0' ? "the queue " : "the server", r->queue);
        buf_add_str(&c.fix, "repair or replace the receiver, and run nixie alerts test; "
                            "nixie doctor and nixie queues show the problems that it has missed");
        tell(&c, "D182", SEVERITY_WARN);
    }
    check_release(&c);
}

/* It has only the error's class, because the URL is secret and a reply can quote it. */
void heartbeat_findings(const char *error_class, doctor_found *found, void *ctx) {
    if (error_class == NULL || error_class[0] == '\0')
        return;
    struct check c;
    check_init(&c, NULL, found, ctx);
    buf_printf(&c.fact,
               "the latest heartbeat was not recorded (%s), so nobody may be told when the server "
               "stops",
               error_class);
    buf_add_str(&c.fix, "run nixie alerts test to see the error, and compare the setting heartbeat "
                        "with the URL that its service shows");
    tell(&c, "D187", SEVERITY_WARN);
    check_release(&c);
}
