#include "cli/options.h"

#include "base/guess.h"
#include "base/help_text.h"
#include "base/limits.h"
#include "base/long_option.h"
#include "base/value_example.h"
#include "cli/input.h"
#include "cli/settings.h"
#include "cli/text.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum {
    COMMON_SPECS = 11,
    FIRST_LONG_ONLY = 256,
    TIMEOUT_MAX_S = 86400,
    OPTION_BYTES_MAX = 64,
};

/* The common options; `is_help` is set by --help. */
static void common_specs(struct cli *cli, bool *is_help,
                         struct option_spec specs[static COMMON_SPECS]) {
    static const char *const formats[] = {"table", "json", "ndjson", NULL};
    const struct option_spec all[COMMON_SPECS] = {
        {.name = "server",
         .value = "URL",
         .text = &cli->server,
         .help = "URL, HOST:PORT, a comma-separated list of cluster nodes, or a section of the "
                 "settings file (NIXIE_SERVER; "
                 "default http://127.0.0.1:8072)"},
        {.name = "token-file",
         .value = "FILE",
         .text = &cli->token_file,
         .help = "read the token from FILE (NIXIE_TOKEN_FILE)"},
        {.name = "token",
         .value = "TOKEN",
         .text = &cli->token,
         .help = "access token (NIXIE_TOKEN); command lines are visible to other users"},
        {.name = "cacert",
         .value = "FILE",
         .text = &cli->cacert,
         .help = "CA certificates to trust for HTTPS (NIXIE_CACERT)"},
        {.name = "actor",
         .value = "NAME",
         .text = &cli->actor,
         .help = "name to record in the audit log (NIXIE_ACTOR; default: your user name)"},
        {.name = "output",
         .letter = 'o',
         .value = "FORMAT",
         .text = &cli->format_name,
         .choices = formats,
         .help = "table, json or ndjson (NIXIE_OUTPUT; default: table on a terminal, else ndjson)"},
        {.name = "json", .text = &cli->format_name, .is = "json", .help = "same as -o json"},
        {.name = "timeout",
         .value = "S",
         .seconds = &cli->timeout_s,
         .min = 1,
         .max = TIMEOUT_MAX_S,
         .help = "request timeout in seconds (default 30)"},
        {.name = "quiet",
         .letter = 'q',
         .flag = &cli->quiet,
         .help = "suppress notes and progress, but not errors"},
        {.name = "help", .letter = 'h', .flag = is_help, .help = "print this help"},
        {.name = NULL},
    };
    memcpy(specs, all, sizeof all);
}

void options_all(struct cli *cli, const struct command *command, bool *is_help,
                 struct option_spec ret[static OPTION_SPECS_MAX]) {
    size_t n = 0;
    for (; command != NULL && command->options != NULL && command->options[n].name != NULL; n++) {
        assert(n < OPTION_SPECS_MAX - COMMON_SPECS);
        ret[n] = command->options[n];
    }
    common_specs(cli, is_help, ret + n);
}

/* -- help ------------------------------------------------------------------------------------ */

static void print_specs(const struct option_spec *specs) {
    for (; specs->name != NULL; specs++) {
        char left[64];
        (void)snprintf(left, sizeof left, "%c%c%s--%s%s%s", specs->letter != 0 ? '-' : ' ',
                       specs->letter != 0 ? specs->letter : ' ', specs->letter != 0 ? ", " : "  ",
                       specs->name, specs->value != NULL ? " " : "",
                       specs->value != NULL ? specs->value : "");
        help_printf("  %-27s  %s\n", left, specs->help);
    }
}

void options_print_common(void) {
    struct cli cli = {.quiet = false};
    bool is_help;
    struct option_spec specs[COMMON_SPECS];
    common_specs(&cli, &is_help, specs);
    (void)puts("\nCommon options:");
    print_specs(specs);
    help_printf(
        "\nDurations may be written as 90, 90s, 5m, 1h30m, 2d or 1w.\n\n"
        "Exit status: 0 done; 1 failed; 2 usage error; 3 partly done; 4 not found, or nothing to claim;\n"
        "5 conflict (state, lease, queue not empty); 6 denied; 7 server unreachable; 10, 11 doctor findings;\n"
        "130 interrupted.\n");
}

void options_print_help(const struct command *c) {
    help_printf("Usage: nixie %s %s\n\n%s.\n", c->name, c->usage, c->summary);
    if (c->help != NULL)
        help_printf("\n%s", c->help);
    if (c->print_details != NULL)
        c->print_details();
    if (c->options != NULL && c->options[0].name != NULL) {
        (void)puts("\nOptions:");
        print_specs(c->options);
    }
    options_print_common();
    (void)printf("\nExamples:\n%s", c->examples);
}

/* -- parsing --------------------------------------------------------------------------------- */

static int refuse_number(const struct cli *cli, const struct option_spec *spec, const char *value) {
    const struct span typed = span_str(value);
    const double min = (double)spec->min, max = (double)spec->max;
    char example[64] = "";
    if (spec->seconds != NULL)
        (void)snprintf(example, sizeof example, ", such as %s",
                       value_example(VALUE_SECONDS, typed, min, max).text);
    else if (strcmp(spec->value, "BYTES") == 0)
        (void)snprintf(example, sizeof example, ", such as %.0f",
                       value_example(VALUE_BYTES, typed, min, max).number);
    return cli_usage_error(cli, "--%s %s: must be a whole number%s from %lld to %lld%s", spec->name,
                           value, spec->seconds != NULL ? " of seconds" : "", (long long)spec->min,
                           (long long)spec->max, example);
}

static int store(struct cli *cli, const struct option_spec *spec, const char *value) {
    if (spec->flag != NULL) {
        *spec->flag = true;
    } else if (spec->text != NULL) {
        *spec->text = spec->is != NULL ? spec->is : value;
    } else if (spec->list != NULL) {
        if (spec->list->n == OPTION_LIST_MAX)
            return cli_usage_error(cli, "--%s: given more than %d times", spec->name,
                                   OPTION_LIST_MAX);
        spec->list->items[spec->list->n++] = value;
    } else {
        int64_t *to = spec->number != NULL ? spec->number : spec->seconds;
        enum err e = spec->number != NULL ? text_number(span_str(value), spec->min, spec->max, to)
                                          : text_seconds(value, spec->min, spec->max, to);
        if (e != OK)
            return refuse_number(cli, spec, value);
    }
    return -1;
}

/* The specs of both tables as getopt wants them. getopt's value for specs[i] is its letter or
 * FIRST_LONG_ONLY + i. */
struct getopt_tables {
    struct option longs[OPTION_SPECS_MAX + 1];
    char shorts[3 + 2 * OPTION_SPECS_MAX];
};

static void build_tables(const struct option_spec *specs, size_t n, bool stop_at_argument,
                         struct getopt_tables *t) {
    size_t s = 0;
    if (stop_at_argument)
        t->shorts[s++] = '+';
    t->shorts[s++] = ':';
    for (size_t i = 0; i < n; i++) {
        bool has_value = option_has_value(&specs[i]);
        t->longs[i] = (struct option){
            .name = specs[i].name,
            .has_arg = has_value ? required_argument : no_argument,
            .val = specs[i].letter != 0 ? specs[i].letter : FIRST_LONG_ONLY + (int)i,
        };
        if (specs[i].letter != 0) {
            t->shorts[s++] = specs[i].letter;
            if (has_value)
                t->shorts[s++] = ':';
        }
    }
    t->longs[n] = (struct option){.name = NULL};
    t->shorts[s] = '\0';
}

static const struct option_spec *spec_of(const struct option_spec *specs, size_t n, int value) {
    for (size_t i = 0; i < n; i++) {
        if (value == (specs[i].letter != 0 ? specs[i].letter : FIRST_LONG_ONLY + (int)i))
            return &specs[i];
    }
    assert(false);
    return NULL;
}

static int bad_long_option(const struct cli *cli, const struct option_spec *specs, size_t n,
                           const char *arg, const char *hint) {
    char typed[OPTION_BYTES_MAX];
    (void)snprintf(typed, sizeof typed, "%.*s", (int)strcspn(arg + 2, "="), arg + 2);
    struct guess guess;
    guess_begin(&guess, typed);
    for (size_t i = 0; i < n; i++)
        guess_add(&guess, specs[i].name);
    const char *best = guess_best(&guess);
    if (best != NULL)
        return cli_usage_error(cli, "--%s: no such option; did you mean --%s?", typed, best);
    return cli_usage_error(cli, "%s: no such option%s", arg, hint);
}

static int bad_option(const struct cli *cli, const struct option_spec *specs, size_t n, int c,
                      char **argv) {
    const char *hint = "";
    if (cli->command != NULL && strcmp(cli->command->name, "work") == 0)
        hint = " (put -- before the COMMAND to run)";
    else if (cli->command != NULL && cli->command->runs_program)
        hint =
            " (put -- before the COMMAND to run, and a filter that begins with - in parentheses)";
    else if (cli->command != NULL && strstr(cli->command->usage, "FILTER") != NULL)
        hint = " (put -- before a filter that begins with -)";
    else if (cli->command != NULL && strstr(cli->command->usage, "QUEUE") != NULL)
        hint = " (put -- before a name that begins with -)";
    if (c == ':')
        return cli_usage_error(cli, "%s: needs a value", argv[optind - 1]);
    if (optopt > 0 && optopt < FIRST_LONG_ONLY && strncmp(argv[optind - 1], "--", 2) != 0)
        return cli_usage_error(cli, "-%c: no such option%s", optopt, hint);
    if (optopt != 0)
        return cli_usage_error(cli, "%s: takes no value", argv[optind - 1]);
    return bad_long_option(cli, specs, n, argv[optind - 1], hint);
}

static int parse(struct cli *cli, const struct option_spec *specs, size_t n, bool stop_at_argument,
                 int argc, char **argv) {
    struct getopt_tables tables;
    build_tables(specs, n, stop_at_argument, &tables);
    opterr = 0;
    optind = 0; /* glibc: start anew */
    for (;;) {
        int c = long_option_next(argc, argv, tables.shorts, tables.longs);
        if (c == -1)
            return -1;
        if (c == '?' || c == ':')
            return bad_option(cli, specs, n, c, argv);
        int code = store(cli, spec_of(specs, n, c), optarg);
        if (code >= 0)
            return code;
    }
}

/* -- all of it ------------------------------------------------------------------------------- */

/* The name that the usage has for argument n, from 0: "QUEUE ID..." begins with two that must be there. */
static struct span argument_name(const char *usage, int n) {
    static const char capitals[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    for (; *usage != '\0'; usage += strcspn(usage, " "), usage += strspn(usage, " ")) {
        size_t bytes = strspn(usage, capitals);
        if (bytes > 1 && n-- == 0)
            return span_of(usage, bytes);
    }
    return span_str("");
}

static int check_arguments(const struct cli *cli, char **args, int n) {
    const struct command *c = cli->command;
    if (n < c->args_min) {
        uint64_t id;
        const bool lacks_queue = n == 1 && span_starts_with(span_str(c->usage), "QUEUE ID") &&
                                 input_parse_id(span_str(args[0]), &id);
        struct span name = argument_name(c->usage, lacks_queue ? 0 : n);
        return cli_usage_error(cli, "too few arguments%s%.*s%s", name.n > 0 ? ": " : "",
                               (int)name.n, (const char *)name.p, name.n > 0 ? " is missing" : "");
    }
    if (c->args_max < 0 || n <= c->args_max)
        return -1;
    return cli_usage_error(cli, "%s: one argument too many", args[c->args_max]);
}

/* "must be red, green or blue" */
static int check_choice(const struct cli *cli, const struct option_spec *spec) {
    size_t n = 0;
    for (; spec->choices[n] != NULL; n++) {
        if (strcmp(*spec->text, spec->choices[n]) == 0)
            return -1;
    }
    struct buf all;
    buf_init(&all, TEXT_BYTES_MAX);
    for (size_t i = 0; i < n; i++)
        buf_printf(&all, "%s%s", i == 0 ? "" : i + 1 < n ? ", " : " or ", spec->choices[i]);
    int code = cli_usage_error(cli, "--%s %s: must be %.*s", spec->name, *spec->text, (int)all.n,
                               (const char *)all.p);
    buf_release(&all);
    return code;
}

static int check_texts(const struct cli *cli, const struct option_spec *specs) {
    int code = -1;
    for (; specs->name != NULL && code < 0; specs++) {
        char name[40];
        if (specs->text == NULL || *specs->text == NULL)
            continue;
        (void)snprintf(name, sizeof name, "--%s", specs->name);
        if (specs->choices != NULL)
            code = check_choice(cli, specs);
        else if (specs->max > 0)
            code = input_check_text(cli, name, *specs->text, (size_t)specs->max);
    }
    return code;
}

/* Moves the arguments after "--" to cli->program, and returns the number of those before it. */
static int split_program(struct cli *cli, int argc, char **argv) {
    int n = 0;
    while (n < argc && strcmp(argv[n], "--") != 0)
        n++;
    cli->program = argv + n + (n < argc);
    argv[n] = NULL;
    return n;
}

int options_parse(struct cli *cli, int argc, char **argv, char ***ret_args) {
    const struct command *command = cli->command;
    if (command->runs_program)
        argc = split_program(cli, argc, argv);
    struct option_spec specs[OPTION_SPECS_MAX];
    bool is_help = false;
    size_t n = 0;
    options_all(cli, command, &is_help, specs);
    while (specs[n].name != NULL)
        n++;
    int code = parse(cli, specs, n, false, argc, argv);
    if (is_help) {
        options_print_help(command);
        return CLI_DONE;
    }
    char **args = argv + optind;
    int count = argc - optind;
    if (code < 0)
        code = check_arguments(cli, args, count);
    if (code < 0)
        code = client_settle(cli);
    if (code < 0 && command->takes_queue && count > 0)
        code = input_check_queue(cli, args[0]);
    if (code < 0)
        code = check_texts(cli, specs);
    *ret_args = args;
    return code;
}

int options_parse_common(struct cli *cli, int argc, char **argv, struct options_asked *ret,
                         int *ret_args) {
    struct options_asked asked = {.help = false};
    struct option_spec specs[COMMON_SPECS];
    common_specs(cli, &asked.help, specs);
    specs[COMMON_SPECS - 1] =
        (struct option_spec){.name = "version", .letter = 'V', .flag = &asked.version};
    int code = parse(cli, specs, COMMON_SPECS, true, argc, argv);
    if (code < 0) {
        *ret = asked;
        *ret_args = optind;
    }
    return code;
}
