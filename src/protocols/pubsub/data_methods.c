/* The methods that publish, receive and settle messages. */
#include "protocols/pubsub/data.h"

const struct rpc_method pubsub_data_methods[] = {
    {PUBLISHER "Publish", "POST", "{topic=" REST_TOPIC "}:publish",
     &ps__publish_request__descriptor, ACTION_PRODUCE, .handle = pubsub_publish},
    {SUBSCRIBER "Acknowledge", "POST", "{subscription=" REST_SUBSCRIPTION "}:acknowledge",
     &ps__acknowledge_request__descriptor, ACTION_CONSUME, .handle = pubsub_acknowledge},
    {SUBSCRIBER "ModifyAckDeadline", "POST",
     "{subscription=" REST_SUBSCRIPTION "}:modifyAckDeadline",
     &ps__modify_ack_deadline_request__descriptor, ACTION_CONSUME,
     .handle = pubsub_modify_ack_deadline},
    {SUBSCRIBER "Pull", "POST", "{subscription=" REST_SUBSCRIPTION "}:pull",
     &ps__pull_request__descriptor, ACTION_CONSUME, .handle = pubsub_pull},
    {SUBSCRIBER "StreamingPull", NULL, NULL, &ps__streaming_pull_request__descriptor,
     ACTION_CONSUME, .handle = pubsub_streaming_pull, .is_streaming = true},
    {0},
};
