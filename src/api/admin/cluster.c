/* The cluster that this server leads: its members, the choice of a leader, and the removal of a member. */
#include "api/admin/view_cluster.h"
#include "api/front.h"

#include "service/cluster.h"

#include <string.h>

/* False when the reply is set. */
static bool is_in_cluster(struct call *c) {
    if (c->service->cluster != NULL)
        return true;
    reply_problem(&c->reply, 404, "no cluster", "this server is not part of a cluster");
    return false;
}

static void reply_cluster(struct call *c, unsigned status) {
    struct cluster_view view;
    struct json_writer w;
    c->service->cluster->look(c->service, &view);
    json_writer_init(&w, c->reply.body);
    view_cluster(&view, &w);
    c->reply.status = status;
}

/* What it says is in no log: it is answered at once, also while nothing is confirmed. */
void handle_cluster(struct call *c) {
    if (is_in_cluster(c))
        reply_cluster(c, 200);
}

static void reply_no_such_node(struct call *c) {
    reply_problem(&c->reply, 404, "no such node", "there is no node of that name");
}

static void hand_over(struct call *c, struct span node, const struct act *act) {
    char name[LIMIT_QUEUE_NAME + 1];
    memcpy(name, node.p, node.n);
    name[node.n] = '\0';
    switch (c->service->cluster->hand_over(c->service, name)) {
    case HAND_OVER_BEGINS:
        break;
    case HAND_OVER_UNKNOWN:
        reply_no_such_node(c);
        return;
    case HAND_OVER_LEADS:
        reply_problem(&c->reply, 409, "leads already", "node %s is the leader", name);
        return;
    case HAND_OVER_UNFIT:
        reply_problem(
            &c->reply, 409, "node is unfit",
            "node %s cannot lead: it is unreachable, its disk is full or hung, or its log is incomplete",
            name);
        return;
    }
    /* A leader without room for the entry is one to get rid of: it hands over all the same. */
    (void)!engine_leader_changed(call_engine(c), c->now, node, act);
    reply_cluster(c, 202);
}

/* False when the reply is set. */
static bool read_node_request(struct call *c, struct span *ret_node, struct act *ret_act) {
    static const char *const names[] = {"node", "reason", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return false;
    struct field_errors *errors = &c->api->errors;
    const struct fields f = {.object = json, .prefix = "", .errors = errors};
    *ret_node = field_string(&f, "node", LIMIT_QUEUE_NAME);
    *ret_act = (struct act){.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (!json_is(json, JSON_OBJECT))
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    else if (ret_node->n == 0 && errors->count == 0)
        field_error_add(errors, "", "node", "required", "is required");
    return call_actor(c, &ret_act->actor) && call_is_valid(c) && is_in_cluster(c);
}

void handle_cluster_lead(struct call *c) {
    struct span node;
    struct act act;
    if (read_node_request(c, &node, &act))
        hand_over(c, node, &act);
}

void handle_cluster_remove(struct call *c) {
    struct span node;
    struct act act;
    if (!read_node_request(c, &node, &act))
        return;
    const enum err err = c->service->cluster->remove_member(c->service, node, &act);
    if (err == OK)
        reply_cluster(c, 200);
    else if (err == ERR_INVALID)
        reply_no_such_node(c);
    else if (err == ERR_IN_USE)
        reply_problem(&c->reply, 409, "node is live",
                      "node %.*s was running within the last 5 seconds; stop it first", (int)node.n,
                      (const char *)node.p);
    else
        reply_error(&c->reply, err);
}
