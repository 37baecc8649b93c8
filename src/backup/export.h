/* Reads one queue's messages or its definition from a backup. The backup is verified first, and is not
 * changed. No time passes for the replayed state, so no retention, expiry or lease takes effect. One thread. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct backup_export {
    struct span queue;
    unsigned states;    /* 1 << enum state */
    bool is_definition; /* write the queue as the API shows it, instead of its messages */
    /* Receives a JSON object. False stops the export. */
    bool (*write)(void *ctx, struct span message);
    void *ctx;
    /* Receives the id of a message that is left out because its content is damaged. Unused for a definition. */
    void (*skip)(void *ctx, uint64_t id);
    /* Results: */
    int64_t backup_at;
    uint64_t keys_parked_by_hand; /* they are not exported */
    char error[256];
};

/* ERR_NO_QUEUE; ERR_REFUSED if `write` returned false; ERR_IO or ERR_CORRUPT with `error`. */
enum err backup_export(struct backup_export *x, const char *path) MUST_CHECK;
