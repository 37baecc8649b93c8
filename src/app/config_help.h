/* The text of `nixie serve --help`, from which scripts/man makes the reference. */
#pragma once

#include "service/settings.h"

void config_print_help(const struct settings *settings);
