/* nixie policies, nixie policy: RabbitMQ's policies, which give settings to all queues and exchanges
 * of a vhost whose names match. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/policy/removals.h"
#include "cli/remote.h"
#include "cli/text.h"

#include "base/json.h"
#include "cli/policy/policy_help.h"

#include <string.h>

/* -- the list -------------------------------------------------------------------------------- */

static void add_definition(struct out *o, const struct json *policy) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    const struct json *definition = json_get(policy, "definition");
    if (definition != NULL)
        json_dump(definition, &text);
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static const struct column columns[] = {
    {.title = "PRIORITY", .member = "priority", .is_right = true, .spare = 2},
    {.title = "VHOST", .member = "vhost", .width_max = 30},
    {.title = "NAME", .member = "name", .width_max = 40},
    {.title = "PATTERN", .member = "pattern", .width_max = 40},
    {.title = "APPLIES TO", .member = "apply-to", .spare = 1},
    {.title = "DEFINITION", .cell = add_definition},
};

static int list(struct remote *r, const char *vhost) {
    remote_begin(r);
    buf_add_str(&r->path, "/policies");
    remote_query(r, "vhost", vhost);
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    if (out_items(&o, json_get(r->reply, "policies")) == 0)
        cli_note(r->cli, "there are no policies");
    return out_finish(&o, CLI_DONE);
}

#define OPTION_VHOST(to, what)                                                                     \
    { .name = "vhost", .value = "VHOST", .text = (to), .max = LIMIT_QUEUE_NAME, .help = (what) }

static const char *vhost;

static const struct option_spec policies_options[] = {
    OPTION_VHOST(&vhost, "only policies in VHOST"),
    OPTION_END,
};

static int run_policies(struct cli *cli, char **args) {
    (void)args;
    return list(cli->remote, vhost);
}

const struct command policies_command = {
    .name = "policies",
    .summary = "List RabbitMQ-style pattern policies",
    .usage = "[options]",
    .examples = "  nixie policies\n"
                "  nixie policies --vhost shop -o ndjson\n",
    .options = policies_options,
    .run = run_policies,
};

/* -- one ------------------------------------------------------------------------------------- */

struct change {
    const char *name, *pattern, *definition; /* pattern is NULL: delete it */
    const char *vhost, *applies, *reason;
    int64_t priority;
    bool is_sure;
};

static void begin(struct remote *r, const struct change *c) {
    remote_begin(r);
    buf_add_str(&r->path, "/policies/");
    text_add_segment(c->name, &r->path);
    remote_query(r, "vhost", c->vhost);
    remote_query(r, "reason", c->reason);
}

static void put_members(struct json_writer *w, const struct change *c) {
    body_put_text(w, "pattern", c->pattern);
    body_put_text(w, "apply-to", c->applies);
    body_put_number(w, "priority", c->priority);
    json_name(w, "definition");
    json_put_raw(w, span_str(c->definition));
}

/* A deletion can expose queues to a stricter policy. For them, it equals a policy that applies only to exchanges. */
static int confirm_removals(const struct cli *cli, const struct change *c) {
    static const struct change deleted = {
        .pattern = "^", .applies = "exchanges", .definition = "{\"alternate-exchange\":\"none\"}"};
    struct buf policy = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &policy);
    json_begin(&w, '{');
    body_put_text(&w, "name", c->name);
    body_put_text(&w, "vhost", c->vhost);
    put_members(&w, c->pattern != NULL ? c : &deleted);
    json_end(&w, '}');
    const bool removes = removals_preview_pattern(cli, buf_span(&policy));
    buf_release(&policy);
    return removes ? removals_confirm(cli, c->is_sure) : -1;
}

static int put(struct remote *r, const struct change *c) {
    struct json_writer w;
    begin(r, c);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    put_members(&w, c);
    json_end(&w, '}');
    int code = remote_call(r, "PUT", c->name);
    return code < 0 ? out_only(r->cli, r->reply) : code;
}

static int delete (struct remote *r, const struct change *c) {
    begin(r, c);
    int code = remote_call(r, "DELETE", c->name);
    return code < 0 ? CLI_DONE : code;
}

static int check_definition(const struct cli *cli, const char *text) {
    struct json_error error;
    struct json *v = json_parse(span_str(text), &error);
    bool is_object = json_is(v, JSON_OBJECT);
    json_free(v);
    if (v == NULL)
        return cli_usage_error(cli, "the definition%s: column %d: %s",
                               error.is_json ? "" : " is not valid JSON", error.column, error.text);
    if (!is_object)
        return cli_usage_error(cli, "the definition must be an object, such as "
                                    "'{\"dead-letter-exchange\": \"dead\"}'");
    return -1;
}

enum { SUB_PUT, SUB_DELETE };

/* The arguments are the verb, the name, and what the verb needs. */
static int read_arguments(const struct cli *cli, struct change *c, char **args) {
    int n = 1;
    bool is_put = cli->subcommand == SUB_PUT;
    while (args[n] != NULL)
        n++;
    if (n != (is_put ? 4 : 2))
        return cli_usage_error(cli, "%s needs %s", args[0],
                               is_put ? "NAME PATTERN DEFINITION" : "NAME");
    c->name = args[1];
    if (c->name[0] == '\0')
        return cli_usage_error(cli, "the policy's name is empty");
    int code = input_check_text(cli, "the name", c->name, LIMIT_QUEUE_NAME);
    if (code >= 0 || !is_put)
        return code;
    c->pattern = args[2];
    c->definition = args[3];
    code = input_check_text(cli, "the pattern", c->pattern, LIMIT_ARGUMENTS);
    if (code < 0)
        code = input_check_text(cli, "the definition", c->definition, LIMIT_ARGUMENTS);
    return code < 0 ? check_definition(cli, c->definition) : code;
}

static struct change given = {.priority = OPTION_NOT_GIVEN};

static const struct option_spec policy_options[] = {
    OPTION_VHOST(&given.vhost, "vhost of the policy (default /)"),
    {.name = "apply-to",
     .value = "WHAT",
     .text = &given.applies,
     .max = LIMIT_QUEUE_NAME,
     .help = "all, queues, exchanges, classic_queues or quorum_queues (default all)"},
    {.name = "priority",
     .value = "N",
     .number = &given.priority,
     .min = 0,
     .max = INT32_MAX,
     .help = "the matching policy with the highest priority applies (default 0)"},
    OPTION_YES(&given.is_sure),
    OPTION_REASON(&given.reason),
    OPTION_END,
};

static int run_policy(struct cli *cli, char **args) {
    int code = read_arguments(cli, &given, args);
    if (code < 0 && given.pattern == NULL &&
        (given.applies != NULL || given.priority != OPTION_NOT_GIVEN))
        code = cli_usage_error(cli, "--apply-to and --priority require put");
    if (code < 0)
        code = confirm_removals(cli, &given);
    if (code >= 0)
        return code;
    return given.pattern != NULL ? put(cli->remote, &given) : delete (cli->remote, &given);
}

const struct command policy_command = {
    .name = "policy",
    .summary = "Create, update or delete a pattern policy",
    .usage = "put NAME PATTERN DEFINITION | delete NAME [options]",
    .help =
        "The policy applies immediately to all queues and exchanges whose names match the regular\n"
        "expression PATTERN.\n",
    .print_details = policy_settings_print_help,
    .examples =
        "  nixie policy put dlx '^orders\\.' '{\"dead-letter-exchange\": \"dead\"}' --apply-to queues\n"
        "  nixie policy delete dlx\n",
    .args_min = 1,
    .args_max = 4,
    .options = policy_options,
    .subcommands = OPTION_CHOICES("put", "delete"),
    .run = run_policy,
};
