/* What a user may do in a vhost (service/identity.h), as AMQP tells it. */
#include "amqp/front.h"

#include "base/mem.h"
#include "model/scope.h"

#include <string.h>

bool access_open(struct session *s, struct span vhost) {
    return identity_rights(s->amqp->service->identities, span_str(s->user), vhost, &s->rights);
}

/* Closes each channel that consumes from a queue which the user may no longer read. */
static void recheck_consumers(struct session *s) {
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        struct channel *c = s->channels[i];
        for (struct consumer *k = c != NULL ? c->consumers : NULL; k != NULL; k = k->next) {
            struct span vhost, name;
            scope_split(k->queue->name, &vhost, &name);
            if (!access_queue(c, RIGHT_READ, name, AMQP_BASIC_CONSUME_METHOD))
                break; /* closing the channel freed its consumers */
        }
    }
}

void access_renew(struct session *s) {
    const struct identities *who = s->amqp->service->identities;
    uint8_t text[SCOPE_VHOST_BYTES];
    struct span vhost = scope_vhost_plain(session_vhost(s), text);
    s->rights = NULL;
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        if (s->channels[i] != NULL)
            s->channels[i]->has_written = false;
    }
    if (s->user == NULL || s->phase == CLOSING)
        return;
    if (!identity_exists(who, span_str(s->user)))
        session_fail(s, CODE_CONNECTION_FORCED, 0, "user '%s' is deleted", s->user);
    else if (s->phase == OPEN && !access_open(s, vhost))
        session_fail(s, CODE_CONNECTION_FORCED, 0, "access to vhost '%.*s' refused for user '%s'",
                     TEXT(vhost), s->user);
    else
        recheck_consumers(s);
}

static bool check(struct channel *c, enum right right, const char *kind, struct span name,
                  uint32_t method) {
    struct session *s = c->session;
    if (rights_allow(s->amqp->service->identities, s->rights, right, name))
        return true;
    const char *what = right == RIGHT_CONFIGURE ? "configure "
                       : right == RIGHT_WRITE   ? "write "
                       : right == RIGHT_READ    ? "read "
                                                : "";
    channel_fail(c, CODE_ACCESS_REFUSED, method,
                 "%saccess to %s '%.*s' in vhost '%.*s' refused for user '%s'", what, kind,
                 TEXT(name), TEXT(session_vhost(s)), s->user);
    return false;
}

bool access_queue(struct channel *c, enum right right, struct span name, uint32_t method) {
    return check(c, right, "queue", name, method);
}

bool access_exchange(struct channel *c, enum right right, struct span name, uint32_t method) {
    return check(c, right, "exchange", name.n > 0 ? name : span_str("amq.default"), method);
}

/* A channel publishes to the same exchange again and again. */
bool access_publish(struct channel *c, struct span exchange) {
    if (c->session->rights == NULL || (c->has_written && span_equal(c->written, exchange)))
        return true;
    if (!access_exchange(c, RIGHT_WRITE, exchange, AMQP_BASIC_PUBLISH_METHOD))
        return false;
    uint8_t *copy = mem_grow((void *)(uintptr_t)c->written.p, exchange.n + 1);
    if (exchange.n > 0)
        memcpy(copy, exchange.p, exchange.n);
    c->written = span_of(copy, exchange.n);
    c->has_written = true;
    return true;
}
