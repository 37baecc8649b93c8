/* The recommended lines of nixie.conf. The Helm chart and the Compose file repeat some, and tests compare them. One thread. */
#pragma once

#include "app/init/setup.h"
#include "base/bytes.h"
#include "base/settings_file.h"

/* Appends a whole file. False, after printing the error, if a value cannot be written in it. */
bool lines_write(const struct setup *s, struct buf *out) MUST_CHECK;
/* Appends the lines that the file `existing` lacks. */
bool lines_write_missing(const struct setup *s, struct span existing, struct buf *out) MUST_CHECK;

/* Finds a setting in the text of a file. `ret` may be NULL. */
bool lines_find(struct span text, const char *name, struct settings_line *ret);
