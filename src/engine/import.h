/* Why engine_import (engine/letters.h) did not import a message. Loop thread. */
#pragma once

#include "engine/letters.h"

/* For a message that engine_import has just found IMPORT_KNOWN: true if the server's copy is discarded, or belongs to another queue. */
bool engine_import_is_elsewhere(struct engine *e, struct span queue, const struct letter_new *l);
