/* The state of one server's Pub/Sub front end, created and freed in front.c. Loop thread. */
#pragma once

#include "service/service.h"

struct pubsub {
    struct service *service;
    struct rpc_server *server; /* protocols/pubsub/transport.h */
};
