/* The part of `nixie help policy` that lists the settings of a queue. */
#pragma once

void policy_settings_print_help(void);
