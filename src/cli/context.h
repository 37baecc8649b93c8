/* What every command is given: its entry in the table of commands and the settings that are common
 * to all. One thread. */
#pragma once

#include "cli/cli.h"

#include <stdbool.h>
#include <stdint.h>

struct cli;
struct remote;
struct servers;
struct option_spec;

/* A command: its help, its options and its code. cli/commands/commands.h lists them. */
struct command {
    const char *name;
    const char *summary;               /* one line */
    const char *usage;                 /* what follows the name */
    const char *help;                  /* further paragraphs, or NULL */
    void (*print_details)(void);       /* prints generated help after those; may be NULL */
    const char *examples;              /* lines, each with its newline */
    const struct option_spec *options; /* beside the common ones, ended by OPTION_END; NULL: none */
    /* The first argument must be one of these, and cli->subcommand is its index. Ends with NULL; NULL: none. */
    const char *const *subcommands;
    int args_min;
    int args_max;      /* -1: any number */
    bool takes_queue;  /* the first argument, if there is one, is a queue's name */
    bool runs_program; /* "--" ends its arguments too, and is followed by cli->program */
    /* Is called when all options are read and checked, and the arguments as far as the members above
     * say; these end with NULL. Returns the exit code. NULL for a command that main() runs itself. */
    int (*run)(struct cli *cli, char **args);
};

enum format { FORMAT_AUTO, FORMAT_TABLE, FORMAT_JSON, FORMAT_NDJSON };

struct cli {
    const struct command *command; /* NULL before it is known */
    int subcommand;                /* index in command->subcommands */
    char **program;                /* with command->runs_program; ends with NULL */
    const char *server;            /* the value of --server; once parsed, its first URL */
    struct servers *servers;       /* cli/servers.h */
    const char *token;             /* NULL: none */
    const char *token_file;
    const char *cacert; /* NULL: the system's */
    const char *actor;  /* who acts, for the audit; NULL: nobody knows */
    const char *format_name;
    enum format format; /* FORMAT_AUTO only before the options are read */
    int64_t timeout_s;
    struct remote *remote; /* the server, ready when a command runs (cli/remote.h) */
    /* --server, --token-file and --cacert as they were typed; NULL without them */
    const char *given_server, *given_token_file, *given_cacert;
    /* what those above point to when it was made here, not given */
    char *own_token, *own_token_file, *own_actor, *own_cacert;
    bool quiet; /* no notes or progress on stderr; errors still */
};

/* All three print "nixie: COMMAND: ..." and a newline on stderr. */
void cli_error(const struct cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Not when quiet. */
void cli_note(const struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds where the help is; returns CLI_USAGE. */
int cli_usage_error(const struct cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
