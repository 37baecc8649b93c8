/* Pub/Sub's resource names as scoped names (model/scope.h). A project is a vhost, so projects/shop/topics/orders is //shop/orders.
 * `root` is the project that stands for the vhost "/". Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"

#define RESOURCE_DELETED_TOPIC "_deleted-topic_"

enum resource_kind { RESOURCE_TOPIC, RESOURCE_SUBSCRIPTION, RESOURCE_SNAPSHOT };

struct scoped_name {
    uint8_t bytes[LIMIT_QUEUE_NAME];
    size_t n;
};

static inline struct span scoped_span(const struct scoped_name *name) {
    return span_of(name->bytes, name->n);
}

/* Both return NULL, or a static description of the error. */
const char *resource_parse(struct span text, enum resource_kind kind, struct span root,
                           struct scoped_name *ret) MUST_CHECK;
/* Parses "projects/ID" into the prefix of its scoped names, which is empty for `root`. */
const char *resource_parse_project(struct span text, struct span root,
                                   struct scoped_name *ret_prefix) MUST_CHECK;

/* Appends the resource name. */
void resource_format(struct span scoped, enum resource_kind kind, struct span root,
                     struct buf *out);
/* The two variable parts of the resource name. They borrow from the arguments. */
struct span resource_project(struct span scoped, struct span root);
struct span resource_id(struct span scoped);

bool resource_project_is_valid(struct span project);
/* False for a queue or topic of another protocol whose name Pub/Sub does not allow. */
bool resource_is_addressable(struct span scoped, struct span root);
