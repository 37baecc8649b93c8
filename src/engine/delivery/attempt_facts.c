#include "engine/delivery/attempt_facts.h"

#include "engine/delivery/circuit.h"
#include "engine/delivery/claim.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/pushback.h"
#include "engine/delivery/recovery.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/inspect/letter_facts.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "model/dialect/workflow.h"

struct failed_message failed_message_read(struct engine *e, const struct slot *s, struct span trace,
                                          bool *ret_is_timer) {
    struct record_message record;
    read_message_head(e, s, &e->message, &record);
    const struct span headers = message_headers(e, &record);
    struct failed_message m = {failed_task_read(headers, record.payload, trace),
                               .key.max = SIZE_MAX};
    buf_add_span(&m.key, record.key);
    if (ret_is_timer != NULL)
        *ret_is_timer = task_is_timer(headers, record.payload);
    return m;
}

void failed_message_release(struct failed_message *m) {
    buf_release(&m->task.name);
    buf_release(&m->key);
}

static bool is_refusal(enum outcome outcome) {
    return outcome == OUTCOME_REJECTED || outcome_is_return(outcome);
}

/* Returns true if a worker's report has replaced the texts. A receiver that dead-letters a message keeps only its own class. */
static bool collect_error(struct engine *e, const struct slot *s, struct attempt_facts *f) {
    const struct failure *t = f->told;
    const bool yields = t->is_generic || (is_refusal(t->outcome) && t->error_class.n == 0);
    const bool is_reported = yields && error_find_specific(e, s, false, &f->error);
    if (!is_reported)
        f->error = (struct record_event){.error_class = t->error_class,
                                         .error = t->error,
                                         .detail = t->detail,
                                         .fingerprint = t->fingerprint};
    f->has_error =
        is_reported || t->error_class.n + t->error.n + t->detail.n + t->fingerprint.n > 0;
    f->is_generic = t->is_generic && !is_reported;
    return is_reported;
}

static void collect_message(const struct engine *e, const struct slot *s, struct attempt *a) {
    const struct engine_state *st = &e->st;
    const struct extra *x = slot_extra(st, s);
    a->retry_count = x->retry_count;
    a->max_retries = (uint8_t)s->max_retries;
    a->has_own_limit = s->has_own_max_retries;
    a->deliveries = tries_of(st, s);
    a->exempt_deliveries = s->untried;
    a->is_batched = x->in_company;
    a->is_isolated = x->is_alone;
    a->has_successor = s->has_successor;
    a->is_letter = slot_is_letter_copy(s, slot_letter(st, s));
    a->keeps_order = tracking_keeps_order(e, s);
}

static void collect_consumer(const struct engine *e, const struct slot *s, bool is_reported,
                             struct attempt_facts *f) {
    const struct failure *t = f->told;
    struct attempt *a = &f->attempt;
    const unsigned holder = holder_flags(&e->st, s);
    if (outcome_is_return(t->outcome) && t->outcome != OUTCOME_NEVER_ATTEMPTED) {
        a->is_requeue = t->tried == WAS_TRIED && !(holder & HOLDER_IS_LOST);
        a->is_unsettled = t->requeue == REQUEUE_LOST;
        a->is_crash = t->tried == CRASHED_ALONE || t->tried == CRASHED_WITH_OTHERS;
        a->is_worker_lost = holder & HOLDER_IS_LOST && !f->has_error;
    } else if (!is_reported) {
        a->is_worker_lost = t->is_worker_lost;
        f->had_neighbors = t->had_neighbors;
        a->is_batched |= t->had_neighbors;
        a->is_left_behind = t->may_be_untouched && slot_is_ordered(&e->st, s) &&
                            line_neighbor(&e->st, s, false) != 0;
    }
}

static void collect_crash(struct engine *e, const struct slot *s, int64_t now, struct attempt *a) {
    if (a->is_worker_lost) {
        const unsigned holder = holder_flags(&e->st, s);
        a->had_neighbors = holder & HOLDER_HAD_OTHERS;
        a->had_suspects = holder & HOLDER_HAD_SUSPECTS;
        tracking_note_lost_worker(e, s, now);
    }
    a->follows_poison = queue_has_had_poison(queue_at(&e->st, s->queue), now);
}

/* A refusal that counts as a failure needs texts for its history and the rules. */
static void name_refusal(struct engine *e, const struct slot *s, struct attempt_facts *f) {
    if (!f->has_error && f->attempt.is_worker_lost) {
        f->error.error_class = span_str("connection_lost");
        f->error.error = span_str(ERROR_CONNECTION_LOST);
    } else if (!f->has_error) {
        read_header_failure(e, s, &f->error);
        f->is_generic = f->error.error_class.n + f->error.error.n == 0;
    }
    if (f->error.error.n == 0)
        f->error.error = span_str("rejected");
}

/* No rule undoes a final rejection, but one may keep it from the breaker, or pause the queue. */
static void match_error(const struct queue *q, const struct slot *s, struct attempt_facts *f) {
    struct attempt *a = &f->attempt;
    struct span error_class = f->error.error_class;
    if (f->outcome == OUTCOME_REJECTED) {
        const bool is_verdict = !f->told->is_generic; /* its consumer has named a reason */
        if (!q->effective.counts_requeues || is_verdict)
            return;
        if (!f->has_error && s->has_successor)
            error_class = span_str(CLASS_REPUBLISHED);
    }
    if (f->outcome != OUTCOME_PERMANENT &&
        rules_find(q->rules, error_class, f->error.error, &f->rule))
        a->rule = &f->rule;
    a->matches_breaker = circuit_sees(q, error_class);
    a->is_timeout = span_equal_str(error_class, "attempt_timeout");
}

void attempt_facts_collect(struct engine *e, const struct slot *s, int64_t now,
                           const struct failure *told, struct attempt_facts *ret) {
    struct queue *q = queue_at(&e->st, s->queue);
    *ret = (struct attempt_facts){
        .told = told,
        .attempt = {.outcome = told->outcome, .asks_retry = told->asks_retry},
        .is_probe = q->breaker == BREAKER_HALF_OPEN};
    struct attempt *a = &ret->attempt;
    const bool is_reported = collect_error(e, s, ret);
    collect_message(e, s, a);
    collect_consumer(e, s, is_reported, ret);
    if (told->tried != WAS_BUFFERED &&
        (queue_is_tracked(q) || q->effective.counts_requeues || a->is_crash))
        ret->message =
            failed_message_read(e, s, is_reported ? ret->error.detail : (struct span){0}, NULL);
    a->is_marked_final = ret->message.task.is_final;
    a->is_scheduled = ret->message.task.due_at > now;
    if (!is_refusal(told->outcome)) {
        pushback_note_failure(e, s, now);
        if (told->outcome == OUTCOME_FAILED && pushback_excuses(e, s, now, told->pushback))
            a->outcome = OUTCOME_PUSHED_BACK;
        ret->resumes_at = recovery_end_probe(q, s, now);
    }
    ret->outcome = outcome_counts_as(&q->effective, a);
    a->is_worker_lost &= ret->outcome != OUTCOME_NEVER_ATTEMPTED;
    collect_crash(e, s, now, a);
    if (is_refusal(told->outcome) && ret->outcome == OUTCOME_FAILED)
        name_refusal(e, s, ret);
    if (!outcome_is_return(ret->outcome))
        match_error(q, s, ret);
}
