/* Counts what the server refuses at its limits, for all protocols (src/alerts/README.md#refusals). Only a refusal costs anything.
 * A full disk and `memory-max` have their own checks, which warn earlier. Loop thread. */
#pragma once

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct conn;
struct listener;
struct loop;

enum server_limit {
    SERVER_LIMIT_CONNECTIONS,
    SERVER_LIMIT_DESCRIPTORS,
    SERVER_LIMIT_REQUESTS,
    SERVER_LIMIT_SQS_MESSAGES,
    SERVER_LIMIT_SIZE,
    SERVER_LIMIT_REQUEST_MEMORY,
    SERVER_LIMIT_REPLY_MEMORY,
    SERVER_LIMIT_CONSUMERS,
    SERVER_LIMIT_EVENT_STREAMS,
    SERVER_LIMIT_IMPORTS,
    SERVER_LIMIT_QUEUES,
    SERVER_LIMIT_EXCHANGES,
    SERVER_LIMIT_BINDINGS,
    SERVER_LIMIT_JOBS,
    SERVER_LIMITS
};

#define CLIENT_HOST_SIZE 64
#define CLIENT_TALLY_SIZE 16

struct client_count {
    char host[CLIENT_HOST_SIZE];
    uint64_t count;
};

/* Finds the most frequent hosts in fixed memory, by the Misra-Gries algorithm. With more hosts than entries, the counts are too low. */
struct client_tally {
    struct client_count items[CLIENT_TALLY_SIZE];
};

/* Refusals at one limit, without a long pause between them. All zeros: there are none. */
struct refusal_episode {
    uint64_t count;
    int64_t first_at, last_at; /* by the server's time */
    unsigned minutes;          /* in which there was one */
    bool has_undated;          /* since the last refusals_advance */
    /* At a limit on connections, these count the open ones, because the refused clients are rarely at fault. Otherwise refusals. */
    struct client_tally clients;
    int64_t tallied_at; /* the open connections; by loop_now */
};

/* False if that error of the engine is not the refusal at a limit. */
bool server_limit_of(enum err e, enum server_limit *ret);

/* `peer` is an address with its port. */
void refusal_note(struct loop *l, enum server_limit limit, const char *peer);
/* The same for an error of the engine, if it is that of a limit. */
void refusal_note_error(struct loop *l, enum err e, const char *peer);
/* For a connection that is refused at `connections-max`, or else because file descriptors are short. */
void refusal_note_connection(struct conn *c, bool lacks_descriptors);
/* The same for one that was not accepted. */
void refusal_note_descriptors(struct listener *l);

/* Dates the new refusals, and ends the episodes that are over. Call it every few seconds. */
void refusals_advance(struct loop *l, int64_t now);
/* NULL unless the refusals at that limit have lasted five minutes. */
const struct refusal_episode *refusals_lasting(const struct loop *l, enum server_limit limit);
/* Its count is 0 if none is known. */
struct client_count refusals_largest_client(const struct refusal_episode *episode);
