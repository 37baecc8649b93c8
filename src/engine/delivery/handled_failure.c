#include "engine/delivery/handled_failure.h"

#include "engine/delivery/attempt_facts.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/reports/error_report.h"

bool note_handled_failure(struct engine *e, const struct slot *s, int64_t now) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct record_event error;
    if (s->state != STATE_PROCESSING)
        return false;
    const bool has_error = error_find_specific(e, s, false, &error);
    if (!has_error && !s->has_successor)
        return false;
    if (!has_error)
        error = (struct record_event){.error_class = span_str(CLASS_REPUBLISHED)};
    bool is_timer = false;
    struct failed_message m =
        failed_message_read(e, s, (struct span){0}, has_error ? NULL : &is_timer);
    struct rule rule;
    if (is_timer || !rules_find(q->rules, error.error_class, error.error, &rule))
        rule.action = RULE_RETRY;
    const bool may_count = !is_timer && rule.action == RULE_RETRY;
    uint8_t storage[LIMIT_ERROR_CLASS];
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = breaker_cause(e, s, error.error_class, storage);
    end.is_for_breaker = may_count && circuit_sees(q, error.error_class);
    end.is_for_protection = may_count;
    end.may_be_poll = !has_error;
    (void)controller_judge(e, s, buf_span(&m.key), &m.task, &error, &end);
    failed_message_release(&m);
    if (rule.action == RULE_PAUSE)
        circuit_open_by_rule(e, s, &end);
    controller_note_end(e, q, &end);
    return true;
}
