/* Receipt handles, and ids of messages, as texts. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"
#include "model/lease_origin.h"

/* A handle is Nixie's own receipt with what SQS wants to know of it later: "ID-LEASE-RECEIVED-QUEUE". */
struct handle {
    uint64_t id;
    uint32_t lease;
    int64_t received_at;
    uint32_t queue;             /* a hash of its name */
    struct lease_origin origin; /* a suffix, as in service/receipt.h */
};
void handle_write(const struct handle *h, struct buf *out);
bool handle_read(struct span text, struct handle *ret);
uint32_t handle_of_queue(struct span name);

/* 128 bits as a UUID with a NUL; its version and variant take the place of 8 of them. */
#define UUID_TEXT 37
void uuid_write(unsigned version, uint64_t high, uint64_t low, char ret[static UUID_TEXT]);
/* Version 7, of a message's time and id: it stays the same, also in a dead-letter queue. */
void message_id_write(int64_t created_at, uint64_t id, char ret[static UUID_TEXT]);
