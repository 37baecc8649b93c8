#include "protocols/servicebus/entities.h"

#include "base/json_merge.h"
#include "base/mem.h"
#include "engine/listings.h"
#include "engine/topics.h"
#include "engine/topology_checks.h"
#include "model/predicate/message_fields.h"

#include <stdlib.h>

/* -- names ----------------------------------------------------------------------------------- */

static bool starts_with(struct span s, const char *prefix) {
    return s.n >= strlen(prefix) && names_match(span_of(s.p, strlen(prefix)), span_str(prefix));
}

bool sb_subscription_of(struct span path, struct sb_subscription *ret) {
    const size_t marker = strlen(SB_SUBSCRIPTIONS);
    for (size_t at = 1; at + marker < path.n; at++) {
        if (starts_with(span_of(path.p + at, path.n - at), SB_SUBSCRIPTIONS)) {
            *ret = (struct sb_subscription){span_of(path.p, at),
                                            span_of(path.p + at + marker, path.n - at - marker)};
            return true;
        }
    }
    return false;
}

static bool check_name(struct span name, struct sb_error *error) {
    struct sb_subscription unused;
    bool is_valid = name.n > 0 && name.n <= LIMIT_QUEUE_NAME && span_is_utf8(name) &&
                    name.p[name.n - 1] != '/' && !sb_subscription_of(name, &unused);
    for (size_t i = 0; is_valid && i < name.n; i++) {
        bool starts_segment = i == 0 || name.p[i - 1] == '/';
        is_valid = name.p[i] >= ' ' && !strchr(starts_segment ? "?#\\/$" : "?#\\", name.p[i]);
    }
    return is_valid ||
           sb_fail(
               error, SB_ARGUMENT_ERROR,
               "A name must be 1 to %d bytes of UTF-8, without control characters, ?, #, \\, empty "
               "segments, segments that start with $, or the segment Subscriptions.",
               LIMIT_QUEUE_NAME);
}

/* Finds a queue, subscription or topic by its exact path, apart from case. */
static bool find(const struct engine *e, struct span path, struct sb_entity *ret) {
    struct sb_error error;
    return sb_entity_resolve(e, path, ret, &error) && ret->kind != SB_NO_ENTITY &&
           ret->path.n == path.n && !ret->is_dead_letter && !ret->is_management;
}

static bool find_topic(const struct engine *e, struct span name, struct sb_entity *ret) {
    return find(e, name, ret) && ret->kind == SB_TOPIC;
}

/* Stored names start with the topic's stored name. False if it is too long for a queue. */
static bool subscription_path(struct span topic, struct span name, struct buf *out) {
    buf_init(out, SIZE_MAX);
    buf_add_span(out, topic);
    buf_add_str(out, SB_SUBSCRIPTIONS);
    buf_add_span(out, name);
    return out->n <= LIMIT_QUEUE_NAME;
}

bool sb_subscription_find(const struct engine *e, struct sb_subscription which,
                          struct sb_entity *ret_topic, struct sb_entity *ret_queue,
                          struct sb_error *error) {
    struct buf path;
    (void)subscription_path(which.topic, which.name, &path);
    bool exists = (find_topic(e, which.topic, ret_topic) && find(e, buf_span(&path), ret_queue)) ||
                  sb_fail_not_found(error, buf_span(&path));
    buf_release(&path);
    return exists;
}

/* Checks that an entity exists for an update, and that the name is free otherwise. */
static bool check_existence(struct span name, bool is_taken, bool exists, bool is_update,
                            struct sb_error *error) {
    if (is_update)
        return exists || sb_fail_not_found(error, name);
    return !is_taken || sb_fail(error, SB_ENTITY_EXISTS,
                                "The messaging entity '%.*s' already exists.", SB_TEXT(name));
}

/* -- settings -------------------------------------------------------------------------------- */

/* `old` is NULL unless the entity already has Service Bus settings. */
static bool check_settings(const struct servicebus_settings *s,
                           const struct servicebus_settings *old, struct sb_error *error) {
    const char *invalid = servicebus_settings_check(s);
    if (invalid != NULL)
        return sb_fail(error, SB_ARGUMENT_OUT_OF_RANGE, "%s.", invalid);
    const char *fixed = old == NULL                                    ? NULL
                        : old->requires_session != s->requires_session ? "RequiresSession"
                        : old->requires_duplicate_detection != s->requires_duplicate_detection
                            ? "RequiresDuplicateDetection"
                        : old->partitioning != s->partitioning ? "EnablePartitioning"
                                                               : NULL;
    return fixed == NULL || sb_fail(error, SB_ARGUMENT_ERROR, "%s cannot be changed.", fixed);
}

/* A queue's configuration, with its memory. */
struct draft {
    struct policy policy;
    struct policy_texts texts;
    struct buf protocols, extensions;
    struct sb_entity forward_to, dead_letters_to;
};

static bool find_target(const struct sb_change *c, struct span source, struct span name,
                        struct sb_entity *ret) {
    *ret = (struct sb_entity){0};
    if (name.n == 0)
        return true;
    const bool exists = find(c->engine, name, ret);
    if (!exists && c->is_dry_run) {
        *ret = (struct sb_entity){0};
        return true;
    }
    if (!exists || ret->is_subscription)
        return sb_fail(c->error, SB_ARGUMENT_ERROR,
                       "The forwarding target '%.*s' is not an existing queue or topic.",
                       SB_TEXT(span_cut_utf8(name, LIMIT_QUEUE_NAME)));
    return !span_equal(ret->name, source) ||
           sb_fail(c->error, SB_ARGUMENT_ERROR, "An entity cannot forward to itself.");
}

static void set_extension(struct buf *extensions, const char *member, struct span name) {
    struct buf value;
    struct json_writer w;
    buf_init(&value, SIZE_MAX);
    json_writer_init(&w, &value);
    if (name.n > 0)
        json_put_string(&w, name);
    json_set_member(extensions, member, buf_span(&value));
    if (span_equal_str(buf_span(extensions), "{}"))
        buf_clear(extensions);
    buf_release(&value);
}

/* The rest of an existing queue's policy, such as a backoff, stays. */
static bool draft_write(const struct sb_change *c, struct span queue, bool exists,
                        const struct servicebus_settings *s, struct draft *d) {
    struct queue_view q = {0};
    struct servicebus_settings old = {0};
    if (exists && !sb_check(c->error, engine_queue_brief(c->engine, queue, &q), queue))
        return false;
    d->policy = exists ? *q.policy : servicebus_policy_default();
    d->texts = exists ? *q.texts : (struct policy_texts){0};
    json_free(servicebus_settings_read(&d->policy, q.protocols, &old));
    if (!check_settings(s, protocol_settings_has(q.protocols, &servicebus_schema) ? &old : NULL,
                        c->error) ||
        !find_target(c, queue, s->forward_to, &d->forward_to) ||
        !find_target(c, queue, s->forward_dead_letters_to, &d->dead_letters_to))
        return false;
    if (s->requires_session && s->forward_to.n > 0)
        return sb_fail(c->error, SB_ARGUMENT_ERROR,
                       "An entity that requires sessions cannot have ForwardTo.");
    servicebus_settings_write(s, &d->policy, q.protocols, &d->protocols);
    bool is_topic = d->dead_letters_to.kind == SB_TOPIC;
    buf_add_span(&d->extensions, d->texts.extensions);
    set_extension(&d->extensions, "dead_letter_topic",
                  is_topic ? d->dead_letters_to.name : span_str(""));
    set_extension(&d->extensions, "forward_to", d->forward_to.name);
    d->texts.extensions = buf_span(&d->extensions);
    d->texts.target = is_topic ? span_str("") : d->dead_letters_to.name;
    return (d->protocols.n <= LIMIT_EXTRAS && d->extensions.n <= LIMIT_POLICY_TEXT) ||
           sb_check(c->error, ERR_TOO_LARGE, queue);
}

/* With a binding, it creates a subscription. */
static bool put_queue(const struct sb_change *c, struct span queue, bool exists,
                      const struct servicebus_settings *s, const struct binding_new *binding) {
    struct draft d = {.protocols.max = SIZE_MAX, .extensions.max = SIZE_MAX};
    bool is_done = draft_write(c, queue, exists, s, &d), is_created;
    const struct span protocols = buf_span(&d.protocols);
    const struct queue_config config = {.policy = &d.policy,
                                        .texts = &d.texts,
                                        .protocols = &protocols,
                                        .moves_dead_letters = s->forward_dead_letters_to.n > 0};
    enum err err =
        !is_done ? OK
        : c->is_dry_run
            ? engine_queue_plan(c->engine, c->now, queue, &config, &(struct queue_plan){0})
        : binding ? engine_subscription_create(c->engine, c->now, binding, &config, &c->act)
                  : engine_queue_configure(c->engine, c->now, queue, &config, &c->act, &is_created);
    buf_release(&d.protocols);
    buf_release(&d.extensions);
    if (err == ERR_TARGET_CYCLE || err == ERR_TARGET_REFUSED || err == ERR_NOT_EMPTY)
        return sb_fail(c->error, SB_ARGUMENT_ERROR, "The settings cannot be applied: %s.",
                       err_text(err));
    return is_done && sb_check(c->error, err, queue);
}

static bool describe_queue(const struct queue_view *q, struct span name, sb_visit *f, void *ctx) {
    struct sb_description d = {.name = name, .queue = q};
    struct json *memory = servicebus_settings_read(q->policy, q->protocols, &d.settings);
    const struct dead_topic *topic = &q->effective->dead_topic;
    d.settings.forward_to = q->effective->forward_to;
    d.settings.forward_dead_letters_to = topic->is_own ? topic->name : q->texts->target;
    bool goes_on = f(ctx, &d);
    json_free(memory);
    return goes_on;
}

static bool describe_topic(const struct exchange_view *x, sb_visit *f, void *ctx) {
    struct sb_description d = {.name = x->name, .subscriptions = x->bindings};
    struct json *memory = servicebus_topic_read(x->arguments, &d.settings);
    bool goes_on = f(ctx, &d);
    json_free(memory);
    return goes_on;
}

/* -- lists ----------------------------------------------------------------------------------- */

struct name_list {
    struct listed {
        struct span shown, stored; /* borrowed from the engine */
    } * items;
    size_t count, cap;
    struct span topic;
};

static void list_add(struct name_list *l, struct span shown, struct span stored) {
    if (l->count == l->cap) {
        l->cap = l->cap > 0 ? 2 * l->cap : 16;
        l->items = mem_grow(l->items, l->cap * sizeof *l->items);
    }
    l->items[l->count++] = (struct listed){shown, stored};
}

static int compare_listed(const void *a, const void *b) {
    return span_compare(((const struct listed *)a)->shown, ((const struct listed *)b)->shown);
}

/* Also removes repeated names. */
static void list_sort(struct name_list *l) {
    size_t n = 0;
    if (l->count > 1)
        qsort(l->items, l->count, sizeof *l->items, compare_listed);
    for (size_t i = 0; i < l->count; i++)
        if (n == 0 || compare_listed(&l->items[n - 1], &l->items[i]) != 0)
            l->items[n++] = l->items[i];
    l->count = n;
}

/* A queue with another name is a subscription too, under that name. */
static struct span subscription_name(struct span topic, struct span queue) {
    struct sb_subscription parts;
    return sb_subscription_of(queue, &parts) && names_match(parts.topic, topic) ? parts.name
                                                                                : queue;
}

static bool add_subscription(void *ctx, uint64_t number, const struct binding_new *b) {
    (void)number;
    struct name_list *l = ctx;
    if (!b->to_exchange)
        list_add(l, subscription_name(l->topic, b->destination), b->destination);
    return true;
}

static bool add_topic(void *ctx, const struct exchange_view *x) {
    if (x->name.n > 0 && !starts_with(x->name, "//") && !starts_with(x->name, "amq."))
        list_add(ctx, x->name, x->name);
    return true;
}

void sb_topics_list(struct engine *e, size_t skip, sb_visit *f, void *ctx) {
    struct name_list l = {0};
    struct exchange_view x;
    engine_exchanges(e, add_topic, &l);
    list_sort(&l);
    for (size_t i = skip; i < l.count; i++)
        if (engine_exchange(e, l.items[i].stored, &x) == OK && !describe_topic(&x, f, ctx))
            break;
    free(l.items);
}

bool sb_subscriptions_list(struct engine *e, struct span topic, size_t skip, sb_visit *f,
                           void *ctx) {
    struct sb_entity found = {0};
    if (!find_topic(e, topic, &found))
        return false;
    const struct name_listing l = engine_subscription_listing(e, found.name);
    struct queue_view q;
    for (size_t i = skip; i < l.count; i++)
        if (engine_queue_brief(e, l.names[i], &q) == OK &&
            !describe_queue(&q, subscription_name(found.name, l.names[i]), f, ctx))
            break;
    return true;
}

struct queue_page {
    size_t skip;
    sb_visit *visit;
    void *ctx;
};

static bool list_queue(void *ctx, const struct queue_view *q) {
    struct queue_page *page = ctx;
    struct sb_subscription unused;
    if (q->deleted_at != 0 || starts_with(q->name, "//") || sb_subscription_of(q->name, &unused))
        return true;
    if (page->skip == 0)
        return describe_queue(q, q->name, page->visit, page->ctx);
    page->skip--;
    return true;
}

void sb_queues_list(struct engine *e, size_t skip, sb_visit *f, void *ctx) {
    engine_queues_in(e, &(struct queue_range){0}, list_queue, &(struct queue_page){skip, f, ctx});
}

/* -- queues and topics ----------------------------------------------------------------------- */

bool sb_queue_put(const struct sb_change *c, struct span name, const struct servicebus_settings *s,
                  bool is_update) {
    struct sb_entity old = {0};
    bool is_taken = find(c->engine, name, &old);
    return (is_taken || check_name(name, c->error)) &&
           check_existence(name, is_taken, is_taken && old.kind == SB_QUEUE, is_update, c->error) &&
           put_queue(c, is_taken ? old.name : name, is_taken, s, NULL);
}

bool sb_topic_put(const struct sb_change *c, struct span name, const struct servicebus_settings *s,
                  bool is_update) {
    struct sb_entity found = {0};
    struct exchange_view x = {0};
    bool is_taken = find(c->engine, name, &found);
    bool exists =
        is_taken && found.kind == SB_TOPIC && engine_exchange(c->engine, found.name, &x) == OK;
    if ((!is_taken && !check_name(name, c->error)) ||
        !check_existence(name, is_taken, exists, is_update, c->error))
        return false;
    if (starts_with(name, "amq."))
        return sb_fail(c->error, SB_ARGUMENT_ERROR,
                       "Topic names that start with amq. are reserved.");
    struct servicebus_settings old = {0};
    json_free(servicebus_topic_read(x.arguments, &old));
    old.requires_session = s->requires_session;
    if (!check_settings(s, x.intake.message_bytes_max > 0 ? &old : NULL, c->error))
        return false;
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    buf_add_span(&arguments, x.arguments);
    servicebus_topic_write(s, &arguments);
    const struct exchange_new topic = {
        .name = name, .type = EXCHANGE_FANOUT, .durable = true, .arguments = buf_span(&arguments)};
    enum err err =
        c->is_dry_run ? engine_exchange_check(c->engine, &topic)
        : exists ? engine_topic_configure(c->engine, c->now, found.name, topic.arguments, &c->act)
                 : engine_topic_create(c->engine, c->now, &topic, &c->act);
    buf_release(&arguments);
    return sb_check(c->error, err, name);
}

/* A queue that only is bound to the topic stays. */
static enum err delete_subscription(const struct sb_change *c, struct span topic,
                                    struct span queue) {
    bool existed;
    if (subscription_name(topic, queue).n < queue.n)
        return engine_queue_delete(c->engine, c->now, queue, true, &c->act);
    return engine_subscribe(c->engine, c->now,
                            &(struct subscription){.topic = topic, .queue = queue}, &c->act,
                            &existed);
}

/* The subscriptions go first, so that the request can be repeated after a crash. */
static enum err delete_topic(const struct sb_change *c, struct span topic) {
    struct name_list l = {.topic = topic};
    engine_topic_bindings(c->engine, topic, 0, add_subscription, &l);
    list_sort(&l);
    enum err err = OK;
    for (size_t i = 0; err == OK && i < l.count; i++) {
        char *copy = spans_keep(&l.items[i].stored, 1);
        err = delete_subscription(c, topic, l.items[i].stored);
        free(copy);
    }
    free(l.items);
    return err == OK ? engine_topic_delete(c->engine, c->now, topic, false, &c->act) : err;
}

bool sb_entity_delete(const struct sb_change *c, struct span name) {
    struct sb_entity found = {0};
    if (!find(c->engine, name, &found) || found.is_subscription ||
        (found.kind == SB_TOPIC && starts_with(name, "amq.")))
        return sb_fail_not_found(c->error, name);
    return sb_check(c->error,
                    found.kind == SB_TOPIC
                        ? delete_topic(c, found.name)
                        : engine_queue_delete(c->engine, c->now, found.name, true, &c->act),
                    name);
}

bool sb_entity_get(struct engine *e, struct span name, sb_visit *f, void *ctx) {
    struct sb_entity found = {0};
    struct queue_view q;
    struct exchange_view x;
    if (!find(e, name, &found) || found.is_subscription)
        return false;
    if (found.kind == SB_TOPIC && engine_exchange(e, found.name, &x) == OK)
        (void)describe_topic(&x, f, ctx);
    else if (engine_queue_brief(e, found.name, &q) == OK)
        (void)describe_queue(&q, q.name, f, ctx);
    return true;
}

/* -- subscriptions --------------------------------------------------------------------------- */

static bool is_bound(const struct engine *e, const struct sb_entity *topic,
                     const struct sb_entity *queue) {
    struct binding_new unused;
    return engine_subscription_binding(e, topic->name, queue->name, &unused);
}

bool sb_subscription_is_unbound(const struct engine *e, struct sb_subscription which) {
    struct sb_entity topic = {0}, queue = {0};
    struct sb_error missing;
    return sb_subscription_find(e, which, &topic, &queue, &missing) && !is_bound(e, &topic, &queue);
}

/* The binding comes last, so that the request can be repeated after a crash. */
static bool adopt_queue(const struct sb_change *c, const struct servicebus_settings *s,
                        const struct binding_new *b) {
    const struct subscription wanted = {.topic = b->source,
                                        .queue = b->destination,
                                        .keys = {b->key},
                                        .key_count = 1,
                                        .arguments = b->arguments};
    bool existed;
    return put_queue(c, b->destination, true, s, NULL) &&
           sb_check(c->error,
                    c->is_dry_run ? engine_binding_check(c->engine, b)
                                  : engine_subscribe(c->engine, c->now, &wanted, &c->act, &existed),
                    b->destination);
}

/* `unbound` is the stored name of an existing queue with the subscription's path, or empty. */
static bool create_subscription(const struct sb_change *c, struct span topic, struct span name,
                                struct span unbound, const struct servicebus_settings *s,
                                const struct routing_rule *rule) {
    struct buf queue, arguments;
    struct exchange_view x = {0};
    buf_init(&arguments, SIZE_MAX);
    bool is_done = subscription_path(topic, name, &queue) && memchr(name.p, '/', name.n) == NULL;
    if (!is_done)
        (void)sb_fail(
            c->error, SB_ARGUMENT_ERROR,
            "A subscription's name cannot contain a slash, and its path may have at most %d bytes.",
            LIMIT_QUEUE_NAME);
    is_done = is_done &&
              (c->is_dry_run || sb_check(c->error, engine_exchange(c->engine, topic, &x), topic)) &&
              sb_rules_begin(rule, &arguments, c->error);
    if (is_done) {
        const struct binding_new b = {.source = topic,
                                      .destination = unbound.n > 0 ? unbound : buf_span(&queue),
                                      .key = span_str(x.type == EXCHANGE_TOPIC ? "#" : ""),
                                      .arguments = buf_span(&arguments)};
        is_done = unbound.n > 0 ? adopt_queue(c, s, &b) : put_queue(c, b.destination, false, s, &b);
    }
    buf_release(&queue);
    buf_release(&arguments);
    return is_done;
}

bool sb_subscription_put(const struct sb_change *c, struct sb_subscription which,
                         const struct servicebus_settings *s, const struct routing_rule *rule,
                         bool is_update) {
    struct sb_entity topic = {0}, queue = {0};
    struct sb_error missing;
    if (c->is_dry_run && !find(c->engine, which.topic, &topic))
        return check_name(which.name, c->error) &&
               create_subscription(c, which.topic, which.name, span_str(""), s, rule);
    if (!find_topic(c->engine, which.topic, &topic))
        return sb_fail_not_found(c->error, which.topic);
    bool has_queue = sb_subscription_find(c->engine, which, &topic, &queue, &missing);
    bool exists = has_queue && is_bound(c->engine, &topic, &queue);
    if ((!exists && !check_name(which.name, c->error)) ||
        !check_existence(which.name, exists, exists, is_update, c->error))
        return false;
    return exists ? put_queue(c, queue.name, true, s, NULL)
                  : create_subscription(c, topic.name, which.name,
                                        has_queue ? queue.name : span_str(""), s, rule);
}

bool sb_subscription_delete(const struct sb_change *c, struct sb_subscription which) {
    struct sb_entity topic = {0}, queue = {0};
    return sb_subscription_find(c->engine, which, &topic, &queue, c->error) &&
           sb_check(c->error, delete_subscription(c, topic.name, queue.name), queue.path);
}

bool sb_subscription_get(struct engine *e, struct sb_subscription which, sb_visit *f, void *ctx) {
    struct sb_entity topic = {0}, queue = {0};
    struct sb_error error;
    struct queue_view q;
    if (!sb_subscription_find(e, which, &topic, &queue, &error) || !is_bound(e, &topic, &queue) ||
        engine_queue_brief(e, queue.name, &q) != OK)
        return false;
    (void)describe_queue(&q, subscription_name(topic.name, queue.name), f, ctx);
    return true;
}
