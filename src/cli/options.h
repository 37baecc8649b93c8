/* Options: one table a command gives its parsing, its help, and whatever else lists them. GNU rules:
 * options may stand before or after arguments, "--" ends them. Names cannot be abbreviated. One thread. */
#pragma once

#include "base/limits.h"
#include "cli/context.h"

#include <stddef.h>

#define OPTION_LIST_MAX 256

/* For an option that may be repeated. */
struct option_list {
    const char *items[OPTION_LIST_MAX];
    size_t n;
};

/* Exactly one of the pointers flag, text, number, seconds and list is set: it says what kind of value it
 * is and where it goes. A process runs one command, so that is a static variable beside its table. */
struct option_spec {
    const char *name;
    char letter;       /* 0: none */
    const char *value; /* its name in the help, NULL for a flag */
    const char *help;
    bool *flag;
    const char **text;
    const char *is; /* of a text: what it becomes; the option itself has no value then */
    int64_t *number, *seconds;
    /* Of a number or seconds. A text must be UTF-8 of at most max bytes; 0: it may be any bytes. */
    int64_t min, max;
    const char *const *choices; /* of a text: what it may be, ended by NULL; NULL: anything */
    struct option_list *list;
};

static inline bool option_has_value(const struct option_spec *spec) {
    return spec->flag == NULL && spec->is == NULL;
}

#define OPTION_CHOICES(...) ((const char *const[]){__VA_ARGS__, NULL})

#define OPTION_NOT_GIVEN INT64_MIN /* what a number is initialised with to know it later */

/* Ends a table of options. */
#define OPTION_END                                                                                 \
    { .name = NULL }

/* Options that several commands have; the argument is where the value goes. */

/* Of a list; the variable begins with 100. */
#define OPTION_LIMIT(to)                                                                           \
    {                                                                                              \
        .name = "limit", .letter = 'n', .value = "N", .number = (to), .min = 1, .max = INT64_MAX,  \
        .help = "list at most N results (default 100)"                                             \
    }
/* Without it a command that changes something asks (cli/ask.h). */
#define OPTION_YES(to)                                                                             \
    { .name = "yes", .letter = 'y', .flag = (to), .help = "do not ask for confirmation" }
#define OPTION_REASON(to)                                                                          \
    {                                                                                              \
        .name = "reason", .value = "TEXT", .text = (to), .max = LIMIT_AUDIT_REASON,                \
        .help = "reason to record in the audit log"                                                \
    }
/* Beside arguments that cli/shared/subject.h reads. */
#define OPTION_QUEUE(to)                                                                           \
    {                                                                                              \
        .name = "queue", .value = "QUEUE", .text = (to),                                           \
        .help = "queue name, for names that look like a filter"                                    \
    }

/* Reads what stands before the command: stops at the first argument, whose index it returns in
 * *ret_args; reads no environment, prints no help. -1, or CLI_USAGE and said. */
struct options_asked {
    bool help, version;
};
int options_parse_common(struct cli *cli, int argc, char **argv, struct options_asked *ret,
                         int *ret_args);

/* Reads and checks what follows it (argv[0] is the command's name) as cli->command says, and the
 * environment. Returns -1 and in *ret_args the arguments when the command may run, else the exit code:
 * help was printed, or an error said. Permutes argv. */
int options_parse(struct cli *cli, int argc, char **argv, char ***ret_args);

/* A command's options and the common ones behind them, ended by OPTION_END; the latter's values go into cli
 * and *is_help. Without a command only those. */
#define OPTION_SPECS_MAX 40
void options_all(struct cli *cli, const struct command *command, bool *is_help,
                 struct option_spec ret[static OPTION_SPECS_MAX]);

/* What --help prints. */
void options_print_help(const struct command *command);
/* What it ends with, everywhere. */
void options_print_common(void);
