#include "protocols/servicebus/address.h"

#include "base/ascii.h"
#include "engine/lookup.h"
#include "engine/topics.h"
#include "http/query.h"
#include "model/predicate/message_fields.h"

#define SUBSCRIPTIONS "/Subscriptions/"

static struct span after(struct span s, size_t n) {
    return span_of(s.p + n, s.n - n);
}

/* -- paths ----------------------------------------------------------------------------------- */

static bool has_prefix(struct span s, struct span prefix) {
    return s.n >= prefix.n && names_match(span_of(s.p, prefix.n), prefix);
}

bool sb_path_covers(struct span scope, struct span path) {
    return scope.n == 0 ||
           (has_prefix(path, scope) && (path.n == scope.n || path.p[scope.n] == '/'));
}

struct span sb_address_path(struct span address) {
    size_t at = 0;
    while (at < address.n && is_letter(address.p[at]))
        at++;
    if (at > 0 && has_prefix(after(address, at), span_str("://"))) {
        const uint8_t *query = memchr(address.p, '?', address.n);
        if (query != NULL)
            address.n = (size_t)(query - address.p);
        for (at += 3; at < address.n && address.p[at] != '/';)
            at++;
        address = after(address, at);
    }
    if (address.n > 0 && address.p[0] == '/')
        address = after(address, 1);
    if (address.n > 0 && address.p[address.n - 1] == '/')
        address.n--;
    return address;
}

static bool take_suffix(struct span *path, const char *text) {
    struct span suffix = span_str(text);
    if (path->n <= suffix.n || !names_match(after(*path, path->n - suffix.n), suffix))
        return false;
    path->n -= suffix.n;
    return true;
}

/* -- entities -------------------------------------------------------------------------------- */

static void set_entity(struct sb_entity *entity, enum sb_entity_kind kind, struct span name) {
    entity->kind = kind;
    entity->name = span_of(memcpy(entity->name_text, name.p, name.n), name.n);
}

struct search {
    struct span wanted, found;
};

static bool match_topic(void *ctx, const struct exchange_view *x) {
    struct search *s = ctx;
    if (names_match(x->name, s->wanted))
        s->found = x->name;
    return s->found.n == 0;
}

/* The stored name, or empty. */
static struct span find_topic(const struct engine *e, struct span name) {
    struct search s = {.wanted = name};
    struct exchange_view x;
    if (engine_exchange(e, name, &x) == OK)
        return x.name;
    engine_exchanges(e, match_topic, &s);
    return s.found;
}

/* A subscription is the queue with its whole path as the name, or else a queue that is bound to the topic. */
static void find_entity(const struct engine *e, struct span path, struct sb_entity *ret) {
    const struct span marker = span_str(SUBSCRIPTIONS);
    size_t at = 1;
    while (at < path.n && !has_prefix(after(path, at), marker))
        at++;
    ret->is_subscription = at < path.n;
    struct span name;
    if (engine_queue_resolve(e, path, &name) == OK) {
        set_entity(ret, SB_QUEUE, name);
        return;
    }
    struct span topic = find_topic(e, ret->is_subscription ? span_of(path.p, at) : path);
    if (topic.n > 0 && !ret->is_subscription) {
        set_entity(ret, SB_TOPIC, topic);
    } else if (topic.n > 0 && engine_queue_resolve(e, after(path, at + marker.n), &name) == OK &&
               engine_subscription_binding_count(e, topic, name) > 0) {
        set_entity(ret, SB_QUEUE, name);
    }
}

/* -- RabbitMQ's addresses, whose parts are percent-encoded -------------------------------------- */

static bool take_prefix(struct span *path, const char *text) {
    struct span prefix = span_str(text);
    if (path->n <= prefix.n || !has_prefix(*path, prefix))
        return false;
    *path = after(*path, prefix.n);
    return true;
}

static void find_exchange(const struct engine *e, struct span rest, struct buf *decoded,
                          struct sb_entity *ret) {
    const uint8_t *slash = memchr(rest.p, '/', rest.n);
    size_t name_bytes = slash != NULL ? (size_t)(slash - rest.p) : rest.n;
    struct exchange_view x;
    if (name_bytes == 0 || !percent_decode(span_of(rest.p, name_bytes), false, decoded) ||
        engine_exchange(e, buf_span(decoded), &x) != OK)
        return;
    buf_clear(decoded);
    if (!percent_decode(after(rest, name_bytes + (slash != NULL)), false, decoded) ||
        decoded->n > LIMIT_KEY)
        return;
    set_entity(ret, SB_TOPIC, x.name);
    ret->path = ret->name; /* so that a token for the path `exchanges` does not cover every topic */
    ret->routing_key = span_of(ret->key_text, decoded->n);
    if (decoded->n > 0)
        memcpy(ret->key_text, decoded->p, decoded->n);
}

static void find_rabbitmq_entity(const struct engine *e, struct span path, struct sb_entity *ret) {
    struct buf decoded;
    struct span name;
    buf_init(&decoded, SIZE_MAX);
    if (take_prefix(&path, "exchanges/")) {
        if (!ret->is_management)
            find_exchange(e, path, &decoded, ret);
    } else if (take_prefix(&path, "queues/") && percent_decode(path, false, &decoded) &&
               engine_queue_resolve(e, buf_span(&decoded), &name) == OK) {
        set_entity(ret, SB_QUEUE, name);
    }
    ret->is_rabbitmq = ret->kind != SB_NO_ENTITY;
    buf_release(&decoded);
}

bool sb_entity_resolve(const struct engine *e, struct span address, struct sb_entity *ret,
                       struct sb_error *error) {
    struct span path = sb_address_path(address);
    if (path.n == 0 || path.n > SB_PATH_BYTES_MAX || !span_is_utf8(path) ||
        memchr(path.p, 0, path.n) != NULL)
        return sb_fail(error, SB_ARGUMENT_ERROR, "An address must be a text of 1 to %d bytes.",
                       SB_PATH_BYTES_MAX);
    *ret = (struct sb_entity){0};
    path = ret->path = span_of(memcpy(ret->path_text, path.p, path.n), path.n);
    ret->is_management = take_suffix(&path, "/$management");
    ret->is_dead_letter = take_suffix(&path, "/$DeadLetterQueue");
    ret->is_transfer = ret->is_dead_letter && take_suffix(&path, "/$Transfer");
    ret->name = path;
    find_entity(e, path, ret);
    if (ret->kind == SB_NO_ENTITY && address.p[0] == '/')
        find_rabbitmq_entity(e, path, ret);
    if (ret->kind == SB_TOPIC && ret->is_dead_letter)
        ret->kind = SB_NO_ENTITY;
    return true;
}
