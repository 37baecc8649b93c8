/* The GET routes for objects. Each walks over the server in short steps and keeps the objects that the caller may see. */
#include "api/management/internal.h"
#include "api/management/rows.h"
#include "api/work.h"

#include "base/mem.h"
#include "engine/listings.h"
#include "engine/prefetch.h"
#include "engine/topology_walk.h"

#include <stdlib.h>

enum { BY_VHOST, BY_QUEUE, BY_EXCHANGE, BY_DESTINATION, BY_NAME, FILTER_COUNT };

struct listing;
/* Continues after the cursor, which is 0 at first. Returns the next cursor, or 0 at the end. */
typedef uint64_t listing_walk(struct listing *l, uint64_t cursor);

struct listing {
    struct work work; /* first */
    struct service *service;
    listing_walk *const *walks; /* NULL-terminated */
    uint64_t cursor;
    struct span filters[FILTER_COUNT]; /* from the path; p is NULL for any */
    char *filter_memory;
    enum listing_form { AS_LIST, AS_OBJECT, AS_OVERVIEW } form;
    struct rows rows;
    struct queue_totals totals;
    uint64_t queues, exchanges, connections, channels;
};

static bool matches(const struct listing *l, int filter, struct span value) {
    return l->filters[filter].p == NULL || span_equal(l->filters[filter], value);
}

static bool sees(const struct listing *l, struct span resource) {
    return matches(l, BY_VHOST, vhost_of(resource)) &&
           management_permits(l->service, &l->work.principal, ACTION_INSPECT, resource);
}

static bool monitors_server(const struct listing *l) {
    return authorize(l->service, &l->work.principal, ACTION_MONITOR, WHOLE_SERVER);
}

static bool sees_vhost(const struct listing *l, struct span vhost) {
    const struct principal *p = &l->work.principal;
    return matches(l, BY_VHOST, vhost) &&
           (p->kind == PRINCIPAL_USER ? management_may_enter(l->service, p, vhost)
                                      : monitors_server(l));
}

/* Opens an object, or returns NULL if it is not wanted. */
static struct json_writer *begin_object(struct listing *l, struct span name) {
    struct json_writer *w = l->form != AS_OVERVIEW ? rows_begin(&l->rows, name) : NULL;
    if (w != NULL)
        json_begin(w, '{');
    return w;
}

static void end_object(struct listing *l, struct json_writer *w) {
    json_end(w, '}');
    rows_end(&l->rows);
}

/* -- queues, exchanges and bindings ------------------------------------------------------------ */

struct consumer_details {
    struct json_writer *writer;
    struct span queue;
};

/* The rest of a consumer needs more rights than its queue. */
static void add_consumer_details(void *ctx, const struct consumer_info *c) {
    const struct consumer_details *details = ctx;
    if (!span_equal(c->queue, details->queue))
        return;
    json_begin(details->writer, '{');
    view_flag(details->writer, "ack_required", c->requires_ack);
    view_number(details->writer, "prefetch_count", c->prefetch);
    json_end(details->writer, '}');
}

static void add_queue(void *ctx, struct span name) {
    struct listing *l = ctx;
    struct queue_view q;
    struct queue_amqp_view amqp;
    if (!sees(l, name) || engine_queue_amqp(l->service->engine, name, &amqp) != OK ||
        engine_queue_brief(l->service->engine, name, &q) != OK)
        return;
    l->queues++;
    if (l->form == AS_OVERVIEW)
        queue_totals_add(&l->totals, l->service, service_now(l->service), &q);
    struct json_writer *w = begin_object(l, local_name(name));
    if (w == NULL)
        return;
    struct queue_totals totals = {0};
    queue_totals_add(&totals, l->service, service_now(l->service), &q);
    write_queue(w, &q, &amqp, &totals);
    if (l->form == AS_OBJECT) {
        json_name(w, "consumer_details");
        json_begin(w, '[');
        connections_visit(l->service,
                          &(struct connection_visitor){.consumer = add_consumer_details,
                                                       .ctx = &(struct consumer_details){w, name}});
        json_end(w, ']');
    }
    end_object(l, w);
}

static uint64_t each_queue(struct listing *l, uint64_t cursor,
                           void (*add)(void *ctx, struct span name)) {
    if (l->filters[BY_QUEUE].p == NULL)
        return engine_walk_queues(l->service->engine, cursor, add, l);
    add(l, l->filters[BY_QUEUE]);
    return 0;
}

/* If the caller sees all queues, a page in the default order needs no look at the others. */
static bool add_queue_page(struct listing *l) {
    const struct principal *p = &l->work.principal;
    if (l->form != AS_LIST || l->rows.page == 0 || p->kind == PRINCIPAL_USER ||
        !authorize(l->service, p, ACTION_INSPECT, WHOLE_SERVER))
        return false;
    const struct name_listing all = engine_queue_listing(l->service->engine, l->filters[BY_VHOST]);
    size_t first, end;
    if (!rows_select_page(&l->rows, all.count, &first, &end))
        return false;
    for (size_t i = first; i < end; i++)
        add_queue(l, all.names[i]);
    return true;
}

static uint64_t walk_queues(struct listing *l, uint64_t cursor) {
    return cursor == 0 && add_queue_page(l) ? 0 : each_queue(l, cursor, add_queue);
}

static void add_exchange(void *ctx, const struct exchange_view *x) {
    struct listing *l = ctx;
    if (!sees(l, x->name))
        return;
    l->exchanges++;
    struct json_writer *w = begin_object(l, local_name(x->name));
    if (w == NULL)
        return;
    write_exchange(w, x);
    end_object(l, w);
}

static uint64_t walk_exchanges(struct listing *l, uint64_t cursor) {
    struct exchange_view x;
    if (l->filters[BY_EXCHANGE].p == NULL)
        return engine_walk_exchanges(l->service->engine, cursor, add_exchange, l);
    if (engine_exchange(l->service->engine, l->filters[BY_EXCHANGE], &x) == OK)
        add_exchange(l, &x);
    return 0;
}

static void add_binding(void *ctx, const struct binding_new *b) {
    struct listing *l = ctx;
    if (l->filters[b->to_exchange ? BY_QUEUE : BY_DESTINATION].p != NULL ||
        !matches(l, b->to_exchange ? BY_DESTINATION : BY_QUEUE, b->destination) ||
        !matches(l, BY_EXCHANGE, b->source) || !sees(l, b->destination) ||
        (local_name(b->source).n > 0 && !sees(l, b->source)))
        return;
    struct span key = l->filters[BY_NAME];
    if (key.p != NULL && !binding_has_properties_key(b, key, &l->work.api->scratch))
        return;
    struct json_writer *w = begin_object(l, local_name(b->source));
    if (w == NULL)
        return;
    write_binding(w, b);
    end_object(l, w);
}

static void add_default_binding(void *ctx, struct span queue) {
    const struct listing *l = ctx;
    struct queue_amqp_view amqp;
    struct span name = local_name(queue);
    const struct binding_new b = {
        .source = span_of(queue.p, queue.n - name.n), .destination = queue, .key = name};
    if (engine_queue_amqp(l->service->engine, queue, &amqp) == OK)
        add_binding(ctx, &b);
}

static uint64_t walk_default_bindings(struct listing *l, uint64_t cursor) {
    return each_queue(l, cursor, add_default_binding);
}

static uint64_t walk_bindings(struct listing *l, uint64_t cursor) {
    return engine_walk_bindings(l->service->engine, cursor, add_binding, l);
}

/* -- connections and consumers ----------------------------------------------------------------- */

static void add_connection(void *ctx, const struct connection_info *c) {
    struct listing *l = ctx;
    bool is_own = span_equal(c->user, principal_name(l->service, &l->work.principal));
    if (!matches(l, BY_VHOST, c->vhost) || !matches(l, BY_NAME, span_str(c->peer)) ||
        !(is_own || monitors_server(l)))
        return;
    l->connections++;
    l->channels += c->channels;
    struct json_writer *w = begin_object(l, span_str(c->peer));
    if (w == NULL)
        return;
    write_connection(w, c);
    end_object(l, w);
}

static void add_consumer(void *ctx, const struct consumer_info *c) {
    struct json_writer *w = sees(ctx, c->queue) ? begin_object(ctx, c->tag) : NULL;
    if (w == NULL)
        return;
    write_consumer(w, c);
    end_object(ctx, w);
}

static uint64_t walk_connections(struct listing *l, uint64_t cursor) {
    (void)cursor;
    connections_visit(l->service,
                      &(struct connection_visitor){.connection = add_connection, .ctx = l});
    return 0;
}

static uint64_t walk_consumers(struct listing *l, uint64_t cursor) {
    (void)cursor;
    connections_visit(l->service, &(struct connection_visitor){.consumer = add_consumer, .ctx = l});
    return 0;
}

/* -- vhosts and policies ----------------------------------------------------------------------- */

static bool add_vhost(void *ctx, struct span vhost, const struct vhost_settings *settings) {
    struct json_writer *w = sees_vhost(ctx, vhost) ? begin_object(ctx, vhost) : NULL;
    if (w != NULL) {
        view_vhost_name(w, "name", vhost);
        view_str(w, "default_queue_type", queue_type_name(settings->default_type));
        view_flag(w, "tracing", false);
        end_object(ctx, w);
    }
    return true;
}

static uint64_t walk_vhosts(struct listing *l, uint64_t cursor) {
    (void)cursor;
    engine_vhosts(l->service->engine, add_vhost, l);
    return 0;
}

static bool add_policy(void *ctx, const struct pattern_policy *p) {
    struct listing *l = ctx;
    struct json_writer *w = sees_vhost(l, p->vhost) && matches(l, BY_NAME, p->name)
                                ? rows_begin(&l->rows, p->name)
                                : NULL;
    if (w != NULL) {
        view_pattern_policy(p, w);
        rows_end(&l->rows);
    }
    return true;
}

static uint64_t walk_policies(struct listing *l, uint64_t cursor) {
    (void)cursor;
    engine_pattern_policies(l->service->engine, add_policy, l);
    return 0;
}

/* -- the request ------------------------------------------------------------------------------ */

static void add_overview(struct listing *l) {
    l->form = AS_OBJECT;
    struct json_writer *w = begin_object(l, span_str(""));
    if (w == NULL)
        return;
    write_server(w, l->service);
    write_message_stats(w, &l->totals);
    json_name(w, "queue_totals");
    json_begin(w, '{');
    write_message_counts(w, &l->totals);
    json_end(w, '}');
    json_name(w, "object_totals");
    json_begin(w, '{');
    view_number(w, "queues", l->queues);
    view_number(w, "exchanges", l->exchanges);
    view_number(w, "connections", l->connections);
    view_number(w, "channels", l->channels);
    view_number(w, "consumers", l->totals.consumers);
    json_end(w, '}');
    end_object(l, w);
}

static bool step(struct work *work) {
    struct listing *l = (struct listing *)work;
    if (!management_has_rates(l->service, service_now(l->service)))
        return false;
    struct time_budget budget = engine_budget(l->service->engine);
    while (*l->walks != NULL && !rows_are_too_large(&l->rows)) {
        if (!budget_take(&budget, COST_READ))
            return false;
        l->cursor = (*l->walks)(l, l->cursor);
        l->walks += l->cursor == 0;
    }
    if (l->form == AS_OVERVIEW)
        add_overview(l);
    rows_reply(&l->rows, l->form == AS_OBJECT, &work->reply);
    return true;
}

static void release(struct work *work) {
    struct listing *l = (struct listing *)work;
    rows_release(&l->rows);
    free(l->filter_memory);
    free(l);
}

static void begin(struct management_call *m, listing_walk *const *walks, enum listing_form form) {
    const struct span filters[FILTER_COUNT] = {m->vhost, m->queue, m->exchange, m->destination,
                                               m->name};
    struct listing *l = mem_alloc(sizeof *l);
    l->work = (struct work){.step = step, .release = release};
    l->service = m->call->service;
    l->walks = walks;
    l->form = form;
    memcpy(l->filters, filters, sizeof filters);
    l->filter_memory = spans_keep(l->filters, FILTER_COUNT);
    for (int i = 0; i < FILTER_COUNT; i++) {
        if (filters[i].n == 0)
            l->filters[i] = span_str(filters[i].p != NULL ? "" : NULL);
    }
    rows_init(&l->rows, m->call);
    if (call_is_valid(m->call))
        work_begin(m->call, &l->work);
    else
        release(&l->work);
}

static enum listing_form form_for(struct span identifier) {
    return identifier.p != NULL ? AS_OBJECT : AS_LIST;
}

void management_overview(struct management_call *m) {
    static listing_walk *const walks[] = {walk_queues, walk_exchanges, walk_connections, NULL};
    begin(m, walks, AS_OVERVIEW);
}

void management_queues(struct management_call *m) {
    static listing_walk *const walks[] = {walk_queues, NULL};
    begin(m, walks, form_for(m->queue));
}

void management_exchanges(struct management_call *m) {
    static listing_walk *const walks[] = {walk_exchanges, NULL};
    begin(m, walks, form_for(m->exchange));
}

void management_bindings(struct management_call *m) {
    static listing_walk *const walks[] = {walk_default_bindings, walk_bindings, NULL};
    begin(m, walks, form_for(m->name));
}

void management_connections(struct management_call *m) {
    static listing_walk *const walks[] = {walk_connections, NULL};
    begin(m, walks, form_for(m->name));
}

void management_consumer_list(struct management_call *m) {
    static listing_walk *const walks[] = {walk_consumers, NULL};
    begin(m, walks, AS_LIST);
}

void management_vhosts(struct management_call *m) {
    static listing_walk *const walks[] = {walk_vhosts, NULL};
    begin(m, walks, form_for(m->vhost));
}

void management_policies(struct management_call *m) {
    static listing_walk *const walks[] = {walk_policies, NULL};
    begin(m, walks, form_for(m->name));
}
