/* A setting of `nixie serve`. One row of a table is its option --NAME, its variable NIXIE_NAME, its line in
 * a file and its place in the documents; each front end brings its own rows (service/front.h). What was
 * given is in service/settings.h. Loop thread. */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

enum setting_trait {
    SETTING_LIVE = 1,     /* changes when the settings are read again; else at the next start */
    SETTING_REPEATED = 2, /* can be given several times, and all of them hold */
    SETTING_SECRET = 4,   /* the value is shown to nobody */
    SETTING_PASSWORD = 8, /* it is USER:PASSWORD: the user is shown */
    SETTING_NOT_IN_FILE = 16,
    SETTING_OPTION_ONLY = 32, /* neither in a file nor in the environment */
    SETTING_GRANT =
        64, /* empty if a comment may have cut it short, which could admit other people */
    SETTING_RECEIVER = 128, /* FORMAT:TARGET; see option_value_join */
};

struct setting {
    const char *name, *value; /* value NULL: a switch */
    int id;                   /* of whoever brings it */
    unsigned traits;          /* of enum setting_trait */
    const char *otherwise;    /* what holds without it, for people; NULL: nothing to say */
    const char *help;         /* NULL: it is listed nowhere */
    /* Another setting that says the same in another way: the later of both holds, or both together when
     * they are repeated. NULL: none. */
    const char *same_as;
};

/* What is wrong, in words that follow the setting and its value: "must be a directory". */
struct trouble {
    char text[512];
    /* After all settings were read: what a whole sentence is about, for settings_add_place. Both may be NULL. */
    const char *setting;
    /* Points into the text that was given, and so tells repeated settings apart. */
    const void *value;
};

/* Returns false, always. */
bool trouble_say(struct trouble *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same, and sets `setting` or `value`. */
bool setting_error(struct trouble *t, const char *setting, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool setting_value_error(struct trouble *t, const void *value, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* For the option that getopt has just read. A shell splits `--chat slack: URL` into two arguments, so if the value ends with a colon, this
 * takes the next one too. The caller frees the result. */
char *option_value_join(int argc, char **argv);

/* -- values: all return false when `t` says what is wrong ------------------------------------- */

/* With units K, M, G or T may follow. */
bool value_number(const char *text, bool units, int64_t low, int64_t high, int64_t *ret,
                  struct trouble *t);
/* A size whose minimum, other than 0, the caller checks. A refusal's example is at least `example_low`. */
bool value_size_or_zero(const char *text, int64_t example_low, int64_t *ret, struct trouble *t);
/* From 0 to 100, without a percent sign. */
bool value_percent(const char *text, int64_t *ret, struct trouble *t);
bool value_seconds_between(const char *text, int64_t low, int64_t high, int64_t *ret_ms,
                           struct trouble *t);
/* From 1 s to so many. */
bool value_seconds(const char *text, int64_t high, int64_t *ret_ms, struct trouble *t);
/* "https://host:port", or with http, without its last slash; `has_path`: more may follow the port. */
bool value_url(const char *text, bool has_path, struct span *ret, struct trouble *t);
/* "host:port" or "[v6]:port". Frees what was there before; the caller frees what it gets. */
bool value_address(const char *text, char **ret_host, char **ret_port, struct trouble *t);
/* The same, or off: then both are NULL. */
bool value_address_or_off(const char *text, char **ret_host, char **ret_port, struct trouble *t);
/* text NULL: an option without a value, which is on. */
bool value_switch(const char *text, bool *ret, struct trouble *t);
