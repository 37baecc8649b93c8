/* Settles deliveries for a front end whose consumers hold messages for as long as they are connected.
 * It batches outcomes by queue, retries them while the disk is full, and returns the deliveries of a
 * disconnected consumer in bounded steps. Loop thread. */
#pragma once

#include "engine/messages.h"
#include "service/unsettled.h"

struct service;
struct settler;

struct settler_hooks {
    void (*source_unreferenced)(struct delivery_source *source); /* its refs were decremented */
    void (*consumer_settled)(void *consumer); /* one of its abandoned deliveries was returned */
    void (*returned)(void *owner);            /* one settler_abandon has completed */
};

struct settler *settler_new(struct service *s, const struct settler_hooks *hooks);
/* Drops abandoned deliveries; the next start of the server returns them. NULL is fine. */
void settler_free(struct settler *t);

/* The outcome reaches the engine no later than the next settler_flush. */
void settler_add(struct settler *t, struct delivery_source *source, uint64_t id, uint32_t lease,
                 enum settle_action action, enum tried tried);
void settler_flush(struct settler *t);

/* Takes over the deliveries of a disconnected consumer and empties `deliveries`. `owner` may be NULL. */
void settler_abandon(struct settler *t, struct unsettled *deliveries, enum tried tried,
                     void *owner);
/* Cancels the `returned` calls for an owner that is being freed. */
void settler_forget(struct settler *t, const void *owner);
/* Returns at most `max` abandoned deliveries to their queues, oldest first. True if more remain. */
bool settler_return_some(struct settler *t, uint32_t max);
bool settler_is_returning(const struct settler *t);
