/* The methods for seeking and snapshots. */
#include "protocols/pubsub/seek.h"

const struct rpc_method pubsub_seek_methods[] = {
    {SUBSCRIBER "Seek", "POST", "{subscription=" REST_SUBSCRIPTION "}:seek",
     &ps__seek_request__descriptor, ACTION_OPERATE, .handle = pubsub_seek},
    {SUBSCRIBER "CreateSnapshot", "PUT", "{name=" REST_SNAPSHOT "}",
     &ps__create_snapshot_request__descriptor, ACTION_DECLARE, .handle = pubsub_create_snapshot},
    {SUBSCRIBER "GetSnapshot", "GET", "{name=" REST_SNAPSHOT "}", &ps__name_request__descriptor,
     ACTION_INSPECT, .handle = pubsub_get_snapshot},
    {SUBSCRIBER "UpdateSnapshot", "PATCH", "{snapshot.name=" REST_SNAPSHOT "}",
     &ps__update_snapshot_request__descriptor, ACTION_CONFIGURE, .handle = pubsub_update_snapshot},
    {SUBSCRIBER "DeleteSnapshot", "DELETE", "{name=" REST_SNAPSHOT "}",
     &ps__name_request__descriptor, ACTION_CONFIGURE, .handle = pubsub_delete_snapshot},
    {SUBSCRIBER "ListSnapshots", "GET", "{parent=" REST_PROJECT "}/snapshots",
     &ps__list_request__descriptor, ACTION_INSPECT, .handle = pubsub_list_snapshots},
    {PUBLISHER "ListTopicSnapshots", "GET", "{parent=" REST_TOPIC "}/snapshots",
     &ps__list_request__descriptor, ACTION_INSPECT, .handle = pubsub_list_topic_snapshots},
    {0},
};
