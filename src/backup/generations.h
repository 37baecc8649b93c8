/* The generations of a backup folder: subdirectories that are complete backups, and share unchanged segments with the
 * folder through hard links. A generation gets its name only when it is durable, and loses it before any of its files.
 * `dir` is the folder's descriptor; a writer holds its lock. Errors are -errno. One thread. */
#pragma once

#include "model/backup.h"

#define GENERATION_PART "generation.part" /* a generation that is being created or deleted */

struct generation {
    uint64_t number; /* orders the generations, even if the server's clock was wrong */
    char name[BACKUP_NAME_BYTES];
};

struct generations {
    int dir;
    struct generation *items; /* oldest first */
    size_t count;
};

bool generation_is_name(const char *name);

/* Call generations_release whatever the result. */
int generations_load(struct generations *g, int dir);
void generations_release(struct generations *g);

/* As backup_manifest_read. */
int generations_manifest(const struct generations *g, size_t index, struct backup *ret);

/* Adds the folder's current backup `b` as the newest generation. */
int generations_add(struct generations *g, const struct backup *b);
/* Deletes a generation; the later ones move down by one index. */
int generations_remove(struct generations *g, size_t index);
/* Links the folder's file `replacement` into each generation that shares the folder's file `damaged`. */
int generations_repair(const struct generations *g, const char *damaged, const char *replacement);
