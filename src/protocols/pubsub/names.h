/* Resource names (wire/pubsub/resource.h) within a call. A function that returns false has ended the call. Loop thread. */
#pragma once

#include "engine/topology.h"
#include "protocols/pubsub/call.h"
#include "wire/pubsub/resource.h"

/* INVALID_ARGUMENT. */
bool pubsub_name_parse(struct rpc *c, ProtobufCBinaryData text, enum resource_kind kind,
                       struct scoped_name *ret) MUST_CHECK;
bool pubsub_project_parse(struct rpc *c, ProtobufCBinaryData text,
                          struct scoped_name *ret_prefix) MUST_CHECK;
/* The resource name, in the call's memory. */
ProtobufCBinaryData pubsub_name_format(struct rpc *c, struct span scoped, enum resource_kind kind);

/* Both end the call with Google's message, and return false. */
bool pubsub_fail_not_found(struct rpc *c, struct span scoped);
bool pubsub_fail_exists(struct rpc *c, struct span scoped);

/* Creates the vhost of a new resource if necessary. */
bool pubsub_project_ensure(struct rpc *c, struct span scoped) MUST_CHECK;

/* Parses the name, authorizes the action and finds the topic. `ret` is valid until the topic changes. */
bool pubsub_topic_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                          struct exchange_view *ret) MUST_CHECK;
