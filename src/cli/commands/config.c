/* nixie config. */
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static void put_value(struct out *o, const struct json *item) {
    bool is_given = json_is(json_get(item, "value"), JSON_STRING);
    out_cell_member(o, item, is_given ? "value" : "default");
}

static void put_from(struct out *o, const struct json *item) {
    if (json_is(json_get(item, "from"), JSON_STRING))
        out_cell_member(o, item, "from");
    else
        out_cell(o, span_str("default"));
}

static const struct column columns[] = {
    {.title = "NAME", .member = "name"},
    {.title = "VALUE", .cell = put_value, .width_max = 44},
    {.title = "FROM", .cell = put_from},
};

/* What was changed, and does not hold yet. */
static void tell_changes(const struct cli *cli, const struct json *reply) {
    const struct json *settings = json_get(reply, "settings");
    for (size_t i = 0; i < json_count(settings); i++) {
        const struct json *s = json_at(settings, i);
        struct span name = reply_text(s, "name");
        if (member_is_true(s, "awaits_restart"))
            cli_note(cli, "%.*s was changed and takes effect after a restart", (int)name.n,
                     (const char *)name.p);
    }
    struct span file = reply_text(reply, "file");
    if (member_is_true(reply, "file_has_changed"))
        cli_note(cli,
                 "%.*s was changed after the server read it: systemctl reload nixie, or SIGHUP",
                 (int)file.n, (const char *)file.p);
}

static int run_config(struct cli *cli, char **args) {
    (void)args;
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/config");
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(r->reply, "settings"));
    code = out_finish(&o, CLI_DONE);
    tell_changes(cli, r->reply);
    return code;
}

const struct command config_command = {
    .name = "config",
    .summary = "Show the running server's settings and their sources",
    .usage = "[options]",
    .help =
        "The source is a command-line option, an environment variable, a line of the configuration file,\n"
        "or the default. Changes that need a reload or restart are reported. To validate a configuration\n"
        "before starting the server, use nixie serve --check.\n",
    .examples = "  nixie config\n"
                "  nixie config -o ndjson | grep payload-max\n",
    .run = run_config,
};
