/* The methods for seeking and snapshots. */
#include "pubsub/call.h"

const struct rpc_method pubsub_seek_methods[] = {
    {SUBSCRIBER "Seek", "POST", "{subscription=" REST_SUBSCRIPTION "}:seek",
     &ps__seek_request__descriptor, ACTION_OPERATE, .handle = NULL},
    {SUBSCRIBER "CreateSnapshot", "PUT", "{name=" REST_SNAPSHOT "}",
     &ps__create_snapshot_request__descriptor, ACTION_DECLARE, .handle = NULL},
    {SUBSCRIBER "GetSnapshot", "GET", "{name=" REST_SNAPSHOT "}", &ps__name_request__descriptor,
     ACTION_INSPECT, .handle = NULL},
    {SUBSCRIBER "UpdateSnapshot", "PATCH", "{snapshot.name=" REST_SNAPSHOT "}",
     &ps__update_snapshot_request__descriptor, ACTION_CONFIGURE, .handle = NULL},
    {SUBSCRIBER "DeleteSnapshot", "DELETE", "{name=" REST_SNAPSHOT "}",
     &ps__name_request__descriptor, ACTION_CONFIGURE, .handle = NULL},
    {SUBSCRIBER "ListSnapshots", "GET", "{parent=" REST_PROJECT "}/snapshots",
     &ps__list_request__descriptor, ACTION_INSPECT, .handle = NULL},
    {PUBLISHER "ListTopicSnapshots", "GET", "{parent=" REST_TOPIC "}/snapshots",
     &ps__list_request__descriptor, ACTION_INSPECT, .handle = NULL},
    {0},
};
