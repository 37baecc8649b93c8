#include "protocols/servicebus/node.h"

#include "base/be.h"
#include "model/predicate/message_fields.h"
#include "wire/amqp1/writer.h"

#include <stdio.h>

enum {
    CBS_BYTES_MAX =
        16 * 1024, /* of a request, and of the replies that wait; anybody may send these */
    REPLIES_BYTES_MAX = 1024 * 1024,
};

static bool is_public(const struct sb_link *l) {
    return l->type->action == ACTION_NONE;
}

bool sb_node_attach(struct sb_link *l, const struct amqp1_attach *attach, struct sb_error *error) {
    if (attach->target.address.n > 2 * SB_PATH_BYTES_MAX)
        return sb_fail(error, SB_ARGUMENT_ERROR, "The reply address is too long.");
    buf_init(&l->reply_address, SIZE_MAX);
    buf_init(&l->replies, SIZE_MAX);
    buf_add_span(&l->reply_address, attach->target.address);
    size_t bytes_max =
        is_public(l) ? CBS_BYTES_MAX : l->sb->service->limits.payload_bytes_most + LIMIT_PROPERTIES;
    amqp1_accept(l->amqp, bytes_max, span_of(NULL, 0), span_of(NULL, 0));
    return true;
}

void sb_node_release(struct sb_link *l) {
    l->connection->node_reply_bytes -= l->replies.n;
    buf_release(&l->reply_address);
    buf_release(&l->replies);
}

/* Replies are sent settled, because some SDKs never settle them. */
void sb_node_flow(struct sb_link *l) {
    size_t at = 0;
    while (at < l->replies.n && amqp1_room(l->amqp) > 0) {
        struct span reply = span_of(l->replies.p + at + 4, be_get32(l->replies.p + at));
        amqp1_send(l->amqp, &(struct amqp1_delivery){
                                .is_settled = true, .tag = span_str("r"), .message = reply});
        at += 4 + reply.n;
    }
    l->connection->node_reply_bytes -= at;
    if (at > 0)
        buf_consume(&l->replies, at);
    if (l->replies.n == 0) {
        buf_release(&l->replies);
        amqp1_drained(l->amqp);
    }
    sb_connection_touch(l->connection);
}

/* The SDKs name the link by its target or its name, or not at all. */
static struct sb_link *find_reply_link(const struct sb_link *requests, struct span reply_to) {
    const struct id_table *links = &requests->amqp->session->local_links;
    struct sb_link *first = NULL;
    for (uint32_t i = 0; i < links->cap; i++) {
        const struct amqp1_link *amqp = links->items[i];
        struct sb_link *l = amqp != NULL && !amqp->is_detached ? amqp->user : NULL;
        if (l == NULL || l->type->flow != sb_node_flow ||
            !names_match(l->entity.path, requests->entity.path))
            continue;
        if (span_equal(reply_to, buf_span(&l->reply_address)) || span_equal(reply_to, amqp->name))
            return l;
        first = first != NULL ? first : l;
    }
    return first;
}

static void write_status(const struct sb_node *node, int status, const struct sb_error *error,
                         struct buf *out) {
    amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
    size_t mark = amqp1_begin_map(out);
    amqp1_put_string(out, span_str(node->status_name));
    amqp1_put_int(out, status);
    amqp1_put_string(out, span_str(node->description_name));
    amqp1_put_string(out, span_str(error == NULL ? "OK" : error->description));
    if (error != NULL) {
        amqp1_put_string(out, span_str(node->condition_name));
        amqp1_put_symbol(out, sb_error_to_amqp(error).condition);
    }
    amqp1_end(out, mark);
}

static void write_reply(const struct sb_node *node, const struct amqp1_value *request_id,
                        const struct sb_reply *reply, bool is_good, struct buf *out) {
    int status = is_good ? reply->status : sb_error_status(&reply->error);
    bool uses_subject = node->status_name == NULL;
    char subject[12];
    amqp1_put_descriptor(out, AMQP1_PROPERTIES);
    size_t mark = amqp1_begin_list(out);
    for (unsigned i = 0; i < AMQP1_PROPERTY_FIELDS; i++) {
        if (i == AMQP1_SUBJECT && uses_subject)
            amqp1_put_string(
                out, span_of(subject, (size_t)snprintf(subject, sizeof subject, "%d", status)));
        else
            amqp1_put_encoded(out,
                              i == AMQP1_CORRELATION_ID ? request_id->encoded : span_of(NULL, 0));
    }
    amqp1_end(out, mark);
    if (!uses_subject)
        write_status(node, status, is_good ? NULL : &reply->error, out);

    amqp1_put_descriptor(out, AMQP1_VALUE);
    if (!is_good && uses_subject)
        amqp1_put_string(out, span_str(reply->error.description));
    else
        amqp1_put_encoded(out, is_good ? buf_span(reply->body) : span_of(NULL, 0));
}

bool sb_node_request(const struct sb_node *node, struct sb_link *l, const struct amqp1_delivery *d,
                     struct sb_error *error) {
    struct amqp1_message m;
    if (d->format != 0 || !amqp1_message_read(d->message, &m))
        return sb_fail(error, SB_DECODE_ERROR, "The request is not a valid AMQP message.");
    struct amqp1_value fields[AMQP1_REPLY_TO + 1];
    amqp1_list_fields(&m.properties, fields, AMQP1_REPLY_TO + 1);
    struct sb_link *replies = find_reply_link(l, amqp1_text(&fields[AMQP1_REPLY_TO]));
    if (replies == NULL)
        return sb_fail(error, SB_NOT_ALLOWED, "The session has no link for the reply.");
    if (replies->replies.n > (is_public(l) ? CBS_BYTES_MAX : REPLIES_BYTES_MAX))
        return sb_fail(error, SB_SERVER_BUSY, "Too many replies are waiting for link credit.");

    settler_flush(l->sb->service->settler);
    const struct amqp1_value operation = amqp1_map_get(&m.application_properties, "operation");
    const struct sb_request request = {l, &m, amqp1_text(&operation), d->transaction};
    struct sb_reply reply = {.status = 200, .body = &l->sb->reply_body};
    buf_clear(reply.body);
    bool is_good = node->handle(&request, &reply);
    if (!is_good && reply.error.condition == SB_UNCACHED) {
        *error = reply.error;
        return false;
    }
    if (!is_good)
        sb_connection_log_failure(l->connection, "request", &reply.error);

    struct buf *out = &replies->replies;
    size_t start = out->n;
    be_add32(out, 0);
    write_reply(node, &fields[AMQP1_MESSAGE_ID], &reply, is_good, out);
    be_put32(out->p + start, (uint32_t)(out->n - start - 4));
    l->connection->node_reply_bytes += out->n - start;
    sb_node_flow(replies);
    return true;
}
