/* Detects an edit that would uncover masked values (src/engine/redrive/README.md#edits).
 * Edits never move values, but some masking depends on a value's surroundings, which they can change. The
 * result depends only on masked views, so it cannot confirm a guess. Pure functions; any thread. */
#pragma once

#include "model/content/edit.h"

/* What a message shows after masking. */
struct exposure {
    struct json *headers;
    bool has_schema_header;
    struct json *roots[CONTENT_LAYERS_MAX];
    enum wrapper wrappers[CONTENT_LAYERS_MAX];
    char schema_id[SCHEMA_ID_BYTES_MAX + 1];
};

/* `shown` is the message that the reader has open. Keeps no reference to either. */
void exposure_init(struct exposure *x, struct message_reader *r, const struct message_view *shown);
void exposure_release(struct exposure *x);
/* Forgets the placeholders of headers that the edit replaces, because their new values are no secret. */
void exposure_apply(struct exposure *x, const struct content_edit *edit, struct span shown_headers);
/* Why `after` could show what `before` hides, or NULL. `is_new_payload`: it has no part of the old one. */
const char *exposure_check(const struct exposure *before, const struct exposure *after,
                           bool is_new_payload);
