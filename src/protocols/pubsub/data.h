/* The data plane: the handlers of data_methods.c. Loop thread. */
#pragma once

#include "protocols/pubsub/call.h"

void pubsub_publish(struct rpc *c);
void pubsub_pull(struct rpc *c);
void pubsub_streaming_pull(struct rpc *c);
void pubsub_acknowledge(struct rpc *c);
void pubsub_modify_ack_deadline(struct rpc *c);
