#include "engine/delivery/failure.h"

#include "engine/delivery/attempt_facts.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/failure_record.h"
#include "engine/delivery/settle.h"
#include "model/stacktrace/trace.h"

/* What the breaker and the protection learn. The decision completes it. */
static struct delivery_end end_of(struct engine *e, const struct slot *s, int64_t now,
                                  const struct attempt_facts *f,
                                  uint8_t storage[static LIMIT_ERROR_CLASS]) {
    const bool is_return = outcome_is_return(f->outcome);
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = breaker_cause(e, s, f->error.error_class, storage);
    if (is_return && end.cause.n == 0)
        end.cause = span_str("requeued");
    end.is_for_breaker = !is_return && f->attempt.matches_breaker;
    end.is_for_protection =
        outcome_needs_judgement(&queue_at(&e->st, s->queue)->effective, &f->attempt, f->outcome);
    end.is_lost = is_return || f->attempt.is_worker_lost;
    end.had_neighbors = f->had_neighbors;
    end.may_be_poll = f->outcome == OUTCOME_REJECTED && !f->has_error;
    end.has_rule = f->attempt.rule != NULL;
    end.pushback = f->told->pushback;
    end.wait_ms = is_return ? 0 : f->told->delay_min_ms;
    return end;
}

void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *told) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct attempt_facts f;
    attempt_facts_collect(e, s, now, told, &f);
    uint8_t storage[LIMIT_ERROR_CLASS];
    struct delivery_end end = end_of(e, s, now, &f, storage);
    if (f.attempt.rule != NULL && f.rule.action == RULE_PAUSE)
        circuit_open_by_rule(e, s, &end);
    f.attempt.breaker = q->breaker;
    f.attempt.judgement =
        controller_judge(e, s, buf_span(&f.message.key), &f.message.task, &f.error, &end);
    if (f.resumes_at != 0)
        f.attempt.judgement.excuse = EXCUSE_OUTAGE;

    const struct decision d = outcome_decide(&q->effective, &f.attempt);

    failure_record(e, s, now, &f, &d);
    /* One bad message would otherwise open the breaker with its early probes. */
    end.is_for_breaker = d.is_outage_sign && f.resumes_at == 0;
    end.excuse = d.excuse;
    controller_note_end(e, q, &end);
    failed_message_release(&f.message);
}

bool message_counts_every_run(const struct engine *e, const struct slot *s) {
    const struct attempt a = {.max_retries = (uint8_t)s->max_retries,
                              .has_own_limit = s->has_own_max_retries};
    return outcome_counts_every_run(&queue_at(&e->st, s->queue)->effective, &a);
}

void interrupt_message(struct engine *e, struct slot *s, int64_t now) {
    const struct failure f = {
        .outcome = OUTCOME_FAILED,
        .error_class = span_str("interrupted"),
        .error = span_str("a shutdown interrupted the attempt, which may have had its effect")};
    if (message_counts_every_run(e, s))
        fail_message(e, s, now, &f);
    else
        release_message(e, s, now, 0, false);
}

/* -- settlements ------------------------------------------------------------------------------- */

static enum outcome outcome_of_return(enum tried tried) {
    switch (tried) {
    case WAS_BUFFERED:
    case OLDEST_AT_CLOSE:
        return OUTCOME_NEVER_ATTEMPTED;
    case MAY_BE_POISON:
    case CRASHED_WITH_OTHERS:
        return OUTCOME_CONSUMER_LOST;
    case WAS_TRIED:
    case CRASHED_ALONE:
        break;
    }
    return OUTCOME_RETURNED;
}

void fail_by_settlement(struct engine *e, struct slot *s, int64_t now, const struct settle *item) {
    const struct effective_policy *p = &queue_at(&e->st, s->queue)->effective;
    const struct requeue_delay *delay = &p->requeue_delay;
    const size_t text_bytes =
        item->error.n + item->error_class.n + item->detail.n + item->fingerprint.n;
    struct failure f = {.tried = item->tried,
                        .requeue = item->requeue,
                        .asks_retry = item->asks_retry,
                        .is_generic = item->is_generic || text_bytes == 0,
                        .delay_ms = -1,
                        .error_class = span_cut_utf8(item->error_class, LIMIT_ERROR_CLASS),
                        .error = span_cut_utf8(item->error, LIMIT_ERROR),
                        .fingerprint = span_cut_utf8(item->fingerprint, LIMIT_FINGERPRINT)};
    struct span detail = item->detail;
    /* A delayed retry has its own wait and limit, which replace the backoff and max_retries. */
    if (item->action == SETTLE_FAIL && !requeue_delay_applies(delay, item->requeue)) {
        f.outcome = item->permanent ? OUTCOME_PERMANENT : OUTCOME_FAILED;
        f.is_worker_lost = item->is_generic && span_equal_str(item->error_class, "connection_lost");
        f.delay_ms = item->is_delay_minimum ? -1 : item->delay_ms;
        f.delay_min_ms = item->is_delay_minimum ? item->delay_ms : 0;
        f.pushback = item->pushback;
        f.may_be_untouched = item->is_generic && !p->rewinds;
        if (f.error.n == 0)
            f.error = span_str("unknown error");
    } else {
        f.outcome = item->action == SETTLE_REJECT ? OUTCOME_REJECTED : outcome_of_return(f.tried);
        f.delay_min_ms = item->requeue != REQUEUE_NONE && item->delay_ms >= 0
                             ? item->delay_ms
                             : requeue_delay_ms(delay, item->requeue, tries_of(&e->st, s));
        if (detail.n == 0 && item->error_class.n > LIMIT_ERROR_CLASS)
            detail = item->error_class; /* which keeps it whole */
    }
    f.detail = trace_fit(detail, LIMIT_DETAIL, &e->detail);
    fail_message(e, s, now, &f);
}
