/* The data plane: the handlers of data_methods.c and the state of open streams. Loop thread. */
#pragma once

#include "pubsub/call.h"

void pubsub_publish(struct rpc *c);
void pubsub_pull(struct rpc *c);
void pubsub_streaming_pull(struct rpc *c);
void pubsub_acknowledge(struct rpc *c);
void pubsub_modify_ack_deadline(struct rpc *c);

/* Call after a subscription was changed, detached or deleted: ends the pulls and streams that it no longer
 * allows. */
void pubsub_consumers_refresh(struct pubsub *p, struct span queue);

struct pull_streams *pull_streams_new(struct service *s);
void pull_streams_free(struct pull_streams *all); /* all calls have ended */
unsigned pull_streams_count(struct service *service, struct span queue);
/* The hooks `serve` and `is_busy` of service/front.h. */
void pull_streams_serve(struct pull_streams *all);
bool pull_streams_are_busy(const struct pull_streams *all);
