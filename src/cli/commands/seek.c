/* nixie seek. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static const struct column columns[] = {
    {.title = "DISCARDED", .member = "discarded", .is_right = true},
    {.title = "RESTORED", .member = "restored"},
};

static struct {
    const char *reason;
    bool is_confirmed;
} given;

static int run_seek(struct cli *cli, char **args) {
    int code = given.is_confirmed
                   ? -1
                   : ask_yes(cli, "Permanently discard the queue's messages from before that "
                                  "time, and deliver the later ones again?");
    if (code >= 0)
        return code;
    struct remote *r = cli->remote;
    struct json_writer w;
    remote_begin_queue(r, args[0]);
    buf_add_str(&r->path, "/seek");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "time", args[1]);
    body_put_text(&w, "reason", given.reason);
    json_end(&w, '}');
    code = remote_call(r, "POST", args[0]);
    return code >= 0 ? code : out_one(cli, OUT_COLUMNS(columns), r->reply);
}

static const struct option_spec options[] = {
    OPTION_REASON(&given.reason),
    {.name = "yes",
     .letter = 'y',
     .flag = &given.is_confirmed,
     .help = "do not ask for confirmation"},
    OPTION_END,
};

const struct command seek_command = {
    .name = "seek",
    .summary = "Skip or repeat a queue's messages from a point in time",
    .usage = "QUEUE TIME [options]",
    .help =
        "TIME is 'now' or a UTC time as 'YYYY-MM-DD HH:MM:SS'. Earlier messages are discarded. Later ones are\n"
        "delivered again if they are still retained. Dead letters are not affected.\n",
    .examples = "  nixie seek billing '2026-06-01 12:00:00' --reason 'bad deployment'\n"
                "  nixie seek billing now --yes\n",
    .args_min = 2,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_seek,
};
