/* The table of record types. Recovery, appending, compaction, checkpoints and salvage all work from it.
 * Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "log/record_fields.h"

enum record_role {
    /* Changes or removes objects. Compaction drops it, because their images include its effect. */
    RECORD_ROLE_CHANGE = 1,
    /* The image of an object that is kept in memory. A checkpoint stores it as a record. */
    RECORD_ROLE_IMAGE,
    /* The image of an object whose data stays in the log. A checkpoint stores its index entry. */
    RECORD_ROLE_INDEXED,
};

struct index_range {
    uint64_t first, count;
};

/* Receives the current images of objects, with the position and size of their live records. The position is 0
 * for an object without a record. An image is valid during the call. */
struct image_visitor {
    void (*visit)(void *ctx, struct any_record *image);
    void *ctx;
};

struct record_kind {
    enum record_role role;
    /* Either a list of fields, or a hand-written decoder, which may use `ids` as storage. */
    record_fields *fields;
    enum err (*decode)(const struct log_record *r, uint64_t *ids, struct any_record *ret);
    void (*apply)(struct engine_state *st, const struct any_record *r);

    /* -- Unless the role is RECORD_ROLE_CHANGE: */
    /* The position of the live record of the object that `r` describes, or 0. */
    uint64_t (*live_position)(const struct engine_state *st, const struct any_record *r);
    /* Writes a live record again, as one frame. NULL if a plain copy is current. ERR_DISK_FULL. */
    enum err (*relocate)(struct engine *e, struct any_record *r);
    /* salvage_write.c repairs and writes these records. It copies the images of all other types. */
    bool is_repaired;
    /* NULL for a small table whose entries move: then `images` visits all of them for index 0. */
    struct index_range (*range)(const struct engine_state *st);
    /* For RECORD_ROLE_INDEXED, an image has only the key. NULL for messages and key states. */
    void (*images)(const struct engine_state *st, uint64_t index, const struct image_visitor *v);
};

#define RECORD_TYPE_END 47 /* above all types; a row beyond it does not compile */

/* NULL for an unknown type. */
const struct record_kind *record_kind(unsigned type);
/* The indexes of the objects of a type; none for a change or an unknown type. */
struct index_range record_range(const struct engine_state *st, unsigned type);
/* Visits all images of a type; none unless its role is RECORD_ROLE_IMAGE. */
void record_visit_images(const struct engine_state *st, unsigned type,
                         const struct image_visitor *v);

/* Decodes a record and applies it. ERR_CORRUPT. */
enum err apply_record(struct engine_state *st, const struct log_record *r) MUST_CHECK;
