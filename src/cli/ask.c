#include "cli/ask.h"

#include "cli/input.h"
#include "cli/text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum { ANSWER_BYTES_MAX = 1024 };

/* -1 and the answer in ret, or CLI_USAGE and said. */
static int ask(const struct cli *cli, const char *question, const char *hint,
               char ret[static ANSWER_BYTES_MAX + 1]) {
    if (!isatty(STDIN_FILENO))
        return cli_usage_error(cli, "cannot prompt without a terminal; this needs --yes");
    (void)fflush(stdout);
    (void)fprintf(stderr, "%s%s", question, hint);

    struct input_lines in;
    struct span line = {NULL, 0};
    input_lines_init(&in, STDIN_FILENO, ANSWER_BYTES_MAX);
    if (input_lines_next(&in, cli, &line) <= 0)
        line = span_str("");
    (void)snprintf(ret, ANSWER_BYTES_MAX + 1, "%.*s", (int)line.n, (const char *)line.p);
    input_lines_release(&in);
    return -1;
}

static int not_confirmed(const struct cli *cli) {
    cli_error(cli, "not confirmed; nothing was changed");
    return CLI_FAILED;
}

int ask_yes(const struct cli *cli, const char *question) {
    char answer[ANSWER_BYTES_MAX + 1];
    int code = ask(cli, question, " [y/N] ", answer);
    if (code < 0 && strcasecmp(answer, "y") != 0 && strcasecmp(answer, "yes") != 0)
        code = not_confirmed(cli);
    return code;
}

int ask_name(const struct cli *cli, const char *question, const char *name) {
    char answer[ANSWER_BYTES_MAX + 1];
    int code = ask(cli, question, "", answer);
    if (code >= 0)
        return code;
    struct buf shown; /* how a name that holds a newline can be typed */
    buf_init(&shown, TEXT_BYTES_MAX);
    text_escape(span_str(name), TEXT_ONE_LINE, &shown);
    bool is_it = strcmp(answer, name) == 0 || span_equal_str(buf_span(&shown), answer);
    buf_release(&shown);
    return is_it ? -1 : not_confirmed(cli);
}
