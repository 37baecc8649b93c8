/* The server's side of a backup: its log's description, and its bytes, which are verified as they
 * arrive. Functions that return an int return -1 on success, SOURCE_COMPACTED, or an exit code after
 * printing the error. One thread. */
#pragma once

#include "backup/verifier.h"
#include "cli/remote.h"
#include "cli/shared/ticker.h"
#include "model/log_identity.h"

/* The server has removed a segment; its live records are now later in the log. */
enum { SOURCE_COMPACTED = -2 };

struct source {
    const struct cli *cli;
    struct backup log;         /* the snapshot being copied */
    struct verifier *verifier; /* of that snapshot */
    CURL *downloads;           /* keeps their connection; NULL before the first */
    uint64_t received;
    uint64_t pin; /* names the segments that the server keeps for this run */
    bool follows; /* the pin outlasts a successful run, and reaches beyond the snapshot */
    struct follower_entry follower;     /* the name and folder that a follower reports */
    long report_status;                 /* of the last progress report */
    char upload[FOLLOWER_NAME_MAX + 1]; /* the name of a backup with an upload; else empty */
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
 * them meanwhile. On success s->log is known to restore, unless the server is newer (backup_is_verified). */
int source_copy(struct source *s, int (*copy)(void *ctx), void *ctx);

/* Takes a snapshot without pinning it. */
int source_describe(struct source *s);
/* Fails if the server no longer has the log of the snapshot. */
int source_confirm(const struct source *s);

/* Call before each segment: renews the pin, and releases the segments before `number`. */
void source_advance(struct source *s, uint64_t number);

/* Downloads a segment of the snapshot from offset `from` on. The sink may receive the start of a
 * frame that then fails verification. */
int source_fetch(struct source *s, uint64_t number, uint64_t from, struct sink sink);

/* The same without the verifier. */
int source_download(struct source *s, uint64_t number, uint64_t from, struct sink sink);

/* Prints the error of a verifier that has read the server's bytes. */
int source_report_damage(struct source *s, const struct verifier *v);
void source_warn_of_damage(const struct source *s, const struct verifier *v);

/* Whether the snapshot has a frame with this checksum at this position. */
int source_has_frame(struct source *s, uint64_t position, uint64_t sum, bool *ret);

/* Tells the server that the backup `s->upload` begins. Fails only if the server does not describe its log. */
int source_announce_upload(struct source *s);
/* Reports a stored backup to the server if it is verified. Returns the number of its audit entry,
 * or 0 if it was not recorded, which does not affect the backup. */
uint64_t source_record(struct source *s, const struct backup *b);
/* Tells the server how current a follower's backup is, without an audit entry. It may have none yet. */
void source_report_progress(struct source *s, const struct backup *b);
