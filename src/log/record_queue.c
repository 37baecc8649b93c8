/* The encoding of engine and queue records. */
#include "log/record.h"

#include "log/record_codec.h"

#include <assert.h>
#include <string.h>

static const struct span no_data = {0};

/* -- parts ----------------------------------------------------------------------------------- */

static void ledger_put(struct out *o, const struct ledger *l) {
    put64(o, l->accepted);
    put64(o, l->moved_in);
    put64(o, l->succeeded);
    put64(o, l->discarded);
    put64(o, l->moved_out);
    put64(o, l->expired);
    put64(o, l->undiscarded);
}

static struct ledger ledger_get(struct in *in) {
    struct ledger l;
    l.accepted = get64(in);
    l.moved_in = get64(in);
    l.succeeded = get64(in);
    l.discarded = get64(in);
    l.moved_out = get64(in);
    l.expired = get64(in);
    l.undiscarded = get64(in);
    return l;
}

/* Beside the order. */
#define IS_FAIR 16

static void policy_put(struct out *o, const struct policy *p) {
    put8(o, p->max_retries);
    put8(o, p->backoff.kind);
    put8(o, p->backoff.jitter);
    put_time(o, p->backoff.base_ms);
    put_time(o, p->backoff.cap_ms);
    put32(o, p->backoff.factor_milli);
    put8(o, p->backoff.list_count);
    for (unsigned i = 0; i < p->backoff.list_count; i++)
        put32(o, p->backoff.list_seconds[i]);
    put_time(o, p->lease_ms);
    put_time(o, p->delay_ms);
    put_time(o, p->ttl_ms);
    put64(o, p->messages_max);
    put64(o, p->bytes_max);
    put_time(o, p->idempotency_window_ms);
    put_time(o, p->keep_succeeded_ms);
    put64(o, p->keep_succeeded_max);
    put_time(o, p->keep_dead_ms);
    put16(o, p->redrive_limit);
    put32(o, p->deliveries_max);
    put32(o, p->retry_budget_ppm);
    put8(o, p->overflow);
    put8(o, p->order | (p->is_fair ? IS_FAIR : 0U));
    put16(o, p->target_reasons);
    put8(o, p->breaker.is_on);
    put32(o, p->breaker.share_ppm);
    put32(o, p->breaker.outcomes_min);
    put32(o, p->breaker.probes);
    put_time(o, p->breaker.window_ms);
    put_time(o, p->breaker.open_ms);
}

static struct policy policy_get(struct in *in) {
    struct policy p = {0};
    p.max_retries = get8(in);
    p.backoff.kind = get_up_to(in, BACKOFF_LIST);
    p.backoff.jitter = get_up_to(in, JITTER_EQUAL);
    p.backoff.base_ms = get_time(in);
    p.backoff.cap_ms = get_time(in);
    p.backoff.factor_milli = get32(in);
    p.backoff.list_count = get_up_to(in, LIMIT_BACKOFF_LIST);
    for (unsigned i = 0; i < p.backoff.list_count; i++)
        p.backoff.list_seconds[i] = get32(in);
    p.lease_ms = get_time(in);
    p.delay_ms = get_time(in);
    p.ttl_ms = get_time(in);
    p.messages_max = get64(in);
    p.bytes_max = get64(in);
    p.idempotency_window_ms = get_time(in);
    p.keep_succeeded_ms = get_time(in);
    p.keep_succeeded_max = get64(in);
    p.keep_dead_ms = get_time(in);
    p.redrive_limit = get16(in);
    p.deliveries_max = get32(in);
    p.retry_budget_ppm = get32(in);
    p.overflow = get_up_to(in, OVERFLOW_DEAD);
    unsigned order = get_up_to(in, IS_FAIR | ORDER_BATCH);
    p.is_fair = order >= IS_FAIR;
    if ((order & (IS_FAIR - 1)) > ORDER_BATCH)
        in->bad = true;
    else
        p.order = order & (IS_FAIR - 1);
    p.target_reasons = get16(in);
    p.breaker.is_on = get_up_to(in, 1);
    p.breaker.share_ppm = get32(in);
    p.breaker.outcomes_min = get32(in);
    p.breaker.probes = get32(in);
    p.breaker.window_ms = get_time(in);
    p.breaker.open_ms = get_time(in);
    return p;
}

/* -- records --------------------------------------------------------------------------------- */

size_t record_engine_put(uint8_t meta[static RECORD_META_MAX], const struct record_engine *r) {
    struct out o = {meta, 0};
    put64(&o, r->next_id);
    put64(&o, r->next_queue);
    put64(&o, r->next_dead_seq);
    put64(&o, r->next_audit);
    put32(&o, r->next_group);
    put32(&o, r->next_job);
    put64(&o, r->next_exchange);
    put64(&o, r->next_binding);
    put32(&o, r->next_pattern);
    ledger_put(&o, &r->deleted);
    if (r->audit_floor)
        put64(&o, r->audit_floor);
    return o.n;
}

enum err record_engine_get(struct span meta, struct record_engine *ret) {
    struct in in = {.left = meta};
    struct record_engine r;
    r.next_id = get64(&in);
    r.next_queue = get64(&in);
    r.next_dead_seq = get64(&in);
    r.next_audit = get64(&in);
    r.next_group = get32(&in);
    r.next_job = get32(&in);
    r.next_exchange = get64(&in);
    r.next_binding = get64(&in);
    r.next_pattern = get32(&in);
    r.deleted = ledger_get(&in);
    r.audit_floor = in.left.n > 0 ? get64(&in) : 0;
    *ret = r;
    return done(&in, no_data);
}

/* Without its texts. */
static void amqp_put(struct out *o, const struct record_queue_amqp *a) {
    const struct queue_settings *s = &a->settings;
    put8(o, (a->is_declared ? 1U : 0U) | (a->durable ? 2U : 0U) | (a->exclusive ? 4U : 0U) |
                (a->auto_delete ? 8U : 0U) | (s->single_active_consumer ? 16U : 0U) |
                (s->has_dlx ? 32U : 0U) | (s->has_dlrk ? 64U : 0U));
    put8(o, a->type);
    put8(o, (unsigned)(s->overflow + 1));
    put_time(o, s->message_ttl_ms);
    put_time(o, s->expires_ms);
    put_time(o, s->max_length);
    put_time(o, s->max_length_bytes);
    put_time(o, s->delivery_limit);
    put_time(o, s->max_priority);
    put64(o, a->expired);
    put64(o, a->max_length);
}

static struct record_queue_amqp amqp_get(struct in *in) {
    struct record_queue_amqp a = {.settings = queue_settings_none()};
    struct queue_settings *s = &a.settings;
    unsigned flags = get_up_to(in, 127);
    a.is_declared = (flags & 1) != 0;
    a.durable = (flags & 2) != 0;
    a.exclusive = (flags & 4) != 0;
    a.auto_delete = (flags & 8) != 0;
    s->single_active_consumer = (flags & 16) != 0;
    s->has_dlx = (flags & 32) != 0;
    s->has_dlrk = (flags & 64) != 0;
    a.type = get_up_to(in, QUEUE_QUORUM);
    s->overflow = (int)get_up_to(in, LENGTH_REJECT_PUBLISH_DLX + 1) - 1;
    s->message_ttl_ms = get_time(in);
    s->expires_ms = get_time(in);
    s->max_length = get_time(in);
    s->max_length_bytes = get_time(in);
    s->delivery_limit = get_time(in);
    s->max_priority = get_time(in);
    a.expired = get64(in);
    a.max_length = get64(in);
    return a;
}

size_t record_queue_put(uint8_t meta[static RECORD_META_MAX], const struct record_queue *r) {
    assert(r->name.n <= LIMIT_QUEUE_NAME);
    struct out o = {meta, 0};
    put64(&o, r->queue);
    put8(&o, r->dropping);
    put_time(&o, r->created_at);
    ledger_put(&o, &r->ledger);
    put64(&o, r->deliveries);
    put64(&o, r->failures);
    for (int i = 0; i < REASON_COUNT; i++)
        put64(&o, r->deaths_by[i]);
    put64(&o, r->redriven);
    put64(&o, r->redriven_succeeded);
    put64(&o, r->redriven_died);
    put_time(&o, r->paused_at);
    put_text(&o, r->paused_by);
    put_text(&o, r->pause_reason);
    put_text(&o, r->name);
    put8(&o, r->breaker);
    put_time(&o, r->breaker_at);
    put_time(&o, r->breaker_until);
    put64(&o, r->breaker_opened);
    put64(&o, r->alone_claims);
    struct span texts[QUEUE_SPANS];
    record_queue_spans(r, texts);
    for (int i = 0; i < QUEUE_SPANS - QUEUE_OPTIONAL_SPANS; i++)
        put32(&o, texts[i].n);
    policy_put(&o, &r->policy);
    put8(&o, r->has_amqp);
    if (r->has_amqp)
        amqp_put(&o, &r->amqp);
    put_time(&o, r->deleted_at);
    bool is_format_3 = r->texts.extensions.n > 0 || r->backlog_change.is_pending;
    bool has_optional = r->extras.n > 0 || is_format_3;
    if (r->policy.processing_max || r->policy.rate_milli || has_optional) { /* few have any */
        put64(&o, r->policy.processing_max);
        put32(&o, r->policy.rate_milli);
    }
    if (has_optional)
        put32(&o, r->extras.n);
    if (is_format_3)
        put32(&o, r->texts.extensions.n);
    if (r->backlog_change.is_pending) {
        put8(&o, r->backlog_change.max_retries);
        put_time(&o, r->backlog_change.ttl_ms);
        if (r->backlog_change.is_superseded) {
            put8(&o, r->backlog_change.old_max_retries);
            put_time(&o, r->backlog_change.old_ttl_ms);
        }
    }
    assert(o.n <= RECORD_META_MAX);
    return o.n;
}

void record_queue_spans(const struct record_queue *r, struct span ret[static QUEUE_SPANS]) {
    policy_texts_spans(&r->texts, ret);
    ret[POLICY_TEXTS] = r->breaker_cause;
    ret[POLICY_TEXTS + 1] = r->amqp.arguments;
    ret[POLICY_TEXTS + 2] = r->amqp.settings.dlx;
    ret[POLICY_TEXTS + 3] = r->amqp.settings.dlrk;
    ret[POLICY_TEXTS + 4] = r->extras;
    ret[POLICY_TEXTS + 5] = r->texts.extensions;
}

enum err record_queue_get(struct span meta, struct span data, struct record_queue *ret) {
    struct in in = {.left = meta};
    struct record_queue r = {0};
    r.queue = get64(&in);
    r.dropping = get_up_to(&in, 1);
    r.created_at = get_time(&in);
    r.ledger = ledger_get(&in);
    r.deliveries = get64(&in);
    r.failures = get64(&in);
    for (int i = 0; i < REASON_COUNT; i++)
        r.deaths_by[i] = get64(&in);
    r.redriven = get64(&in);
    r.redriven_succeeded = get64(&in);
    r.redriven_died = get64(&in);
    r.paused_at = get_time(&in);
    r.paused_by = get_text(&in);
    r.pause_reason = get_text(&in);
    r.name = get_text(&in);
    r.breaker = get_up_to(&in, BREAKER_HALF_OPEN);
    r.breaker_at = get_time(&in);
    r.breaker_until = get_time(&in);
    r.breaker_opened = get64(&in);
    r.alone_claims = get64(&in);
    size_t n[QUEUE_SPANS - QUEUE_OPTIONAL_SPANS];
    struct span texts[QUEUE_SPANS - QUEUE_OPTIONAL_SPANS];
    for (int i = 0; i < QUEUE_SPANS - QUEUE_OPTIONAL_SPANS; i++)
        n[i] = get32(&in);
    for (int i = 0; i < QUEUE_SPANS - QUEUE_OPTIONAL_SPANS; i++)
        texts[i] = get_data(&in, &data, n[i]);
    r.texts = policy_texts_of(texts);
    r.breaker_cause = texts[POLICY_TEXTS];
    r.policy = policy_get(&in);
    r.has_amqp = get_up_to(&in, 1);
    r.amqp.settings = queue_settings_none();
    if (r.has_amqp)
        r.amqp = amqp_get(&in);
    if (in.left.n > 0)
        r.deleted_at = get_time(&in);
    if (in.left.n > 0) {
        r.policy.processing_max = get64(&in);
        r.policy.rate_milli = get32(&in);
    }
    if (in.left.n > 0)
        r.extras = get_data(&in, &data, get32(&in));
    if (in.left.n > 0)
        r.texts.extensions = get_data(&in, &data, get32(&in));
    if (in.left.n > 0) {
        r.backlog_change.is_pending = true;
        r.backlog_change.max_retries = (uint8_t)get_up_to(&in, LIMIT_POLICY_RETRIES);
        r.backlog_change.ttl_ms = get_time(&in);
    }
    if (in.left.n > 0) {
        r.backlog_change.is_superseded = true;
        r.backlog_change.old_max_retries = get8(&in);
        r.backlog_change.old_ttl_ms = get_time(&in);
    }
    r.amqp.arguments = texts[POLICY_TEXTS + 1];
    r.amqp.settings.dlx = texts[POLICY_TEXTS + 2];
    r.amqp.settings.dlrk = texts[POLICY_TEXTS + 3];
    *ret = r;
    return r.name.n == 0 ? ERR_CORRUPT : done(&in, data);
}

size_t record_queue_gone_put(uint8_t meta[static RECORD_META_MAX],
                             const struct record_queue_gone *r) {
    struct out o = {meta, 0};
    put64(&o, r->queue);
    ledger_put(&o, &r->ledger);
    return o.n;
}

enum err record_queue_gone_get(struct span meta, struct record_queue_gone *ret) {
    struct in in = {.left = meta};
    ret->queue = get64(&in);
    ret->ledger = ledger_get(&in);
    return done(&in, no_data);
}
