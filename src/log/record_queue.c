/* The encoding of engine and queue records. */
#include "log/record_codec.h"
#include "model/policy/alert.h"
#include "model/policy/defaults.h"

static void code_ledger(struct codec *c, struct ledger *l) {
    CODE(c, l->accepted, 8);
    CODE(c, l->moved_in, 8);
    CODE(c, l->succeeded, 8);
    CODE(c, l->discarded, 8);
    CODE(c, l->moved_out, 8);
    CODE(c, l->expired, 8);
    CODE(c, l->undiscarded, 8);
}

void engine_fields(struct codec *c, struct any_record *r) {
    struct record_engine *e = &r->engine;
    CODE(c, e->next_id, 8);
    CODE(c, e->next_queue, 8);
    CODE(c, e->next_dead_seq, 8);
    CODE(c, e->next_audit, 8);
    CODE(c, e->next_group, 4);
    CODE(c, e->next_job, 4);
    CODE(c, e->next_exchange, 8);
    CODE(c, e->next_binding, 8);
    CODE(c, e->next_pattern, 4);
    code_ledger(c, &e->deleted);
    if (code_has_more(c, e->audit_floor > 0))
        CODE(c, e->audit_floor, 8);
    code_remaining_data(c, &r->data);
}

#define IS_FAIR 16U /* in the byte of the order */

static void code_policy(struct codec *c, struct policy *p) {
    CODE(c, p->max_retries, 1);
    CODE_BYTE(c, p->backoff.kind, BACKOFF_LIST);
    CODE_BYTE(c, p->backoff.jitter, JITTER_EQUAL);
    CODE(c, p->backoff.base_ms, 8);
    CODE(c, p->backoff.cap_ms, 8);
    CODE(c, p->backoff.factor_milli, 4);
    CODE_BYTE(c, p->backoff.list_count, LIMIT_BACKOFF_LIST);
    for (unsigned i = 0; i < p->backoff.list_count; i++)
        CODE(c, p->backoff.list_seconds[i], 4);
    CODE(c, p->lease_ms, 8);
    CODE(c, p->delay_ms, 8);
    CODE(c, p->ttl_ms, 8);
    CODE(c, p->messages_max, 8);
    CODE(c, p->bytes_max, 8);
    CODE(c, p->idempotency_window_ms, 8);
    CODE(c, p->keep_succeeded_ms, 8);
    CODE(c, p->keep_succeeded_max, 8);
    CODE(c, p->keep_dead_ms, 8);
    CODE(c, p->redrive_limit, 2);
    CODE(c, p->deliveries_max, 4);
    CODE(c, p->retry_budget_ppm, 4);
    CODE_BYTE(c, p->overflow, OVERFLOW_DEAD);
    unsigned order = p->order | (p->is_fair ? IS_FAIR : 0U);
    CODE_BYTE(c, order, IS_FAIR | ORDER_BATCH);
    p->is_fair = order >= IS_FAIR;
    p->order = order % IS_FAIR;
    code_require(c, p->order <= ORDER_BATCH);
    CODE(c, p->target_reasons, 2);
    CODE_BYTE(c, p->breaker.is_on, true);
    CODE(c, p->breaker.share_ppm, 4);
    CODE(c, p->breaker.outcomes_min, 4);
    CODE(c, p->breaker.probes, 4);
    CODE(c, p->breaker.window_ms, 8);
    CODE(c, p->breaker.open_ms, 8);
}

/* Without its texts. */
static void code_amqp(struct codec *c, struct record_queue_amqp *a) {
    struct queue_settings *s = &a->settings;
    /* Without a declaration, the bit of `durable` holds `was_temporary`. Release 0.5 used the last bit. */
    bool shared_bit = a->is_declared ? a->durable : a->was_temporary, legacy_bit = false;
    CODE_FLAGS(c, &a->is_declared, &shared_bit, &a->exclusive, &a->auto_delete,
               &s->single_active_consumer, &s->has_dlx, &s->has_dlrk, &legacy_bit);
    a->durable = a->is_declared && shared_bit;
    a->was_temporary = !a->is_declared && (shared_bit || legacy_bit);
    CODE_BYTE(c, a->type, QUEUE_QUORUM);
    int overflow = s->overflow + 1;
    CODE_BYTE(c, overflow, LENGTH_REJECT_PUBLISH_DLX + 1);
    s->overflow = overflow - 1;
    CODE(c, s->message_ttl_ms, 8);
    CODE(c, s->expires_ms, 8);
    CODE(c, s->max_length, 8);
    CODE(c, s->max_length_bytes, 8);
    CODE(c, s->delivery_limit, 8);
    CODE(c, s->max_priority, 8);
    CODE(c, a->expired, 8);
    CODE(c, a->max_length, 8);
}

/* Each part is present only if it or a later one is needed. */
static void code_queue_additions(struct codec *c, struct record_queue *q) {
    struct backlog_change *change = &q->backlog_change;
    bool has_retention_start = q->legacy_retention_start.dead_seq != 0;
    bool needs_alert_state = q->alert_state.n > 0 || has_retention_start;
    bool needs_extensions = q->texts.extensions.n > 0 || change->is_pending || needs_alert_state;
    bool needs_extras = q->extras.n > 0 || needs_extensions;
    if (code_has_more(c, true))
        CODE(c, q->deleted_at, 8);
    if (code_has_more(c, q->policy.processing_max || q->policy.rate_milli || needs_extras)) {
        CODE(c, q->policy.processing_max, 8);
        CODE(c, q->policy.rate_milli, 4);
    }
    if (code_has_more(c, needs_extras))
        code_data(c, &q->extras, 4);
    if (code_has_more(c, needs_extensions))
        code_data(c, &q->texts.extensions, 4);
    if (!code_has_more(c, change->is_pending || needs_alert_state))
        return;
    CODE_BYTE(c, change->max_retries, LIMIT_POLICY_RETRIES);
    CODE(c, change->ttl_ms, 8);
    change->is_pending |= !c->out;
    if (!code_has_more(c, change->is_superseded || needs_alert_state))
        return;
    CODE(c, change->old_max_retries, 1);
    CODE(c, change->old_ttl_ms, 8);
    change->is_superseded |= !c->out;
    if (!code_has_more(c, needs_alert_state))
        return;
    /* Without this part, the presence of the previous two implies the first two flags. Releases 0.6 to 0.11 set the other four. */
    bool unused[4] = {0};
    CODE_FLAGS(c, &change->is_pending, &change->is_superseded, &unused[0], &unused[1], &unused[2],
               &unused[3]);
    code_data(c, &q->alert_state, 4);
    if (!code_has_more(c, has_retention_start))
        return;
    CODE(c, q->legacy_retention_start.died_at, 8);
    CODE(c, q->legacy_retention_start.dead_seq, 8);
}

void queue_fields(struct codec *c, struct any_record *r) {
    struct record_queue *q = &r->queue;
    if (!c->out)
        q->amqp.settings = queue_settings_none();
    CODE(c, q->queue, 8);
    CODE_BYTE(c, q->dropping, true);
    CODE(c, q->created_at, 8);
    code_ledger(c, &q->ledger);
    CODE(c, q->deliveries, 8);
    CODE(c, q->failures, 8);
    for (int i = 0; i < REASON_COUNT; i++)
        CODE(c, q->deaths_by[i], 8);
    CODE(c, q->redriven, 8);
    CODE(c, q->redriven_succeeded, 8);
    CODE(c, q->redriven_died, 8);
    CODE(c, q->paused_at, 8);
    code_text(c, &q->paused_by, 1);
    code_text(c, &q->pause_reason, 1);
    code_text(c, &q->name, 1);
    CODE_BYTE(c, q->breaker, BREAKER_HALF_OPEN);
    CODE(c, q->breaker_at, 8);
    CODE(c, q->breaker_until, 8);
    CODE(c, q->breaker_opened, 8);
    CODE(c, q->alone_claims, 8);
    code_data(c, &q->texts.owner, 4);
    code_data(c, &q->texts.breaker_error, 4);
    code_data(c, &q->texts.target, 4);
    code_data(c, &q->texts.rules, 4);
    code_data(c, &q->texts.allow_from, 4);
    code_data(c, &q->texts.alerts, 4);
    code_data(c, &q->breaker_cause, 4);
    code_data(c, &q->amqp.arguments, 4);
    code_data(c, &q->amqp.settings.dlx, 4);
    code_data(c, &q->amqp.settings.dlrk, 4);
    if (c->out && q->policy.inherited != 0) { /* server defaults are not stored */
        struct policy own = policy_own(&q->policy);
        code_policy(c, &own);
    } else {
        code_policy(c, &q->policy);
    }
    CODE_BYTE(c, q->has_amqp, true);
    if (q->has_amqp)
        code_amqp(c, &q->amqp);
    code_queue_additions(c, q);
    code_require(c, q->name.n > 0);
}

void record_queue_spans(const struct record_queue *r, struct span ret[static QUEUE_SPANS]) {
    policy_texts_spans(&r->texts, ret);
    ret[POLICY_TEXTS] = r->breaker_cause;
    ret[POLICY_TEXTS + 1] = r->amqp.arguments;
    ret[POLICY_TEXTS + 2] = r->amqp.settings.dlx;
    ret[POLICY_TEXTS + 3] = r->amqp.settings.dlrk;
    ret[POLICY_TEXTS + 4] = r->extras;
    ret[POLICY_TEXTS + 5] = r->texts.extensions;
    ret[POLICY_TEXTS + 6] = r->alert_state;
}

void queue_gone_fields(struct codec *c, struct any_record *r) {
    CODE(c, r->queue_gone.queue, 8);
    code_ledger(c, &r->queue_gone.ledger);
}
