/* The server's side of a backup: its log's description, and its bytes, which are verified as they
 * arrive. Functions that return an int return -1 on success, SOURCE_COMPACTED, or an exit code after
 * printing the error. One thread. */
#pragma once

#include "backup/verifier.h"
#include "cli/remote.h"
#include "cli/shared/ticker.h"

/* The server has removed a segment; its live records are now later in the log. */
enum { SOURCE_COMPACTED = -2 };

struct source {
    const struct cli *cli;
    struct backup log;         /* the snapshot being copied */
    struct verifier *verifier; /* of that snapshot */
    uint64_t received;
    uint64_t pin; /* names the segments that the server keeps for this run; 0 = it keeps none */
    struct ticker ticker;
};

/* Receives the pieces of a segment. */
struct sink {
    int (*write)(void *ctx, struct span piece);
    void *ctx;
};

void source_init(struct source *s, const struct cli *cli);
void source_release(struct source *s);

/* Takes a snapshot and calls `copy`, which passes all of its segments through the verifier. The server pins
 * them meanwhile. With an earlier release, which cannot, a few newer snapshots are tried after SOURCE_COMPACTED.
 * On success s->log is known to restore, unless the server is newer (backup_is_verified). */
int source_copy(struct source *s, int (*copy)(void *ctx), void *ctx);

/* Call before each segment: renews the pin, and releases the segments before `number`. */
void source_advance(struct source *s, uint64_t number);

/* Downloads a segment of the snapshot from offset `from` on. The sink may receive the start of a
 * frame that then fails verification. */
int source_fetch(struct source *s, uint64_t number, uint64_t from, struct sink sink);

/* Whether the snapshot has a frame with this checksum at this position. */
int source_has_frame(struct source *s, uint64_t position, uint64_t sum, bool *ret);

/* Reports a stored backup to the server if it is verified. Returns the number of its audit entry,
 * or 0 if it was not recorded, which does not affect the backup. */
uint64_t source_record(struct source *s);
