/* Settles the deliveries whose outcome needs no answer. It batches outcomes by queue, retries them while the disk is full,
 * and returns the deliveries of a disconnected consumer in bounded steps. Loop thread. */
#pragma once

#include "service/consumers/consumer.h"

struct settler;

/* The members of a struct settle that a consumer's outcome sets. */
struct settlement {
    enum settle_action action;
    enum tried tried;
    enum requeue requeue;
    bool asks_retry, is_automatic;
};

/* The settlement of the next delivery of a group, which is taken oldest first. */
static inline struct settlement settlement_take(struct settlement *group) {
    const struct settlement next = *group;
    if (group->tried == OLDEST_AT_CLOSE)
        group->tried = WAS_BUFFERED;
    return next;
}

/* A reference to a queue by name, for deliveries that have no attached consumer. */
struct delivery_source *delivery_source_ref(struct consumers *all, struct span queue);
void delivery_source_unref(struct delivery_source *source);

/* The outcome reaches the engine no later than the next settler_flush. */
void settler_add(struct settler *t, struct delivery_source *source, uint64_t id, uint32_t lease,
                 struct settlement outcome);
void settler_flush(struct settler *t);
/* Settles now, or as soon as the message is cached and the disk has room. The item's texts must be static. */
void settler_submit(struct settler *t, struct span queue, const struct settle *item);
/* True if the first LIMIT_BATCH deliveries in a range of tags can be settled without waiting for the disk. */
bool settler_prefetch(struct settler *t, const struct unsettled *deliveries, uint64_t first_tag,
                      uint64_t last_tag, enum settle_action action);

/* Takes over the deliveries of a disconnected consumer, with their references, and empties `deliveries`. Calls `returned`
 * when all are back in their queues, unless `owner` is NULL. */
void settler_abandon(struct settler *t, struct unsettled *deliveries, struct settlement outcome,
                     void (*returned)(void *owner), void *owner);
/* Cancels the `returned` calls for an owner that is being freed. */
void settler_forget(struct settler *t, const void *owner);
bool settler_is_returning(const struct settler *t);

/* -- for the consumer service ----------------------------------------------------------------- */

struct settler *settler_new(struct service *s);
/* Drops abandoned deliveries; the next start of the server, or the end of their leases, returns them. */
void settler_free(struct settler *t);
/* Returns some abandoned deliveries to their queues, oldest first. */
void settler_return_abandoned(struct settler *t);
/* True if it has work that need not wait for the disk. */
bool settler_is_busy(const struct settler *t);
