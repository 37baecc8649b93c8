/* nixie import-rabbitmq: RabbitMQ's exported definitions, sent as they are; what the server made of
 * them is printed. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/policy/removals.h"
#include "cli/remote.h"
#include "cli/transfer/carried.h"
#include "model/rabbitmq/definitions.h"

enum { FILE_BYTES_MAX = LIMIT_BODY_MOST };

static const char *const sections[] = {"vhosts", "policies", "exchanges",
                                       "queues", "bindings", NULL};

static const char *vhost, *reason;
static bool is_dry, is_sure;

static const struct option_spec options[] = {
    {.name = "dry-run", .flag = &is_dry, .help = "preview the import without changing anything"},
    {.name = "vhost",
     .value = "VHOST",
     .text = &vhost,
     .max = LIMIT_QUEUE_NAME,
     .help = "vhost for entries that have none, as in a single-vhost export (default /)"},
    OPTION_REASON(&reason),
    OPTION_YES(&is_sure),
    OPTION_END,
};

static int run_import_rabbitmq(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/definitions");
    remote_query(r, "vhost", vhost);
    remote_query(r, "dry_run", is_dry ? "yes" : NULL);
    remote_query(r, "reason", reason);
    int code = input_read_text(cli, args[0], FILE_BYTES_MAX, &r->body);
    if (code < 0) {
        definitions_mend(&r->body);
        if (!is_dry && removals_preview_definitions(r))
            code = removals_confirm(cli, is_sure);
    }
    if (code < 0)
        code = remote_call(r, "POST", args[0]);
    if (code < 0 && is_dry)
        (void)removals_report(cli, r->reply);
    if (code < 0)
        code = carried_print(cli, r->reply, sections);
    return code;
}

const struct command import_rabbitmq_command = {
    .name = "import-rabbitmq",
    .summary = "Import definitions exported from RabbitMQ",
    .usage = "FILE|- [options]",
    .help =
        "Imports vhosts, exchanges, queues, bindings and policies, and reports unsupported items. The import\n"
        "is safe to repeat: existing policies are updated, and other existing objects are unchanged.\n"
        "The exit status is 3 if any item is not imported.\n",
    .examples = "  rabbitmqctl export_definitions - | nixie import-rabbitmq - --dry-run\n"
                "  nixie import-rabbitmq definitions.json\n",
    .args_min = 1,
    .args_max = 1,
    .options = options,
    .run = run_import_rabbitmq,
};
