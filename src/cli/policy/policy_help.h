/* The sections of `nixie help policy` that list the settings of a queue. */
#pragma once

extern const char *const policy_settings_help[];
