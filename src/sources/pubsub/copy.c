/* A new subscription receives only later messages. It gets the original's backlog by seeking to a snapshot of the same
 * name. The snapshot is created first and deleted last, so its existence shows that an interrupted seek is still due. If Pub/Sub
 * refuses the snapshot, a label on the subscription records that its backlog is missing. */
#include "sources/pubsub/copy.h"

#include "base/hash.h"
#include "base/json_member.h"
#include "base/logging.h"

#include <inttypes.h>
#include <stdio.h>

#define UNUSED_LIFETIME "604800s" /* the shortest that Pub/Sub allows with its default retention */
#define BACKLOG_LABEL "nixie-backlog"
#define BACKLOG_MISSING "missing"

struct resource_name pubsub_copy_name(const struct source_config *config,
                                      const struct resource_name *original) {
    const char *slash = strrchr(original->text, '/');
    const uint64_t hash = hash64(span_str(original->text), hash64(span_str(config->name), 0));
    struct resource_name name;
    snprintf(name.text, sizeof name.text, PUBSUB_COPY_PREFIX "%.200s-%08" PRIx32,
             slash != NULL ? slash + 1 : original->text, (uint32_t)hash);
    return name;
}

/* A request whose body is an open object, with one member that names a resource. */
static struct rest_request *begin(struct pubsub_client *c, const char *action, const char *member,
                                  const char *collection, const struct resource_name *name) {
    struct rest_request *r = pubsub_request_new(c, action);
    struct span project, id;
    pubsub_name_split(c->project, collection, name, &project, &id);
    char full[sizeof name->text];
    snprintf(full, sizeof full, "projects/%.*s/%s/%.*s", (int)project.n, project.p, collection,
             (int)id.n, id.p);
    json_begin(&r->parameters, '{');
    member_put_text(&r->parameters, member, span_str(full));
    return r;
}

/* Makes the request and frees it. Returns its status, or 0 if it should be repeated. Only 200 leaves no error. */
static long call(struct pubsub_client *c, struct rest_request *r, const char *method,
                 const char *collection, const struct resource_name *name, const char *suffix) {
    if (r->body.n > 0)
        json_end(&r->parameters, '}');
    r->method = method;
    pubsub_request_start(c, r, collection, name, suffix);
    const long status =
        pubsub_request_finish(r) || pubsub_request_is_rejected(r) || r->status == 409 ? r->status
                                                                                      : 0;
    rest_request_free(r);
    return status;
}

static bool create(struct pubsub_client *c, const struct remote_subscription *original,
                   const struct resource_name *name, bool *ret_lacks_backlog) {
    struct source_context *context = c->rest.context;
    if (original->topic.text[0] == '\0')
        return source_fail(
            context, "cannot copy %s: its topic was deleted, or the credentials may not view it",
            original->name.text);
    struct rest_request *r =
        begin(c, "CreateSnapshot", "subscription", PUBSUB_SUBSCRIPTIONS, &original->name);
    long status = call(c, r, "PUT", PUBSUB_SNAPSHOTS, name, "");
    if (status == 0 || status == 403)
        return source_fail(context, "cannot copy %s: %s", original->name.text, context->error);
    *ret_lacks_backlog = status != 200 && status != 409;
    if (*ret_lacks_backlog)
        log_warn("source %s: the backlog of %s cannot be copied: %s", context->config->name,
                 original->name.text, context->error);

    r = begin(c, "CreateSubscription", "topic", PUBSUB_TOPICS, &original->topic);
    member_put_text(&r->parameters, "filter", span_str(original->filter));
    json_name(&r->parameters, "enableMessageOrdering");
    json_put_bool(&r->parameters, original->is_ordered);
    if (*ret_lacks_backlog) {
        json_name(&r->parameters, "labels");
        json_begin(&r->parameters, '{');
        member_put_text(&r->parameters, BACKLOG_LABEL, span_str(BACKLOG_MISSING));
        json_end(&r->parameters, '}');
    }
    json_name(&r->parameters, "expirationPolicy");
    json_begin(&r->parameters, '{');
    member_put_text(&r->parameters, "ttl", span_str(UNUSED_LIFETIME));
    json_end(&r->parameters, '}');
    return call(c, r, "PUT", PUBSUB_SUBSCRIPTIONS, name, "") == 200 ||
           source_fail(context, "cannot copy %s: %s", original->name.text, context->error);
}

bool pubsub_copy_find(struct pubsub_client *c, const struct resource_name *name, bool *ret_exists,
                      bool *ret_lacks_backlog) {
    struct rest_request *r = pubsub_request_new(c, "GetSubscription");
    pubsub_request_start(c, r, PUBSUB_SUBSCRIPTIONS, name, "");
    *ret_exists = pubsub_request_finish(r);
    *ret_lacks_backlog =
        *ret_exists &&
        span_equal_str(member_text(json_get(r->reply, "labels"), BACKLOG_LABEL), BACKLOG_MISSING);
    const bool ok = *ret_exists || pubsub_request_is_rejected(r);
    rest_request_free(r);
    return ok;
}

bool pubsub_copy_prepare(struct pubsub_client *c, const struct remote_subscription *original,
                         bool *ret_lacks_backlog) {
    const struct resource_name name = pubsub_copy_name(c->rest.context->config, &original->name);
    bool exists;
    if (!pubsub_copy_find(c, &name, &exists, ret_lacks_backlog) ||
        (!exists && !create(c, original, &name, ret_lacks_backlog)))
        return false;
    if (*ret_lacks_backlog)
        return true;
    long status = call(c, begin(c, "Seek", "snapshot", PUBSUB_SNAPSHOTS, &name), "POST",
                       PUBSUB_SUBSCRIPTIONS, &name, ":seek");
    if (status == 200)
        status =
            call(c, pubsub_request_new(c, "DeleteSnapshot"), "DELETE", PUBSUB_SNAPSHOTS, &name, "");
    return status == 200 || status == 404;
}
