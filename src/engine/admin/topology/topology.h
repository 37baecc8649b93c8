/* Deletes a queue together with the exchanges that depend on it. */
#pragma once

#include "engine/store/context.h"

/* A queue's image that is being deleted, who wants it so (or NULL), and the exchanges that delete
 * themselves with their last binding, as one frame. ERR_DISK_FULL: nothing is done. */
enum err emit_dropping(struct engine *e, const struct record_queue *r,
                       const struct audit_entry *entry) MUST_CHECK;
