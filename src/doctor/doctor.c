#include "doctor/doctor.h"

#include "base/shell.h"
#include "doctor/check.h"
#include "doctor/push.h"
#include "doctor/slowdown.h"
#include "doctor/subscription.h"

#include <assert.h>
#include <string.h>

static const char *const severity_names[SEVERITY_COUNT] = {"info", "warn", "critical"};

const char *severity_name(enum severity s) {
    assert((unsigned)s < SEVERITY_COUNT);
    return severity_names[s];
}

int severity_parse(struct span name) {
    for (int s = 0; s < SEVERITY_COUNT; s++) {
        if (span_equal_str(name, severity_names[s]))
            return s;
    }
    return -1;
}

void doctor_put_dismissible_fix(struct buf *out, const char *fix, struct span queue) {
    buf_printf(out, "%s. If this is intended: nixie dismiss ", fix);
    shell_put_argument(out, queue);
}

void doctor_check_queue(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    struct check c;
    check_init(&c, q, found, ctx);
    enum doctor_use use = q->state != NULL ? q->state->use : USE_WORK;
    bool is_temporary = q->state != NULL && q->state->is_temporary;
    doctor_check_keeping(&c);
    if ((use == USE_WORK || use == USE_UNREAD) && !is_temporary) {
        if (doctor_retries_forever(q)) {
            doctor_check_unlimited(q, found, ctx);
        } else {
            doctor_check_retries(&c);
            doctor_check_outage(&c);
        }
        doctor_check_endless(&c);
    }
    if (q->state != NULL) {
        doctor_check_lease(&c, q->state);
        doctor_check_workers(&c, q->state);
    }
    doctor_check_target(&c);
    if (q->state != NULL) {
        doctor_check_limit(&c, q->state);
        doctor_check_expiry(&c, q->state);
        if (!doctor_is_servicebus(q)) /* it keeps them only on request */
            doctor_check_expired(&c, q->state);
        doctor_check_groups(&c, q->state);
        doctor_check_versions(&c, &q->state->letters);
        doctor_check_keys(&c, q->state->keys);
        doctor_check_redrive(&c, &q->state->redrive);
        doctor_check_clock(&c, q->state);
    }
    if ((use != USE_DELAY && !is_temporary) || (q->state != NULL && q->state->letters.letters > 0))
        doctor_check_care(&c);
    doctor_check_slowdown(q, found, ctx);
    doctor_check_push(q, found, ctx);
    doctor_check_subscription(q, found, ctx);
    doctor_check_sharer(&c);
    check_release(&c);
}
