/* Authorizes AMQP methods (service/principal.h), and reports a denial in RabbitMQ's words. */
#include "protocols/amqp/front.h"

#include "base/mem.h"
#include "model/scope.h"

#include <string.h>

static bool has_token(const struct session *s) {
    return s->principal.kind == PRINCIPAL_NAMED_TOKEN;
}

/* Closes each channel that consumes from a queue which the user may no longer read. */
static void recheck_consumers(struct session *s) {
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        struct channel *c = s->channels[i];
        for (struct amqp_consumer *k = c != NULL ? c->consumers : NULL; k != NULL; k = k->next) {
            struct span vhost, name;
            scope_split(k->base.queue, &vhost, &name);
            if (!access_queue(c, ACTION_CONSUME, name, AMQP_BASIC_CONSUME_METHOD))
                break; /* closing the channel freed its consumers */
        }
    }
}

void access_renew(struct session *s) {
    struct service *service = s->amqp->service;
    uint8_t text[SCOPE_VHOST_BYTES];
    struct span vhost = scope_vhost_plain(session_vhost(s), text);
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        if (s->channels[i] != NULL)
            s->channels[i]->has_written = false;
    }
    if (s->user == NULL || s->phase == CLOSING)
        return;
    if (!principal_is_valid(service, &s->principal, service_system_time(service)))
        session_fail(s, CODE_CONNECTION_FORCED, 0,
                     has_token(s) ? "token '%s' has expired or was revoked"
                                  : "user '%s' is deleted",
                     s->user);
    else if (s->phase == OPEN && !principal_may_enter(service, &s->principal, vhost))
        session_fail(s, CODE_CONNECTION_FORCED, 0, "access to vhost '%.*s' refused for user '%s'",
                     TEXT(vhost), s->user);
    else
        recheck_consumers(s);
}

static bool check(struct channel *c, enum action action, const char *kind, struct span name,
                  uint32_t method) {
    struct session *s = c->session;
    uint8_t text[LIMIT_QUEUE_NAME];
    struct buf scoped = {.p = text, .cap = sizeof text, .max = sizeof text};
    /* An invalid name is treated like the empty one, which requires access to the whole vhost. */
    if (!scope_name(session_vhost(s), name, &scoped))
        (void)scope_name(session_vhost(s), span_str(""), &scoped);
    if (authorize(s->amqp->service, &s->principal, action, buf_span(&scoped)))
        return true;
    enum right right = right_for(action);
    const char *what = right == RIGHT_CONFIGURE ? "configure "
                       : right == RIGHT_WRITE   ? "write "
                       : right == RIGHT_READ    ? "read "
                                                : "";
    char storage[ROLES_TEXT_SIZE];
    const bool lacks_role =
        has_token(s) && !principal_has_role_for(s->amqp->service, &s->principal, action);
    const struct span roles = lacks_role ? action_roles_text(action, storage) : span_str("");
    channel_fail(c, CODE_ACCESS_REFUSED, method,
                 "%saccess to %s '%.*s' in vhost '%.*s' refused for user '%s'%s%.*s", what, kind,
                 TEXT(name), TEXT(session_vhost(s)), s->user,
                 lacks_role ? ": it needs the role " : "", TEXT(roles));
    return false;
}

bool access_queue(struct channel *c, enum action action, struct span name, uint32_t method) {
    return check(c, action, "queue", name, method);
}

bool access_exchange(struct channel *c, enum action action, struct span name, uint32_t method) {
    /* The default exchange reaches every queue, so a queue pattern must not match its alias. */
    if (name.n == 0 && !has_token(c->session))
        name = span_str("amq.default");
    return check(c, action, "exchange", name, method);
}

/* A channel publishes to the same exchange again and again. */
bool access_publish(struct channel *c, struct span exchange) {
    const struct session *s = c->session;
    if (c->has_written && span_equal(c->written, exchange))
        return true;
    if (exchange.n == 0 && principal_has_role_for(s->amqp->service, &s->principal, ACTION_PRODUCE))
        return true; /* see access_routing_keys */
    if (!access_exchange(c, ACTION_PRODUCE, exchange, AMQP_BASIC_PUBLISH_METHOD))
        return false;
    uint8_t *copy = mem_grow((void *)(uintptr_t)c->written.p, exchange.n + 1);
    if (exchange.n > 0)
        memcpy(copy, exchange.p, exchange.n);
    c->written = span_of(copy, exchange.n);
    c->has_written = true;
    return true;
}

bool access_routing_keys(struct channel *c, struct span exchange, const struct span *keys,
                         size_t n) {
    if (!has_token(c->session) || exchange.n > 0)
        return true;
    for (size_t i = 0; i < n; i++)
        if (!access_queue(c, ACTION_PRODUCE, keys[i], AMQP_BASIC_PUBLISH_METHOD))
            return false;
    return true;
}
