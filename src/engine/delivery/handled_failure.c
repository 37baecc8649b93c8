#include "engine/delivery/handled_failure.h"

#include "engine/delivery/attempt_facts.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/reports/error_report.h"
#include "engine/store/envelopes.h"
#include "engine/store/read.h"
#include "model/dialect/workflow.h"

static bool is_framework_timer(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return task_is_timer(message_headers(e, &m), m.payload);
}

bool note_handled_failure(struct engine *e, const struct slot *s, int64_t now) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct record_event error;
    if (s->state != STATE_PROCESSING)
        return false;
    bool may_count = true;
    const bool has_error = error_find_specific(e, s, false, &error);
    if (!has_error) {
        if (!s->has_successor)
            return false;
        error = (struct record_event){.error_class = span_str(CLASS_REPUBLISHED)};
        may_count = !is_framework_timer(e, s);
    }
    struct rule rule;
    if (!may_count || !rules_find(q->rules, error.error_class, error.error, &rule))
        rule.action = RULE_RETRY;
    may_count &= rule.action == RULE_RETRY;
    uint8_t storage[LIMIT_ERROR_CLASS];
    struct delivery_end end = delivery_end_of(e, s, now, DELIVERY_FAILED);
    end.cause = breaker_cause(e, s, error.error_class, storage);
    end.is_for_breaker = may_count && circuit_sees(q, error.error_class);
    end.is_for_protection = may_count;
    end.may_be_poll = !has_error;
    struct failed_task task = read_failed_task(e, s, (struct span){0});
    (void)controller_judge(e, s, &task, &error, &end);
    buf_release(&task.name);
    if (rule.action == RULE_PAUSE)
        circuit_open_by_rule(e, s, &end);
    controller_note_end(e, q, &end);
    return true;
}
