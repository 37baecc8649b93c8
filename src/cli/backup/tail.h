/* Extends a folder's backup with the server's new frames. It checks their checksums and decodes their records, but does not replay
 * them, so its cost does not depend on the size of the backup. Results are as in source.h. One thread. */
#pragma once

#include "cli/backup/folder.h"

/* Only folder_copy can continue: the server has compacted a missing segment, or has records of a newer release. */
enum { NEEDS_COPY = SOURCE_COMPACTED };

struct tail {
    struct folder *folder;
    struct verifier
        *verifier; /* has read the files up to their end, which may be beyond the manifest's */
    int fd;        /* of the segment `number`, or -1 */
    uint64_t number;
    bool found_damage; /* tail_open read a damaged payload, which the server may have intact */
};

/* Reads the last segment. False, without a message, if the folder has no identified backup, or a segment was changed since. Call
 * tail_close whatever the result. */
bool tail_open(struct tail *t, struct folder *f) MUST_CHECK;
void tail_close(struct tail *t);

/* Appends the source's snapshot, and commits it. It may be called again only after success, or a failure of the connection. */
int tail_extend(struct tail *t);

/* True if the backup's segments exist in full, and were last written before its manifest. */
bool tail_folder_is_untouched(const struct folder *f);
