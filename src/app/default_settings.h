/* The settings `default.PATH`, and the older `protect` and `objectives-default`, which translate to the same defaults
 * (model/policy/defaults.h). */
#pragma once

#include "model/policy/defaults.h"
#include "service/settings.h"

/* A row for each inherited setting of model/policy/fields.h. The first call builds the table, which lasts. Main thread. */
const struct setting *default_rows(void);
extern const struct setting legacy_default_rows[];

/* For a row of either table. */
bool default_settings_check(const struct setting *setting, const char *text, struct trouble *t);
/* Sets `d` once all settings are checked, because some are only valid together. The error has its place. */
bool default_settings_finish(struct policy_defaults *d, const struct settings *s,
                             struct trouble *t);
/* True if one of the built-in objectives is not given. */
bool default_settings_omit_objective(const struct settings *s);
