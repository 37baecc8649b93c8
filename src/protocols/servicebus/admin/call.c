#include "protocols/servicebus/admin/call.h"

#include "protocols/servicebus/entities.h"

static struct span keep(struct admin_call *c, struct span s) {
    return span_of(arena_copy(&c->arena, s.p, s.n), s.n);
}

struct span admin_subscription_queue(struct admin_call *c, struct span subscription) {
    struct buf path;
    struct sb_entity found;
    struct sb_error ignored;
    buf_init(&path, SIZE_MAX);
    buf_add_span(&path, c->entity);
    buf_add_str(&path, SB_SUBSCRIPTIONS);
    buf_add_span(&path, subscription);
    bool exists = sb_entity_resolve(c->sb->service->engine, buf_span(&path), &found, &ignored) &&
                  found.kind == SB_QUEUE;
    struct span name = keep(c, exists ? found.name : buf_span(&path));
    buf_release(&path);
    return name;
}

bool admin_resolve(struct admin_call *c) {
    struct sb_entity found;
    if (c->target.entity.n == 0)
        return true;
    if (!sb_entity_resolve(c->sb->service->engine, c->target.entity, &found, &c->error))
        return false;
    if (found.is_dead_letter || found.is_management || found.is_subscription)
        return sb_fail(&c->error, SB_ARGUMENT_ERROR, "'%.*s' is not the name of a queue or topic.",
                       SB_TEXT(span_cut_utf8(found.path, 300)));
    c->kind = found.kind;
    c->entity = keep(c, found.name);
    if (c->target.subscription.n > 0)
        c->queue = admin_subscription_queue(c, c->target.subscription);
    return true;
}

const struct principal *admin_find(const struct admin_call *c, enum action action,
                                   struct span resource) {
    const struct sb_entity entity = {.path = c->target.path, .name = resource};
    return sb_access_find(c->sb, &c->access, action, &entity);
}

bool admin_require(struct admin_call *c, enum action action, struct span resource) {
    return admin_find(c, action, resource) != NULL ||
           sb_fail(&c->error, SB_UNAUTHORIZED,
                   "Unauthorized access. The credential does not permit this operation on '%.*s'.",
                   SB_TEXT(span_cut_utf8(resource, 260)));
}

bool admin_add_token(struct admin_call *c, struct span header, struct span path,
                     struct sb_error *error) {
    const struct request with_header = {.authorization = header};
    struct span bearer = bearer_token(&with_header);
    return sb_access_add_token(c->sb, &c->access, bearer.n > 0 ? bearer : header, path, error);
}
