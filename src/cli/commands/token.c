/* nixie token: creates, lists and revokes named tokens. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static struct {
    struct option_list roles, queues;
    int64_t expires_s;
    const char *reason, *save;
} given = {.expires_s = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "role",
     .value = "ROLE,...",
     .list = &given.roles,
     .help = "monitor, read, produce, track, consume, report, operate or admin; repeatable"},
    {.name = "queues",
     .value = "PATTERN,...",
     .list = &given.queues,
     .help = "limit the token to these queues and topics; * is a wildcard; repeatable"},
    {.name = "expires",
     .value = "DURATION",
     .seconds = &given.expires_s,
     .min = 1,
     .max = LIMIT_TOKEN_SECONDS,
     .help = "lifetime, such as 90d (default: unlimited)"},
    {.name = "save",
     .value = "FILE",
     .text = &given.save,
     .help = "write the token to this new file, which only you can read, instead of printing it"},
    OPTION_REASON(&given.reason),
    OPTION_END,
};

/* Writes the comma-separated values of an option as one array. False if one is not UTF-8. */
static bool put_values(struct json_writer *w, const char *name, const struct option_list *list) {
    if (list->n == 0)
        return true;
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < list->n; i++) {
        const char *rest = list->items[i];
        if (!span_is_utf8(span_str(rest)))
            return false;
        do {
            rest += strspn(rest, " ");
            size_t n = strcspn(rest, ",");
            json_put_string(w, span_of(rest, n));
            rest += n;
        } while (*rest++ == ',');
    }
    json_end(w, ']');
    return true;
}

static int fail_to_save(const struct cli *cli) {
    cli_error(cli, "%s: %s", given.save, strerror(errno));
    return CLI_FAILED;
}

/* The file is created first, because the server shows a token only once. */
static int request_and_save(struct remote *r, const char *name) {
    const int fd = open(given.save, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return fail_to_save(r->cli);
    int code = remote_call(r, "POST", name);
    if (code < 0) {
        const struct span token = reply_text(r->reply, "token");
        const bool is_saved =
            dprintf(fd, "%.*s\n", (int)token.n, (const char *)token.p) > 0 && fsync(fd) == 0;
        code = is_saved ? CLI_DONE : fail_to_save(r->cli);
        cli_note(r->cli,
                 is_saved ? "created the token %s" : "revoke the token %s, and create it again",
                 name);
    }
    close(fd);
    if (code != CLI_DONE)
        (void)unlink(given.save);
    return code;
}

static int create_token(struct remote *r, const char *name) {
    if (given.roles.n == 0)
        return cli_usage_error(r->cli, "--role is required; for read-only access, use --role read");
    struct json_writer w;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "name", name);
    if (!put_values(&w, "roles", &given.roles) || !put_values(&w, "queues", &given.queues))
        return cli_usage_error(r->cli, "--role and --queues must be UTF-8");
    body_put_number(&w, "expires_seconds", given.expires_s);
    body_put_text(&w, "reason", given.reason);
    json_end(&w, '}');
    if (given.save != NULL)
        return request_and_save(r, name);
    int code = remote_call(r, "POST", name);
    if (code >= 0)
        return code;
    code = out_only(r->cli, r->reply);
    cli_note(r->cli, "store the token now: it cannot be shown again");
    return code;
}

static int revoke_token(struct remote *r, const char *name) {
    buf_add_byte(&r->path, '/');
    text_add_segment(name, &r->path);
    remote_query(r, "reason", given.reason);
    int code = remote_call(r, "DELETE", name);
    if (code >= 0)
        return code;
    cli_note(r->cli, "revoked %s", name);
    return CLI_DONE;
}

static void cell_strings(struct out *o, const struct json *array) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; json_is(array, JSON_ARRAY) && i < json_count(array); i++) {
        buf_add_str(&text, i > 0 ? "," : "");
        if (json_is(json_at(array, i), JSON_STRING))
            buf_add_span(&text, json_string(json_at(array, i)));
    }
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static void cell_roles(struct out *o, const struct json *token) {
    cell_strings(o, json_get(token, "roles"));
}

static void cell_queues(struct out *o, const struct json *token) {
    cell_strings(o, json_get(token, "queues"));
}

static int list_tokens(struct remote *r) {
    static const struct column columns[] = {
        {.title = "NAME", .member = "name"},
        {.title = "ROLES", .cell = cell_roles},
        {.title = "EXPIRES", .member = "expires_at"},
        {.title = "EXPIRED", .member = "expired"},
        {.title = "CREATED BY", .member = "created_by", .width_max = 30, .spare = 1},
        {.title = "QUEUES", .cell = cell_queues},
    };
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(r->reply, "tokens"));
    return out_finish(&o, CLI_DONE);
}

enum { SUB_CREATE, SUB_LIST, SUB_REVOKE };

static int run(struct cli *cli, char **args) {
    const char *name = args[1];
    bool is_create = cli->subcommand == SUB_CREATE, is_list = cli->subcommand == SUB_LIST;
    if (!is_create && (given.roles.n + given.queues.n > 0 || given.expires_s != OPTION_NOT_GIVEN))
        return cli_usage_error(cli, "--role, --queues and --expires apply only to create");
    if (!is_create && given.save != NULL)
        return cli_usage_error(cli, "--save applies only to create");
    remote_begin(cli->remote);
    buf_add_str(&cli->remote->path, "/tokens");
    if (is_list)
        return name == NULL ? list_tokens(cli->remote) : cli_usage_error(cli, "list takes no name");
    if (name == NULL || name[0] == '\0')
        return cli_usage_error(cli, "%s needs the name of a token", args[0]);
    int code = input_check_text(cli, "the name", name, LIMIT_TOKEN_NAME);
    if (code >= 0)
        return code;
    return is_create ? create_token(cli->remote, name) : revoke_token(cli->remote, name);
}

const struct command token_command = {
    .name = "token",
    .summary = "Create, list or revoke access tokens, such as read-only ones",
    .usage = "create|list|revoke [NAME] [options]",
    .help =
        "create prints the token once. revoke also ends its streams, polls, consumers and sessions.\n"
        "\n"
        "Roles can be combined:\n"
        "  monitor  counts, metrics, events and causes, but no payloads\n"
        "  read     monitor, plus messages and the audit log (read-only)\n"
        "  produce  enqueue and publish\n"
        "  consume  claim and settle\n"
        "  report   report errors, and nothing else\n"
        "  operate  read, plus redrive, edit, discard, purge, pause, snooze and park\n"
        "  admin    everything\n",
    .examples =
        "  nixie token create support --role read\n"
        "  nixie token create shop --role produce,consume --queues 'orders*' --expires 90d\n"
        "  nixie token list\n"
        "  nixie token revoke shop\n",
    .args_min = 1,
    .args_max = 2,
    .options = options,
    .subcommands = OPTION_CHOICES("create", "list", "revoke"),
    .run = run,
};
