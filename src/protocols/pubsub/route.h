/* Finds the method of a gRPC path or a REST request. Pure functions. */
#pragma once

#include "protocols/pubsub/call.h"

#define REST_PREFIX "/v1/"

/* NULL if there is none. */
const struct rpc_method *route_grpc(struct span path);

struct rest_route {
    const struct rpc_method *method;
    struct span field; /* of the request, which receives the name: "topic.name" */
    struct span name;  /* still percent-encoded */
};

/* `path` follows REST_PREFIX. */
bool route_rest(const char *verb, struct span path, struct rest_route *ret_route) MUST_CHECK;
/* Why a path of either kind that belongs to Google's API has no method here, or NULL if the path is unknown. */
const char *route_unimplemented(struct span path);
