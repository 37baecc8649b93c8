/* Masks the values that a person wrote in a job's filter or patch (src/service/README.md#masks-of-copies). There is no message to
 * apply a path to, so a value is hidden if its path has a name with which an entry of the mask ends. Pure functions; any thread. */
#pragma once

#include "model/content/mask.h"

/* Both append the masked text and return true. If they return false, nothing needs hiding and `out` is to be ignored. */
bool mask_filter(const struct mask *m, struct span filter, struct buf *out);
bool mask_patch(const struct mask *m, struct span patch, struct buf *out);
