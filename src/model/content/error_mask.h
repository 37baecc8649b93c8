/* The mask entry `error` (docs/operations/security.md#errors-and-results). Pure functions; any thread. */
#pragma once

#include "model/content/mask.h"
#include "model/message.h"

/* Appends a new trace with only the classes and innermost frames of `trace`. Returns false if the text is no trace. */
bool error_mask_write_trace(struct span trace, struct span error_class, struct buf *out);

/* True for a name such as "x-exception-message". `name` ends with a NUL. */
bool error_mask_is_error_name(struct span name);
/* The same, and also for the names of causes and tracebacks. */
bool error_mask_names_error(struct span name);
/* True if member i of the headers may hold the text of an error. */
bool error_mask_hides_header(const struct mask *mask, const struct json *headers, size_t i);
/* True if the unmasked payload may hold one. */
bool error_mask_hides_payload(const struct mask *mask, const struct message_view *m);
