/* The handlers of seek_methods.c. The snapshot ID of a project is the queue "snapshot:ID" of its vhost, which no
 * subscription can be named. Loop thread. */
#pragma once

#include "engine/archive.h"
#include "protocols/pubsub/names.h"

void pubsub_seek(struct rpc *c);

void pubsub_create_snapshot(struct rpc *c);
void pubsub_get_snapshot(struct rpc *c);
void pubsub_update_snapshot(struct rpc *c);
void pubsub_delete_snapshot(struct rpc *c);
void pubsub_list_snapshots(struct rpc *c);
void pubsub_list_topic_snapshots(struct rpc *c);

struct pubsub_snapshot {
    struct scoped_name name, queue;
    struct snapshot_view view;
};

/* Parses the name, authorizes the action on it and finds the snapshot. False: the call has ended. */
bool pubsub_snapshot_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                             struct pubsub_snapshot *ret) MUST_CHECK;
/* Like rpc_check, for the errors that a seek and the creation of a snapshot share. */
bool pubsub_seek_check(struct rpc *c, enum err e);
