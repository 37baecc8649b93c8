/* PUT and DELETE: permissions, then protocols/servicebus/entities.h. */
#include "protocols/servicebus/admin/call.h"

#include "engine/topology.h"
#include "protocols/servicebus/entities.h"
#include "wire/atom/description.h"
#include "wire/atom/rule.h"

static struct sb_change change_of(struct admin_call *c, enum action action, struct span resource) {
    struct service *s = c->sb->service;
    return (struct sb_change){.engine = s->engine,
                              .now = service_now(s),
                              .act.actor = principal_name(s, admin_find(c, action, resource)),
                              .error = &c->error,
                              .is_dry_run = c->is_dry_run};
}

static struct sb_subscription subscription_of(const struct admin_call *c) {
    return (struct sb_subscription){c->target.entity, c->target.subscription};
}

static bool fail_xml(struct admin_call *c, const struct xml_error *error) {
    return sb_fail(&c->error, SB_ARGUMENT_ERROR, "%s", error->text);
}

/* -- permissions ----------------------------------------------------------------------------- */

/* A target lies outside the request's path, so the SDKs send a token for it in another header. */
static bool may_forward(struct admin_call *c, struct span source, struct span target,
                        const char *header) {
    struct sb_entity entity;
    struct sb_error ignored;
    if (target.n == 0)
        return true;
    if (!admin_require(c, ACTION_DIVERT, source) ||
        !sb_entity_resolve(c->sb->service->engine, target, &entity, &c->error))
        return false;
    if (sb_access_find(c->sb, &c->access, ACTION_DIVERT_TO, &entity) != NULL)
        return true;
    struct admin_call other = {
        .sb = c->sb,
        .access = {.is_local = c->access.is_local, .has_shown_token = c->access.has_shown_token}};
    struct span token = request_header(c->request, header);
    bool is_permitted = token.n > 0 && admin_add_token(&other, token, entity.path, &ignored) &&
                        sb_access_find(c->sb, &other.access, ACTION_DIVERT_TO, &entity) != NULL;
    sb_access_release(&other.access);
    return is_permitted ||
           sb_fail(&c->error, SB_UNAUTHORIZED,
                   "Unauthorized access. The credential does not permit forwarding to '%.*s'.",
                   SB_TEXT(span_cut_utf8(target, 260)));
}

/* A subscription or a rule gives its queue a copy of the topic's messages. */
static bool may_subscribe(struct admin_call *c) {
    return admin_require(c, ACTION_CONSUME, c->entity) &&
           admin_require(c, ACTION_ROUTE_TO, c->queue);
}

/* -- PUT ------------------------------------------------------------------------------------- */

static bool put_rule(struct admin_call *c, const struct xml *description, bool is_update) {
    struct routing_rule rule;
    struct xml_error error = {0};
    if (!atom_rule_read(description, &c->arena, &rule, &error))
        return fail_xml(c, &error);
    rule.name = c->target.rule;
    const struct sb_change change = change_of(c, ACTION_CONFIGURE, c->queue);
    return may_subscribe(c) && sb_rule_put(&change, subscription_of(c), &rule, is_update);
}

static bool put_subscription(struct admin_call *c, const struct sb_change *change,
                             const struct xml *description, const struct servicebus_settings *s,
                             bool is_update) {
    const struct xml *first = is_update ? NULL : xml_child(description, "DefaultRuleDescription");
    struct routing_rule rule = {0};
    struct xml_error error = {0};
    if (first != NULL && !atom_rule_read(first, &c->arena, &rule, &error))
        return fail_xml(c, &error);
    if (rule.name.n == 0)
        rule.name = span_str(SB_DEFAULT_RULE);
    if (sb_subscription_is_unbound(change->engine, subscription_of(c)) &&
        !admin_require(c, ACTION_CONFIGURE, c->queue))
        return false;
    return (is_update || may_subscribe(c)) &&
           sb_subscription_put(change, subscription_of(c), s, first != NULL ? &rule : NULL,
                               is_update);
}

static const struct xml *find_description(struct admin_call *c, enum atom_kind *ret_kind) {
    struct xml_error error = {0};
    const struct xml *entry = xml_parse(c->request->body, &c->arena, &error);
    if (entry == NULL) {
        fail_xml(c, &error);
        return NULL;
    }
    enum atom_kind kind = c->target.resource == ADMIN_RULE           ? ATOM_RULE
                          : c->target.resource == ADMIN_SUBSCRIPTION ? ATOM_SUBSCRIPTION
                          : atom_description_find(entry, ATOM_TOPIC) ? ATOM_TOPIC
                                                                     : ATOM_QUEUE;
    const struct xml *description = atom_description_find(entry, kind);
    if (description == NULL)
        sb_fail(&c->error, SB_ARGUMENT_ERROR,
                "The body must be an Atom entry that contains a %s%s.", atom_description_name(kind),
                kind == ATOM_QUEUE ? " or a TopicDescription" : "");
    *ret_kind = kind;
    return description;
}

static bool put(struct admin_call *c, bool is_update) {
    struct span resource = c->queue.n > 0 ? c->queue : c->entity;
    enum action action =
        is_update || c->target.resource == ADMIN_RULE ? ACTION_CONFIGURE : ACTION_DECLARE;
    enum atom_kind kind;
    const struct xml *description =
        admin_require(c, action, resource) ? find_description(c, &kind) : NULL;
    if (description == NULL)
        return false;
    if (kind == ATOM_RULE)
        return put_rule(c, description, is_update);
    struct servicebus_settings s;
    struct xml_error error = {0};
    if (!atom_description_read(description, kind, &s, &error))
        return fail_xml(c, &error);
    if (!may_forward(c, resource, s.forward_to, "ServiceBusSupplementaryAuthorization") ||
        !may_forward(c, resource, s.forward_dead_letters_to,
                     "ServiceBusDlqSupplementaryAuthorization"))
        return false;
    /* The backlog of a deleted queue of this name is removed in steps. */
    c->comes_again = kind != ATOM_TOPIC && !engine_queue_is_free(c->sb->service->engine, resource);
    if (c->comes_again)
        return false;
    const struct sb_change change = change_of(c, action, resource);
    return kind == ATOM_QUEUE   ? sb_queue_put(&change, c->target.entity, &s, is_update)
           : kind == ATOM_TOPIC ? sb_topic_put(&change, c->target.entity, &s, is_update)
                                : put_subscription(c, &change, description, &s, is_update);
}

bool admin_put(struct admin_call *c) {
    bool is_update = request_header(c->request, "If-Match").n > 0;
    c->reply->status = is_update ? 200 : 201;
    return put(c, is_update) && admin_describe(c);
}

bool admin_check_put(struct admin_call *c) {
    c->is_dry_run = true;
    if (!put(c, false))
        return false;
    buf_add_str(c->reply->body, "<DryRun/>");
    return true;
}

/* -- DELETE ---------------------------------------------------------------------------------- */

static bool check_subscription(void *ctx, const struct sb_description *d) {
    return admin_require(ctx, ACTION_CONFIGURE, d->queue->name);
}

bool admin_delete(struct admin_call *c) {
    struct span resource = c->queue.n > 0 ? c->queue : c->entity;
    if (!admin_require(c, ACTION_CONFIGURE, resource))
        return false;
    const struct sb_change change = change_of(c, ACTION_CONFIGURE, resource);
    if (c->target.resource == ADMIN_RULE)
        return sb_rule_delete(&change, subscription_of(c), c->target.rule);
    if (c->target.resource == ADMIN_SUBSCRIPTION)
        return sb_subscription_delete(&change, subscription_of(c));
    /* A topic's subscriptions are deleted with it. */
    if (c->kind == SB_TOPIC && admin_find(c, ACTION_CONFIGURE, WHOLE_SERVER) == NULL &&
        sb_subscriptions_list(change.engine, c->entity, 0, check_subscription, c) &&
        c->error.condition != SB_OK)
        return false;
    return sb_entity_delete(&change, c->target.entity);
}
