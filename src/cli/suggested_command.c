#include "cli/suggested_command.h"

#include "cli/text.h"

void command_add_argument(struct buf *out, const char *flag, struct span value) {
    buf_printf(out, " %s", flag);
    text_add_shell_word(value, out);
}

void command_add_server_options(struct buf *out, const struct cli *cli) {
    if (cli->given_server != NULL)
        command_add_argument(out, "--server ", span_str(cli->given_server));
    if (cli->given_token_file != NULL)
        command_add_argument(out, "--token-file ", span_str(cli->given_token_file));
    if (cli->given_cacert != NULL)
        command_add_argument(out, "--cacert ", span_str(cli->given_cacert));
}

/* A note escapes control characters, and the pasted name would then be another one. */
static void add_queue(struct buf *out, struct span queue) {
    struct buf shown = {.max = SIZE_MAX};
    text_escape(queue, TEXT_ONE_LINE, &shown);
    if (span_equal(buf_span(&shown), queue)) {
        command_add_argument(out, "", queue);
    } else {
        buf_add_str(out, " $'");
        for (size_t i = 0; i < queue.n; i++)
            buf_printf(out, "\\x%02x", queue.p[i]);
        buf_add_byte(out, '\'');
    }
    buf_release(&shown);
}

void command_add_queue(struct buf *out, const struct cli *cli, struct span queue,
                       struct span arguments, const char *options) {
    const bool looks_like_option = span_starts_with(queue, "-");
    if (!looks_like_option) {
        add_queue(out, queue);
        buf_add_span(out, arguments);
    }
    buf_add_str(out, options);
    command_add_server_options(out, cli);
    if (looks_like_option) {
        buf_add_str(out, " --");
        add_queue(out, queue);
        buf_add_span(out, arguments);
    }
}

/* The settings of a --set stay out of it: they may contain secrets, or a null that --put refuses. */
void command_suggest_creating(const struct cli *cli, const char *queue) {
    struct buf line = {.max = SIZE_MAX};
    command_add_queue(&line, cli, span_str(queue), span_str(""), " --put -");
    cli_note(cli, "to create the queue first, run: echo '{}' | nixie queues%.*s", (int)line.n,
             (const char *)line.p);
    buf_release(&line);
}
