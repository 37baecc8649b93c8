#include "protocols/servicebus/settle.h"

#include "engine/prefetch.h"
#include "protocols/servicebus/transaction.h"

#include <sys/param.h>

#define REASON_PROPERTY "DeadLetterReason"
#define DESCRIPTION_PROPERTY "DeadLetterErrorDescription"
#define UNDELIVERABLE_DESCRIPTION                                                                  \
    "the receiver marked it as undeliverable, as JMS does if it expires in the client's buffer"

struct settle sb_settle_item(const struct sb_lock *lock) {
    return (struct settle){.action = SETTLE_SUCCEED,
                           .id = lock->id,
                           .lease = lock->lease,
                           .has_token = true,
                           .origin = lock->origin,
                           .delay_ms = -1};
}

/* -- completions without an answer ------------------------------------------------------------- */

void sb_complete_later(struct sb_link *l, const struct sb_lock *lock) {
    struct service *s = l->sb->service;
    struct delivery_source *attached = l->consumer.source;
    struct delivery_source *source =
        attached != NULL ? attached : delivery_source_ref(s->consumers, l->entity.name);
    settler_add(s->settler, source, lock->id, lock->lease,
                (struct settlement){.action = SETTLE_SUCCEED});
    if (attached == NULL)
        delivery_source_unref(source);
}

/* -- settlements ----------------------------------------------------------------------------- */

/* These two become the dead letter's error, so that causes group and a redriven message is clean. */
static bool is_death_property(struct span name) {
    return span_equal_str(name, REASON_PROPERTY) || span_equal_str(name, DESCRIPTION_PROPERTY);
}

static bool changes_properties(const struct sb_settlement *s) {
    struct amqp1_items entries = amqp1_items_of(&s->properties);
    for (struct amqp1_value key, value; amqp1_next_entry(&entries, &key, &value);)
        if (s->action != SB_DEAD_LETTER || !is_death_property(amqp1_text(&key)))
            return true;
    return false;
}

static struct span valid_text(struct span text) {
    return span_is_utf8(text) ? text : span_of(NULL, 0);
}

/* The Service Bus SDKs defer with undeliverable-here, and set delivery-failed arbitrarily. */
static enum sb_action action_of_modified(const struct amqp1_state *state, bool is_plain) {
    if (state->undeliverable_here)
        return is_plain ? SB_DEAD_LETTER : SB_DEFER;
    return is_plain && !state->delivery_failed ? SB_RELEASE : SB_ABANDON;
}

/* Spans point into the state. */
static struct sb_settlement settlement_of(const struct amqp1_state *state, bool is_plain_link) {
    if (state->outcome == AMQP1_MODIFIED)
        return (struct sb_settlement){.action = action_of_modified(state, is_plain_link),
                                      .description = span_str(UNDELIVERABLE_DESCRIPTION),
                                      .properties = amqp1_decode(state->annotations)};
    if (state->outcome != AMQP1_REJECTED)
        return (struct sb_settlement){.action = state->outcome == AMQP1_ACCEPTED ? SB_COMPLETE
                                                                                 : SB_RELEASE};
    struct sb_settlement s = {.action = SB_DEAD_LETTER,
                              .properties = amqp1_decode(state->error.info)};
    const struct amqp1_value reason = amqp1_map_get(&s.properties, REASON_PROPERTY);
    const struct amqp1_value description = amqp1_map_get(&s.properties, DESCRIPTION_PROPERTY);
    bool is_plain = !span_equal_str(state->error.condition, "com.microsoft:dead-letter");
    s.reason = amqp1_is_text(&reason) || !is_plain ? amqp1_text(&reason) : state->error.condition;
    s.description = amqp1_is_text(&description) ? description.bytes : state->error.description;
    return s;
}

static void add_requeue(struct sb_settlement *s) {
    if (s->action != SB_ABANDON && s->action != SB_RELEASE)
        return;
    s->requeue = s->action == SB_ABANDON ? REQUEUE_FAILED : REQUEUE_RETURNED;
    const struct amqp1_value time = amqp1_map_get(&s->properties, "x-opt-delivery-time");
    if (!amqp1_integer(&time, &s->due_at))
        s->due_at = 0;
}

bool sb_settle_prefetch(struct servicebus *sb, const struct sb_lock *lock,
                        const struct sb_settlement *s) {
    struct engine *e = sb->service->engine;
    if (s->action == SB_COMPLETE)
        return engine_prefetch_settle(e, lock->id, SETTLE_SUCCEED);
    return engine_prefetch_settle(e, lock->id, SETTLE_FAIL) &&
           (!changes_properties(s) || engine_prefetch(e, &lock->id, 1, PREFETCH_ALL));
}

bool sb_outcome_prefetch(const struct sb_link *l, const struct amqp1_outcome *o) {
    const struct sb_lock lock = sb_lock_read(o->tag.p, SB_TOKEN_TAG);
    const struct sb_settlement s = settlement_of(o->state, l->is_plain);
    return sb_settle_prefetch(l->sb, &lock, &s);
}

bool sb_settle_prepare(struct servicebus *sb, const struct sb_entity *entity,
                       const struct sb_lock *lock, const struct sb_settlement *s,
                       struct amendment *amendment, struct settle *ret, struct sb_error *error) {
    *ret = sb_settle_item(lock);
    ret->requeue = s->requeue;
    if (s->due_at > 0)
        ret->delay_ms =
            MIN(MAX(s->due_at - service_now(sb->service), 0), INT64_C(1000) * LIMIT_DELAY_SECONDS);
    if (s->action == SB_ABANDON) {
        ret->action = SETTLE_FAIL;
        ret->is_generic = true;
        ret->error = span_str("abandoned");
    } else if (s->action == SB_DEFER) {
        ret->action = SETTLE_DEFER;
    } else if (s->action == SB_RELEASE) {
        ret->action = SETTLE_RETURN;
        ret->tried = WAS_BUFFERED;
    } else if (s->action == SB_DEAD_LETTER) {
        if (entity->is_dead_letter)
            return sb_fail(error, SB_NOT_ALLOWED,
                           "A message in a dead-letter queue cannot be dead-lettered.");
        ret->action = SETTLE_REJECT;
        ret->error_class = valid_text(s->reason);
        ret->error = valid_text(s->description);
    }
    if (s->action == SB_COMPLETE || !changes_properties(s))
        return true;
    struct message_view m;
    if (!sb_check(error, engine_message(sb->service->engine, entity->name, lock->id, &m),
                  entity->path))
        return false;
    const char *invalid = amqp1_change_properties(
        &sb->converter, &m, &s->properties, s->action == SB_DEAD_LETTER ? is_death_property : NULL,
        &amendment->headers, &amendment->envelope);
    ret->amendment = amendment;
    return invalid == NULL || sb_fail(error, SB_ARGUMENT_ERROR, "%s", invalid);
}

bool sb_settle(struct servicebus *sb, const struct sb_entity *entity, const struct sb_lock *lock,
               const struct sb_settlement *s, struct sb_error *error) {
    struct amendment amendment;
    struct settle item;
    enum err result = OK;
    if (!sb_settle_prepare(sb, entity, lock, s, &amendment, &item, error))
        return false;
    enum err e = engine_settle(sb->service->engine, service_now(sb->service), entity->name, &item,
                               1, &result);
    return sb_check(error, e != OK ? e : result, entity->path);
}

/* The answer is an outcome of the same kind; the SDKs take any other for a failure. */
void sb_settle_outcome(struct sb_link *l, const struct amqp1_outcome *o) {
    const struct amqp1_state *state = o->state;
    const struct sb_lock lock = sb_lock_read(o->tag.p, SB_TOKEN_TAG);
    if (o->is_settled && state->outcome == AMQP1_ACCEPTED && state->transaction.p == NULL) {
        sb_complete_later(l, &lock);
        return;
    }
    settler_flush(l->sb->service->settler);
    struct sb_settlement s = settlement_of(state, l->is_plain);
    if (l->is_plain)
        add_requeue(&s);
    s.is_presettled = o->is_settled || l->is_plain; /* which cannot settle by lock token */
    struct amqp1_state answer = {.outcome = state->outcome,
                                 .transaction = state->transaction,
                                 .delivery_failed = state->delivery_failed,
                                 .undeliverable_here = state->undeliverable_here};
    struct sb_error error;
    if (state->transaction.p != NULL
            ? !sb_transaction_settle(l, state->transaction, &lock, &s, &error)
            : !sb_settle(l->sb, &l->entity, &lock, &s, &error)) {
        sb_connection_log_failure(l->connection, "settle", &error);
        bool is_held = s.is_presettled && state->transaction.p != NULL &&
                       sb_transaction_hold(l, state->transaction, &lock);
        /* No lease would return the message. A dead letter gets one, because no delivery limit would end a loop. */
        if (!is_held && l->consumer.claim.lease_ms == CLAIM_HELD)
            settler_add(l->sb->service->settler, l->consumer.source, lock.id, lock.lease,
                        (struct settlement){.action = l->entity.is_dead_letter ? SETTLE_EXTEND
                                                                               : SETTLE_RETURN});
        answer.outcome = AMQP1_REJECTED;
        answer.error = sb_error_to_amqp(&error);
    }
    if (!o->is_settled)
        amqp1_settle(l->amqp, o->id, &answer);
}
