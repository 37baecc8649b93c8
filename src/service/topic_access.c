#include "service/topic_access.h"

#include "engine/topics.h"
#include "service/service.h"

struct check {
    const struct service *service;
    const struct principal *principal;
    bool is_permitted;
};

/* An archive belongs to its topic, although its name differs. */
static bool is_archive(struct engine *e, const struct binding_new *b) {
    struct queue_view q;
    return !b->to_exchange && engine_queue_brief(e, b->destination, &q) == OK &&
           q.effective->archive.is_set;
}

static bool check_binding(void *ctx, uint64_t number, const struct binding_new *b) {
    (void)number;
    struct check *c = ctx;
    c->is_permitted = authorize(c->service, c->principal, ACTION_ROUTE_TO, b->destination) ||
                      is_archive(c->service->engine, b);
    return c->is_permitted;
}

bool authorize_unsubscribing_all(const struct service *s, const struct principal *p,
                                 struct span topic) {
    struct check c = {s, p, .is_permitted = true};
    if (principal_is_role_based(p))
        engine_topic_bindings(s->engine, topic, 0, check_binding, &c);
    return c.is_permitted;
}
