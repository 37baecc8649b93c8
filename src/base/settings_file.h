/* The text of a settings file, of the server or the client: a line is `name = value`, [name] begins a
 * section, # and ; begin a comment at the start of a line or behind white space. A value in quotes, single
 * or double, is what stands between them. A name alone is a switch that is on. Names are written as the
 * options are, or as the variables of the environment: http-names and NIXIE_HTTP_NAMES are the same. After a dot,
 * underscores stay. Pure; any thread. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>

#define SETTINGS_FILE_BYTES_MAX (1024 * 1024)
#define SETTINGS_FILE_NAME 64 /* with its NUL */

struct settings_file {
    struct span rest, section;
    unsigned line;
    const char *trouble; /* what is wrong with the last line: "has no name before the =" */
};

struct settings_line {
    struct span section; /* as it is written; empty before the first */
    char name[SETTINGS_FILE_NAME];
    struct span value;
    bool has_value;    /* false: the name stands alone */
    bool is_ambiguous; /* the comment could be a part of the unquoted value, as in "Team #1" */
    unsigned line;
};

/* The text outlives what is read from it. */
void settings_file_init(struct settings_file *f, struct span text);
/* The next line that says something. False at the end, or when `trouble` is set. */
bool settings_file_next(struct settings_file *f, struct settings_line *ret_line) MUST_CHECK;
