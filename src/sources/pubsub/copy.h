/* Nixie's own subscription beside an existing one, for a source that must not remove anything. One thread at a time. */
#pragma once

#include "sources/pubsub/subscriptions.h"

/* A format for the names of the original and the copy. */
#define PUBSUB_COPY_LACKS_BACKLOG                                                                  \
    "only new messages of %.120s are copied, because Pub/Sub refused a snapshot of its backlog, which may be too old. To try again, delete the subscription %.220s"

/* Its name in the source's project. It differs for each source. */
struct resource_name pubsub_copy_name(const struct source_config *config,
                                      const struct resource_name *original);
/* Looks up the copy with this name. One that the credentials may not view does not exist. */
bool pubsub_copy_find(struct pubsub_client *c, const struct resource_name *name, bool *ret_exists,
                      bool *ret_lacks_backlog);
/* Creates it if necessary, with the original's filter, ordering and backlog. If Pub/Sub refuses to copy the backlog, or has refused
 * it earlier, succeeds with *ret_lacks_backlog. */
bool pubsub_copy_prepare(struct pubsub_client *c, const struct remote_subscription *original,
                         bool *ret_lacks_backlog);
