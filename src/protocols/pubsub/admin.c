#include "protocols/pubsub/admin.h"

#include "base/json_merge.h"
#include "base/number.h"
#include "model/policy/pubsub_settings.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAGE_DEFAULT = 100, PATH_BYTES_SHOWN = 100 };

/* -- fields ---------------------------------------------------------------------------------- */

static bool label_is_valid(const Ps__Entry *label) {
    return label->key.len > 0 && label->key.len <= PUBSUB_LABEL_BYTES_MAX &&
           label->value.len <= PUBSUB_LABEL_BYTES_MAX &&
           memchr(label->key.data, '\0', label->key.len) == NULL;
}

/* In a Protobuf map, the last entry of a key counts. */
static bool is_repeated_later(Ps__Entry *const *entries, size_t count, size_t i) {
    for (size_t later = i + 1; later < count; later++) {
        if (span_equal(pb_span(entries[i]->key), pb_span(entries[later]->key)))
            return true;
    }
    return false;
}

bool pubsub_labels_read(struct rpc *c, const char *field, Ps__Entry *const *entries, size_t count,
                        struct buf *out) {
    bool is_valid = count <= PUBSUB_LABELS_MAX;
    for (size_t i = 0; is_valid && i < count; i++)
        is_valid = label_is_valid(entries[i]);
    if (!is_valid)
        return rpc_fail(
            c, GRPC_INVALID_ARGUMENT,
            "%s must have at most %d entries, with keys of 1 to %d bytes and values of up to %d.",
            field, PUBSUB_LABELS_MAX, PUBSUB_LABEL_BYTES_MAX, PUBSUB_LABEL_BYTES_MAX);
    if (count == 0)
        return true;
    buf_add_byte(out, '{');
    for (size_t i = 0; i < count; i++) {
        if (!is_repeated_later(entries, count, i))
            json_add_string(pb_span(entries[i]->key), pb_span(entries[i]->value), out);
    }
    buf_add_byte(out, '}');
    return true;
}

Ps__Entry **pubsub_labels_of(struct rpc *c, const struct json *object, size_t *ret_count) {
    size_t members = json_is(object, JSON_OBJECT) ? json_count(object) : 0, count = 0;
    Ps__Entry **entries = members > 0 ? rpc_alloc(c, members * sizeof(Ps__Entry *)) : NULL;
    for (size_t i = 0; i < members; i++) {
        if (!json_is(json_member_at(object, i), JSON_STRING))
            continue;
        Ps__Entry *entry = entries[count++] = rpc_alloc(c, sizeof *entry);
        ps__entry__init(entry);
        entry->key = rpc_copy(c, json_name_at(object, i));
        entry->value = rpc_copy(c, json_string(json_member_at(object, i)));
    }
    *ret_count = count;
    return entries;
}

bool pubsub_retention_read(struct rpc *c, const Ps__Duration *d, int64_t *ret_seconds) {
    if (d->seconds < PUBSUB_RETENTION_SECONDS_MIN || d->seconds > PUBSUB_RETENTION_SECONDS_MAX)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                        "message_retention_duration must be from 10 minutes to 31 days.");
    *ret_seconds = d->seconds;
    return true;
}

Ps__Duration *pubsub_duration_new(struct rpc *c, int64_t ms) {
    Ps__Duration *d = rpc_alloc(c, sizeof *d);
    *d = pb_duration(ms);
    return d;
}

bool pubsub_refuse_if(struct rpc *c, bool is_set, const char *field) {
    return !is_set || rpc_fail(c, GRPC_UNIMPLEMENTED, "Nixie does not implement %s.", field);
}

bool pubsub_refuse_unknown(struct rpc *c, const ProtobufCMessage *resource) {
    return resource->n_unknown_fields == 0 ||
           rpc_fail(c, GRPC_UNIMPLEMENTED, "Nixie does not implement field %" PRIu32 " of %s.",
                    resource->unknown_fields[0].tag, resource->descriptor->short_name);
}

bool pubsub_mask_check(struct rpc *c, const Ps__FieldMask *mask,
                       const char *const mutable_fields[]) {
    if (mask == NULL || mask->n_paths == 0)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT, "update_mask must name at least one field.");
    for (size_t i = 0; i < mask->n_paths; i++) {
        struct span path = pb_span(mask->paths[i]);
        const char *const *field = mutable_fields;
        while (*field != NULL && !span_equal_str(path, *field))
            field++;
        path = path.n > 0 ? span_cut_utf8(path, PATH_BYTES_SHOWN) : span_str("");
        if (*field == NULL)
            return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                            "Invalid update_mask: the field '%.*s' is unknown or not mutable.",
                            RPC_SPAN(path));
    }
    return true;
}

bool pubsub_mask_has(const Ps__FieldMask *mask, const char *field) {
    for (size_t i = 0; mask != NULL && i < mask->n_paths; i++) {
        if (span_equal_str(pb_span(mask->paths[i]), field))
            return true;
    }
    return mask == NULL;
}

/* -- lists ----------------------------------------------------------------------------------- */

bool pubsub_page_begin(struct rpc *c, struct pubsub_page *page) {
    int32_t size = ((const Ps__ListRequest *)c->request)->page_size;
    *page = (struct pubsub_page){.call = c, .size = size > 0 ? (size_t)size : PAGE_DEFAULT};
    if (page->size > PUBSUB_PAGE_MAX)
        page->size = PUBSUB_PAGE_MAX;
    return size >= 0 || rpc_fail(c, GRPC_INVALID_ARGUMENT, "page_size must not be negative.");
}

bool pubsub_page_begin_numbered(struct rpc *c, struct pubsub_page *page) {
    struct span token = pb_span(((const Ps__ListRequest *)c->request)->page_token);
    return pubsub_page_begin(c, page) &&
           (token.n == 0 || number_parse(token, LIMIT_ID, &page->after) ||
            rpc_fail(c, GRPC_INVALID_ARGUMENT, "page_token is invalid."));
}

bool pubsub_page_shows(const struct pubsub_page *page, struct span scoped) {
    const struct rpc *c = page->call;
    return resource_is_addressable(scoped, c->service->pubsub_project) &&
           authorize(c->service, &c->principal, ACTION_INSPECT, scoped);
}

bool pubsub_page_add(struct pubsub_page *page, uint64_t number) {
    page->has_more = page->count == page->size;
    if (page->has_more)
        return false;
    page->count++;
    page->after = number;
    return true;
}

ProtobufCBinaryData pubsub_page_token(const struct pubsub_page *page) {
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, page->after);
    return rpc_copy(page->call, span_str(page->has_more ? text : ""));
}

/* Schemas cannot be created, so the list is empty. */
void pubsub_list_schemas(struct rpc *c) {
    const Ps__ListSchemasRequest *request = c->request;
    struct scoped_name prefix;
    if (pubsub_project_parse(c, request->parent, &prefix))
        rpc_reply(c, NULL);
}
