/* The member `source` of a message. Any thread. */
#pragma once

#include "base/json.h"

/* Writes nothing for an empty provenance. `is_exact` adds the packed form, which an import reads. */
void origin_view(struct span provenance, bool is_exact, struct json_writer *w);
