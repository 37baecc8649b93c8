/* GET: Atom entries and feeds. */
#include "protocols/servicebus/admin/call.h"

#include "base/percent.h"
#include "protocols/servicebus/entities.h"
#include "wire/atom/description.h"
#include "wire/atom/rule.h"

/* One entry, or a page of a feed. */
struct page {
    struct admin_call *call;
    struct buf *out;
    bool is_filtered; /* the principal may see only some entities */
    uint64_t skip;    /* visible entities that are still to be skipped */
    uint64_t count;
    bool has_more;
};

/* -- URLs ------------------------------------------------------------------------------------ */

static struct span host_of(const struct admin_call *c) {
    return c->request->host.n > 0 ? c->request->host : span_str("localhost");
}

static void add_origin(struct buf *out, const struct admin_call *c) {
    buf_add_str(out, c->is_tls ? "https://" : "http://");
    xml_add_text(out, host_of(c));
    buf_add_byte(out, '/');
}

/* The JavaScript SDK takes names from URLs without decoding them. */
static void add_path(struct buf *out, struct span path) {
    for (size_t i = 0; i < path.n; i++) {
        if (path.p[i] == '/' || path.p[i] == '$')
            buf_add_byte(out, path.p[i]);
        else
            percent_put(path.p[i], out);
    }
}

static void add_version(struct buf *out, const struct admin_call *c) {
    buf_add_str(out, "?api-version=");
    buf_add_span(out, admin_api_version(c->request->query));
}

static void add_entry_url(struct buf *out, const struct admin_call *c, enum atom_kind kind,
                          struct span name) {
    add_origin(out, c);
    if (kind == ATOM_SUBSCRIPTION || kind == ATOM_RULE) {
        add_path(out, c->entity);
        buf_add_str(out, SB_SUBSCRIPTIONS);
    }
    if (kind == ATOM_RULE) {
        add_path(out, c->target.subscription);
        buf_add_str(out, "/Rules/");
    }
    add_path(out, name);
    add_version(out, c);
}

static void add_page_url(struct buf *out, const struct admin_call *c, uint64_t skip) {
    add_origin(out, c);
    add_path(out, c->target.path);
    add_version(out, c);
    buf_printf(out, "&amp;$skip=%llu&amp;$top=%llu", (unsigned long long)skip,
               (unsigned long long)c->target.top);
}

/* -- entries --------------------------------------------------------------------------------- */

static void add_title(struct buf *out, struct span title) {
    buf_add_str(out, "<title type=\"text\">");
    xml_add_text(out, title);
    buf_add_str(out, "</title>");
}

static void begin_entry(const struct page *p, enum atom_kind kind, struct span name,
                        int64_t created_at) {
    buf_add_str(p->out, "<entry " ATOM_NAMESPACE "><id>");
    add_entry_url(p->out, p->call, kind, name);
    buf_add_str(p->out, "</id>");
    add_title(p->out, name);
    atom_time_add(p->out, "published", created_at);
    atom_time_add(p->out, "updated", created_at);
    buf_add_str(p->out, "<author><name>nixie</name></author><link rel=\"self\" href=\"");
    add_entry_url(p->out, p->call, kind, name);
    buf_add_str(p->out, "\"/>" ATOM_CONTENT);
}

static bool end_entry(struct page *p) {
    buf_add_str(p->out, "</content></entry>");
    p->count++;
    return true;
}

static bool is_full(struct page *p) {
    p->has_more = p->count == p->call->target.top;
    return p->has_more;
}

static struct atom_runtime runtime_of(const struct admin_call *c, const struct sb_description *d) {
    struct atom_runtime r = {.host = host_of(c), .subscriptions = d->subscriptions};
    const struct queue_view *q = d->queue;
    if (q == NULL)
        return r;
    r.created_at = q->created_at;
    r.accessed_at = q->claimed_at;
    r.bytes = q->bytes;
    r.scheduled = q->count[STATE_PENDING] - q->ready - q->held;
    r.active =
        q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED] - r.scheduled;
    r.dead = q->count[STATE_DEAD];
    return r;
}

static bool add_entity(void *ctx, const struct sb_description *d) {
    struct page *p = ctx;
    enum admin_resource resource = p->call->target.resource;
    if (p->is_filtered &&
        admin_find(p->call, ACTION_INSPECT, d->queue != NULL ? d->queue->name : d->name) == NULL)
        return true;
    if (p->skip > 0) {
        p->skip--;
        return true;
    }
    if (is_full(p))
        return false;
    enum atom_kind kind = resource == ADMIN_SUBSCRIPTION || resource == ADMIN_SUBSCRIPTIONS
                              ? ATOM_SUBSCRIPTION
                          : d->queue != NULL ? ATOM_QUEUE
                                             : ATOM_TOPIC;
    const struct atom_runtime runtime = runtime_of(p->call, d);
    begin_entry(p, kind, d->name, runtime.created_at);
    atom_description_add(p->out, kind, &d->settings, &runtime, NULL);
    return end_entry(p);
}

static bool add_rule(void *ctx, const struct routing_rule *rule) {
    struct page *p = ctx;
    if (is_full(p))
        return false;
    begin_entry(p, ATOM_RULE, rule->name, 0);
    atom_rule_add(p->out, atom_description_name(ATOM_RULE), rule);
    return end_entry(p);
}

static bool add_namespace(struct page *p) {
    begin_entry(p, ATOM_QUEUE, span_str("nixie"), 0);
    buf_add_str(p->out, "<NamespaceInfo " ATOM_DESCRIPTION_NAMESPACES ">");
    atom_time_add(p->out, "CreatedTime", 0);
    buf_add_str(p->out, "<MessagingSKU>Standard</MessagingSKU>");
    atom_time_add(p->out, "ModifiedTime", 0);
    buf_add_str(p->out,
                "<Name>nixie</Name><NamespaceType>Messaging</NamespaceType></NamespaceInfo>");
    return end_entry(p);
}

/* -- feeds ----------------------------------------------------------------------------------- */

/* The Python SDK follows the second link, and only if there are exactly two. */
static void add_feed(struct admin_call *c, const char *title, const struct page *p) {
    struct buf *out = c->reply->body;
    c->reply->content_type = "application/atom+xml;type=feed;charset=utf-8";
    buf_add_str(out, "<feed " ATOM_NAMESPACE ">");
    add_title(out, span_str(title));
    buf_add_str(out, "<id>");
    add_page_url(out, c, c->target.skip);
    buf_add_str(out, "</id>");
    atom_time_add(out, "updated", service_now(c->sb->service));
    buf_add_str(out, "<link rel=\"self\" href=\"");
    add_page_url(out, c, c->target.skip);
    if (p->has_more) {
        buf_add_str(out, "\"/><link rel=\"next\" href=\"");
        add_page_url(out, c, c->target.skip + p->count);
    }
    buf_add_str(out, "\"/>");
    if (p->count > 0)
        buf_add_span(out, buf_span(p->out));
    buf_add_str(out, "</feed>");
}

static bool list(struct admin_call *c) {
    static const char *const titles[] = {[ADMIN_QUEUES] = "Queues",
                                         [ADMIN_TOPICS] = "Topics",
                                         [ADMIN_SUBSCRIPTIONS] = "Subscriptions",
                                         [ADMIN_RULES] = "Rules"};
    const struct admin_target *t = &c->target;
    struct engine *e = c->sb->service->engine;
    struct buf entries;
    buf_init(&entries, SIZE_MAX);
    struct page p = {.call = c,
                     .out = &entries,
                     .is_filtered = admin_find(c, ACTION_INSPECT, WHOLE_SERVER) == NULL};
    p.skip = p.is_filtered ? t->skip : 0;
    bool exists = true;
    if (t->resource == ADMIN_QUEUES)
        sb_queues_list(e, t->skip - p.skip, add_entity, &p);
    else if (t->resource == ADMIN_TOPICS)
        sb_topics_list(e, t->skip - p.skip, add_entity, &p);
    else if (t->resource == ADMIN_SUBSCRIPTIONS)
        exists = sb_subscriptions_list(e, t->entity, t->skip - p.skip, add_entity, &p);
    else
        exists = sb_rules_list(e, (struct sb_subscription){t->entity, t->subscription}, t->skip,
                               add_rule, &p);
    if (exists)
        add_feed(c, titles[t->resource], &p);
    buf_release(&entries);
    return exists;
}

/* -- requests -------------------------------------------------------------------------------- */

static bool describe(struct admin_call *c) {
    const struct admin_target *t = &c->target;
    const struct sb_subscription which = {t->entity, t->subscription};
    struct engine *e = c->sb->service->engine;
    struct page p = {.call = c, .out = c->reply->body};
    c->reply->content_type = "application/atom+xml;type=entry;charset=utf-8";
    if (t->resource == ADMIN_NAMESPACE)
        return add_namespace(&p);
    if (t->resource == ADMIN_SUBSCRIPTION)
        return sb_subscription_get(e, which, add_entity, &p);
    if (t->resource == ADMIN_RULE)
        return sb_rule_get(e, which, t->rule, add_rule, &p);
    if (t->resource != ADMIN_ENTITY)
        return list(c);
    /* The SDKs recognize a missing queue or topic by this feed. */
    if (!sb_entity_get(e, t->entity, add_entity, &p))
        add_feed(c, "Publicly Listed Services", &p);
    return true;
}

bool admin_describe(struct admin_call *c) {
    return describe(c) || sb_fail_not_found(&c->error, c->target.path);
}

bool admin_get(struct admin_call *c) {
    struct span resource = c->queue.n > 0 ? c->queue : c->entity;
    return (resource.n == 0 || admin_require(c, ACTION_INSPECT, resource)) && admin_describe(c);
}
