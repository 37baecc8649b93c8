/* What `nixie init` tells its user to do next, on standard output. Only commands are indented. One thread. */
#pragma once

#include "app/init/setup.h"
#include "base/bytes.h"

/* `program` is the name under which the user's shell finds nixie. */
void next_steps_print_new(const struct setup *s, const char *program);
/* For a nixie.conf with the text `existing`, which lacks the lines in `missing`. */
void next_steps_print_existing(const struct setup *s, const char *program, struct span existing,
                               struct span missing);
