#include "doctor/outage.h"

#include "base/json_member.h"
#include "doctor/subscription.h"
#include "model/policy/sqs_settings.h"

#include <inttypes.h>
#include <sys/param.h>

/* The mean wait after failure n. */
static int64_t mean_delay_ms(const struct backoff *b, unsigned n) {
    struct backoff plain = *b;
    plain.jitter = JITTER_NONE;
    int64_t wait_ms = backoff_delay_ms(&plain, n, 0);
    switch (b->jitter) {
    case JITTER_NONE:
        return wait_ms;
    case JITTER_FULL:
        return wait_ms / 2;
    case JITTER_EQUAL:
        return wait_ms - wait_ms / 4;
    }
    return wait_ms;
}

int64_t doctor_horizon_ms(const struct policy *p) {
    unsigned attempts = attempt_limit_of(p).count;
    int64_t sum_ms = 0;
    for (unsigned n = 1; n < attempts && n < p->max_retries; n++)
        sum_ms += mean_delay_ms(&p->backoff, n);
    /* The policy of an SQS queue, whose workers fail by letting the lease expire. */
    if (sum_ms == 0 && p->max_retries == LIMIT_POLICY_RETRIES)
        return (attempts - 1) * p->lease_ms;
    return sum_ms;
}

struct policy outage_policy(const struct doctor_queue *q) {
    struct policy p = *q->policy;
    const struct effective_policy *e = q->sources != NULL ? q->sources->effective : NULL;
    if (e != NULL && e->failures_are_returns && e->returns_max >= 0 &&
        e->returns_max < attempt_limit_of(&p).count)
        p.deliveries_max = (uint32_t)e->returns_max + 1;
    return p;
}

bool doctor_is_protected(const struct doctor_queue *q) {
    if (q->sources != NULL)
        return q->sources->effective->protects;
    struct json *extensions = json_parse_stored(q->texts->extensions);
    const bool is_protected = member_is_true(extensions, "protect");
    json_free(extensions);
    return is_protected;
}

/* A Service Bus receiver abandons a message that has failed, and rejects only invalid ones. */
static bool needs_retry_rejected(const struct doctor_queue *q) {
    return q->sources == NULL || !(q->sources->effective->counts_requeues ||
                                   q->sources->effective->is_push || doctor_is_servicebus(q));
}

bool outage_is_unnoticed(const struct doctor_queue *q) {
    return q->state != NULL && q->state->may_reject && needs_retry_rejected(q);
}

bool outage_needs_newer_hook(const struct doctor_queue *q) {
    const struct effective_policy *e = q->sources != NULL ? q->sources->effective : NULL;
    return e != NULL && e->counts_requeues && !e->retries_rejected && q->state != NULL &&
           q->state->has_old_dramatiq_hook;
}

bool outage_delayed_retry(const struct doctor_queue *q, struct outage_retries *ret) {
    const struct effective_policy *e = q->sources != NULL ? q->sources->effective : NULL;
    if (e == NULL || e->requeue_delay.kinds == 0 || e->is_push)
        return false;
    if (!e->counts_requeues) {
        const uint64_t limit = effective_delivery_limit(e, true);
        *ret =
            (struct outage_retries){limit, requeue_retries_total_ms(&e->requeue_delay, limit - 1)};
        return true;
    }
    const struct policy p = outage_policy(q);
    *ret = (struct outage_retries){.attempts = MIN(attempt_limit_of(&p).count, p.max_retries)};
    for (unsigned n = 1; n < ret->attempts; n++)
        ret->total_ms += MAX(mean_delay_ms(&p.backoff, n), requeue_retry_ms(&e->requeue_delay, n));
    return true;
}

void outage_advise(const struct doctor_queue *q, struct buf *out) {
    const struct policy p = outage_policy(q);
    if (outage_is_unnoticed(q)) {
        /* `retry_rejected` would also repeat the failures that those hooks know to be final. */
        buf_add_str(
            out,
            p.breaker.is_on || doctor_is_protected(q)
                ? "set retry_rejected: true"
                : "set protect: true; unless the hook of Celery or Dramatiq asks for a retry, a rejected message also needs retry_rejected");
        return;
    }
    const unsigned attempts = attempt_limit_of(&p).count;
    const int64_t waits = (attempts < p.max_retries ? attempts : p.max_retries) - 1;
    buf_add_str(out, "set protect: true");
    /* An SQS consumer that changes a message's visibility overrides the backoff. */
    const bool is_sqs =
        q->sources != NULL && protocol_settings_has(q->sources->protocols, &sqs_schema);
    if (waits > 0 && !is_sqs)
        buf_printf(out,
                   ", or backoff: {\"kind\": \"fixed\", \"base_seconds\": %" PRId64
                   ", \"jitter\": \"none\"}",
                   (OUTAGE_MS / 1000 + waits - 1) / waits);
    if (waits > 0 && !is_sqs && needs_retry_rejected(q))
        buf_add_str(out, "; a backoff applies to rejected messages only with retry_rejected");
}
