/* Finds intact copies of messages and shared payloads in a backup, which may be damaged itself. Holds one segment in memory.
 * One thread. */
#pragma once

#include "model/backup.h"

struct wanted_record {
    uint64_t key; /* a message's id, or a shared payload's number */
    bool is_payload;
    struct buf record; /* the newest copy, with its header; empty if there is none */
};

/* Sorts `wanted`, and fills in its records. `path` is as for backup_stream_read. Returns NULL or an error message. */
const char *record_search(const char *path, struct wanted_record *wanted, size_t count,
                          struct backup *ret_manifest);
