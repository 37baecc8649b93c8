/* The settings `default.PATH`, and the older `protect` and `objectives-default`, which translate to the same defaults
 * (model/policy/defaults.h). */
#pragma once

#include "model/policy/defaults.h"
#include "service/settings.h"

extern const struct setting default_rows[];
bool default_settings_set(struct policy_defaults *d, const struct setting *setting,
                          const char *text, struct trouble *t);
/* Completes `d` once all settings are set, because some are only valid together. The error has its place. */
bool default_settings_finish(struct policy_defaults *d, const struct settings *s,
                             struct trouble *t);
