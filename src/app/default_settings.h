/* The settings `default.PATH` (model/policy/defaults.h). */
#pragma once

#include "model/policy/defaults.h"
#include "service/settings.h"

/* A row for each inherited setting of model/policy/fields.h. The first call builds the table, which lasts. Main thread. */
const struct setting *default_rows(void);

/* Reads them together, because some are only valid together. The error has its place. */
bool default_settings_read(const struct settings *s, struct policy_defaults *ret,
                           struct trouble *t);
/* True if one of the built-in objectives is not given. */
bool default_settings_omit_objective(const struct settings *s);
