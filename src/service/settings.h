/* What `nixie serve` was told, and by whom: options, the environment and a file, each by the same names.
 * What an option says goes before the environment, and that before the file. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "service/setting.h"

#include <stddef.h>
#include <sys/stat.h>

#define SETTINGS_MAX 128
#define DEFAULT_SETTING_PREFIX "default." /* before the name of a queue setting */

/* In the order in which one goes before the other. */
enum setting_source { SOURCE_FILE, SOURCE_ENVIRONMENT, SOURCE_OPTION, SOURCES };

struct settings_row {
    const struct setting *setting;
    unsigned owner;  /* whoever added it */
    bool is_waiting; /* something else was given since the start: it holds after a restart */
};

struct given {
    const struct settings_row *row;
    char *text; /* NULL: an option without a value */
    enum setting_source source;
    unsigned line;     /* of the file */
    bool holds;        /* nothing else goes before it */
    bool is_ambiguous; /* as in struct settings_line */
};

struct settings {
    struct settings_row rows[SETTINGS_MAX];
    size_t row_count;
    struct given *given; /* in the order of their sources, and within one as it was said */
    size_t given_count;
    char *file; /* NULL: none */
    struct stat file_stat;
    bool asks_for_help;
};

/* The table ends with a row without a name. Before anything is read. */
void settings_add(struct settings *s, const struct setting *rows, unsigned owner);
void settings_release(struct settings *s);

/* Gathers what the arguments after argv[0], the environment and the file of the setting "config" say. False:
 * `t` holds a whole sentence, with the place. */
bool settings_read(struct settings *s, int argc, char **argv, struct trouble *t);
/* Says on standard error what in the environment looks like a setting and is none. A misspelt one would leave
 * the server as it is by default: without a token, say. */
void settings_tell_unknown(const struct settings *s);

/* True when there is a file, and it is another than when it was read. */
bool settings_file_has_changed(const struct settings *s);

/* Hands all of it over, from what goes last to what goes first. False: `t` holds a whole sentence. */
struct settings_taker {
    void *ctx;
    bool (*set)(void *ctx, const struct settings_row *row, const char *text, struct trouble *t);
    void (*source_is_read)(void *ctx);
};
bool settings_apply(const struct settings *s, const struct settings_taker *taker,
                    struct trouble *t);

/* Puts what `running` says of settings that change at a start only in the place of what `s` says, and
 * remembers which that were (`is_waiting`). Both have the same rows. */
void settings_keep(struct settings *s, const struct settings *running);

/* Puts the setting and its place before the error in `t`. Returns false. */
bool settings_place_error(const struct settings *s, const struct given *g, struct trouble *t);
/* Adds the line or the variable to an error from setting_error or setting_value_error. Leaves any other as it is. */
void settings_add_place(const struct settings *s, struct trouble *t);

/* Returns NULL if there is no setting of that name. The characters -, _ and . count as the same. */
const struct settings_row *settings_find(const struct settings *s, const char *name);
/* What holds of a row: NULL before the first; returns NULL behind the last. */
const struct given *settings_next(const struct settings *s, const struct settings_row *row,
                                  const struct given *after);
/* Appends the value as it may be shown. */
void given_show(const struct given *g, struct buf *out);
/* Appends where it comes from: "--http", "NIXIE_HTTP" or "/etc/nixie/nixie.conf:3". */
void given_show_place(const struct settings *s, const struct given *g, struct buf *out);
