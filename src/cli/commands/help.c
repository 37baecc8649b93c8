/* nixie help and nixie version; and what stands in the overview for commands that main() runs itself. */
#include "base/commit.h"
#include "base/guess.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const struct command *const commands[] = {
#define COMMAND_ENTRY(name) &name##_command,
    COMMANDS(COMMAND_ENTRY)
#undef COMMAND_ENTRY
};
enum { COMMAND_COUNT = sizeof commands / sizeof commands[0] };

const struct command *command_find(const char *name) {
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        if (strcmp(commands[i]->name, name) == 0)
            return commands[i];
    }
    return NULL;
}

/* What others call it, or who thinks of something else first. */
static const struct {
    const char *name, *words;
} meant[] = {
    {"serve", " server start run daemon "},
    {"queues", " list queue status info create declare "},
    {"enqueue", " send put add produce post submit schedule "},
    {"claim", " consume receive pop get take pull reserve "},
    {"succeed", " ack done complete acknowledge "},
    {"fail", " nack reject "},
    {"release", " requeue unclaim nack-requeue "},
    {"extend", " renew touch heartbeat "},
    {"replay", " resend "},
    {"ls", " messages browse peek tail "},
    {"show", " cat view inspect describe "},
    {"dead", " dlq letters failed deadletters dead-letters "},
    {"groups", " causes errors "},
    {"group", " cause error "},
    {"attempts", " story trace "},
    {"discard", " delete remove rm drop "},
    {"undiscard", " undo restore undelete "},
    {"stats", " history chart graph trend "},
    {"top", " watch monitor "},
    {"doctor", " check health lint diagnose "},
    {"audit", " logs log-entries events who "},
    {"work", " worker process "},
    {"redrive", " retry retry-all requeue-all redeliver reprocess resubmit move "},
    {"find", " search grep query "},
    {"source", " attach connect "},
    {"purge", " clear empty flush "},
    {"pause", " stop suspend "},
    {"resume", " unpause continue "},
    {"snooze", " silence mute unsnooze "},
    {"park", " hold quarantine "},
};

int command_unknown(const struct cli *cli, const char *name) {
    struct guess guess;
    char word[32];
    (void)snprintf(word, sizeof word, " %.29s ", name);
    for (size_t i = 0; i < sizeof meant / sizeof meant[0]; i++) {
        if (strchr(name, ' ') == NULL && strstr(meant[i].words, word) != NULL)
            return cli_usage_error(cli, "%s: no such command; did you mean %s?", name,
                                   meant[i].name);
    }
    guess_begin(&guess, name);
    for (size_t i = 0; i < COMMAND_COUNT; i++)
        guess_add(&guess, commands[i]->name);
    const char *best = guess_best(&guess);
    if (best == NULL)
        return cli_usage_error(cli, "%s: no such command", name);
    return cli_usage_error(cli, "%s: no such command; did you mean %s?", name, best);
}

const struct command init_command = {
    .name = "init",
    .summary = "Set up a server with the recommended configuration",
    .usage = "DIR|--system [options]",
};

const struct command serve_command = {
    .name = "serve",
    .summary = "Run the server",
    .usage = "[options]",
};

const struct command log_command = {
    .name = "log",
    .summary = "Check, repair or salvage a data directory",
    .usage = "check DIR | repair DIR BACKUP | salvage DIR NEW",
};

const struct command restore_command = {
    .name = "restore",
    .summary = "Verify a backup and restore it to a data directory",
    .usage = "BACKUP [DIR] | --replace BACKUP DIR",
};

/* -- version --------------------------------------------------------------------------------- */

int version_print(const struct cli *cli) {
    if (cli->format == FORMAT_JSON || cli->format == FORMAT_NDJSON)
        (void)puts("{\"version\": \"" NIXIE_VERSION "\"}");
    else
        (void)puts("nixie " NIXIE_VERSION);
    return out_check(cli, CLI_DONE);
}

static int run_version(struct cli *cli, char **args) {
    (void)args;
    if (cli->format_name == NULL || cli->format == FORMAT_TABLE)
        (void)printf("nixie " NIXIE_VERSION " (commit %s)\n", build_commit);
    else
        (void)printf("{\"version\": \"" NIXIE_VERSION "\", \"commit\": \"%s\"}\n", build_commit);
    return out_check(cli, CLI_DONE);
}

const struct command version_command = {
    .name = "version",
    .summary = "Print the version and commit",
    .usage = "[options]",
    .examples = "  nixie version\n",
    .run = run_version,
};

/* -- help ------------------------------------------------------------------------------------ */

static const char introduction[] =
    "Usage: nixie COMMAND [arguments and options]\n\n"
    "A durable message queue with built-in retries, dead-letter analysis and redrive.";

void help_print_daily(FILE *out) {
    static const struct command *const daily[] = {
        &init_command,    &serve_command,  &enqueue_command, &work_command, &source_command,
        &queues_command,  &groups_command, &dead_command,    &show_command, &redrive_command,
        &discard_command, &jobs_command,   &doctor_command,
    };
    (void)fputc('\n', out);
    for (size_t i = 0; i < sizeof daily / sizeof daily[0]; i++)
        (void)fprintf(out, "  %-9s %s\n", daily[i]->name, daily[i]->summary);
    (void)fputs("\nMore: nixie help --all lists all commands and the common options, and\n"
                "nixie help COMMAND has examples.\n",
                out);
}

int help_print_overview(const struct cli *cli) {
    (void)puts(introduction);
    help_print_daily(stdout);
    return out_check(cli, CLI_DONE);
}

static int print_all(const struct cli *cli) {
    (void)puts(introduction);
#define PRINT_TASK(title) (void)printf("\n%s:\n", title);
#define PRINT_COMMAND(c) (void)printf("  %-15s %s\n", c##_command.name, c##_command.summary);
    COMMANDS_BY_TASK(PRINT_TASK, PRINT_COMMAND)
#undef PRINT_COMMAND
#undef PRINT_TASK
    (void)puts("\nRun nixie help COMMAND or nixie COMMAND --help for options and examples.");
    options_print_common();
    return out_check(cli, CLI_DONE);
}

int help_print(struct cli *cli, const char *name) {
    const struct command *c = command_find(name);
    if (c == NULL)
        return command_unknown(cli, name);
    if (c->run != NULL) {
        options_print_help(c);
        return CLI_DONE;
    }
    /* main() runs these before it gets here: ask it. */
    char command[16], option[] = "--help", self[] = "nixie";
    (void)snprintf(command, sizeof command, "%s", name);
    (void)execv("/proc/self/exe", (char *[]){self, command, option, NULL});
    (void)printf("Usage: nixie %s %s\n\n%s.\n", c->name, c->usage, c->summary);
    return CLI_DONE;
}

static bool lists_all;

static const struct option_spec help_options[] = {
    {.name = "all", .flag = &lists_all, .help = "list all commands"},
    OPTION_END,
};

static int run_help(struct cli *cli, char **args) {
    if (args[0] != NULL)
        return help_print(cli, args[0]);
    return lists_all ? print_all(cli) : help_print_overview(cli);
}

const struct command help_command = {
    .name = "help",
    .summary = "Show help for a command",
    .usage = "[COMMAND | --all]",
    .examples = "  nixie help work\n  nixie help --all\n",
    .args_max = 1,
    .options = help_options,
    .run = run_help,
};
