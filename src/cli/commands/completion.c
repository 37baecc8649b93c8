/* nixie completion. */
#include "cli/commands/commands.h"
#include "cli/completion/candidates.h"
#include "cli/options.h"
#include "cli/out.h"

#include <stdio.h>
#include <string.h>

/* cli/completion/scripts.S */
extern const char completion_bash[], completion_zsh[], completion_fish[];

static int run_completion(struct cli *cli, char **args) {
    static const char some_word[] = "bash, zsh or fish";
    static char nothing[] = "";
    char *empty[] = {nothing, NULL};
    if (strcmp(args[0], "words") == 0) {
        candidates_print(cli, args[1] != NULL ? args + 1 : empty);
        return out_check(cli, CLI_DONE);
    }
    const char *script = strcmp(args[0], "bash") == 0   ? completion_bash
                         : strcmp(args[0], "zsh") == 0  ? completion_zsh
                         : strcmp(args[0], "fish") == 0 ? completion_fish
                                                        : NULL;
    if (script == NULL)
        return cli_usage_error(cli, "%s: must be %s", args[0], some_word);
    if (args[1] != NULL)
        return cli_usage_error(cli, "%s: one argument too many", args[1]);
    (void)fputs(script, stdout);
    return out_check(cli, CLI_DONE);
}

const struct command completion_command = {
    .name = "completion",
    .summary = "Print a shell completion script",
    .usage = "bash|zsh|fish [options]",
    .help =
        "The Debian package and make install already install these scripts. They call\n"
        "nixie completion words -- WORD... to complete the last WORD: commands, options, option values,\n"
        "filter fields and, if the server responds within 2 seconds, queue names.\n",
    .examples = "  source <(nixie completion bash)\n"
                "  nixie completion fish > ~/.config/fish/completions/nixie.fish\n",
    .args_min = 1,
    .args_max = -1,
    .run = run_completion,
};
