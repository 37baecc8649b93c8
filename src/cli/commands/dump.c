/* nixie dump: the policies of the server as a file that nixie apply takes; or its topology as a file
 * that RabbitMQ takes, and nixie import-rabbitmq. */
#include "backup/export.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/policy/declared.h"
#include "cli/policy/topology.h"
#include "cli/remote.h"
#include "cli/shared/queue_walk.h"
#include "cli/shared/sources.h"
#include "cli/shared/yaml.h"
#include "cli/text.h"

#include <stdio.h>

struct dump {
    uint64_t queues;
    bool with_topology, has_topology;
    bool is_from_backup; /* which does not have the server's defaults */
};

static bool print(void *ctx, const struct json *queue) {
    struct dump *d = ctx;
    if (json_get(json_get(json_get(queue, "policy"), "archive"), "first_id") != NULL)
        return true; /* a snapshot is meaningless without its messages */
    if (d->with_topology &&
        (topology_is_temporary(json_get(queue, "amqp")) || reply_text(queue, "deleted_at").n > 0))
        return true;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (d->queues++ == 0)
        buf_add_str(&text, "queues:\n");
    buf_add_str(&text, "  ");
    yaml_add_text(reply_text(queue, "queue"), &text);
    buf_add_str(&text, ":\n");
    /* A file that listed the server's defaults would make them the queue's own. */
    const bool may_inherit = d->is_from_backup || json_get(queue, "server_defaults") != NULL;
    struct json *declared = may_inherit ? declared_policy_of(queue) : NULL;
    const struct json *policy = declared != NULL ? declared : json_get(queue, "policy");
    if (json_is(policy, JSON_OBJECT))
        yaml_add_object(policy, 4, &text);
    json_free(declared);
    const struct json *protocols = json_get(queue, "protocols");
    if (json_is(protocols, JSON_OBJECT)) {
        buf_add_str(&text, "    protocols:\n");
        yaml_add_object(protocols, 6, &text);
    }
    d->has_topology |= json_is(json_get(queue, "amqp"), JSON_OBJECT) ||
                       json_get(protocols, "pubsub") != NULL ||
                       json_get(protocols, "servicebus") != NULL;
    (void)fwrite(text.p, 1, text.n, stdout);
    buf_release(&text);
    return true;
}

static int dump_policies(struct remote *r, char **queues, bool with_topology) {
    struct dump d = {.with_topology = with_topology};
    int code = queue_walk_named(r, queues, print, &d);
    if (code < 0 && d.queues == 0)
        (void)puts("queues: {}");
    if (code < 0)
        code = sources_dump(r, queues);
    if (code < 0 && with_topology)
        return topology_dump(r);
    if (code < 0 && d.has_topology)
        cli_note(
            r->cli,
            "exchanges, bindings and pattern policies are not included: nixie dump --all adds them");
    return code;
}

static bool print_text(void *ctx, struct span text) {
    struct json *queue = json_parse(text, &(struct json_error){0});
    bool is_ok = print(ctx, queue);
    json_free(queue);
    return is_ok;
}

static int dump_backup(const struct cli *cli, const char *path, char **queues) {
    if (queues[0] == NULL || queues[1] != NULL)
        return cli_usage_error(cli, "--from needs exactly one queue");
    struct backup_export x = {.queue = span_str(queues[0]),
                              .is_definition = true,
                              .write = print_text,
                              .ctx = &(struct dump){.is_from_backup = true}};
    enum err err = backup_export(&x, path);
    if (err == ERR_NO_QUEUE) {
        cli_error(cli, "%s: the backup has no such queue", queues[0]);
        return CLI_NOT_FOUND;
    }
    if (err != OK) {
        cli_error(cli, "%s: %s", path, x.error);
        return CLI_FAILED;
    }
    cli_note(cli, "subscriptions to topics (bindings) are not included");
    return -1;
}

static void tell_own(const struct remote *r, const char *section, const char *what) {
    size_t n = json_count(json_get(r->reply, section));
    if (n > 0)
        cli_note(
            r->cli,
            "%zu %s are listed under %s: RabbitMQ cannot import them, but nixie import-rabbitmq can",
            n, what, section);
}

static int dump_rabbitmq(struct remote *r, const char *vhost) {
    remote_begin(r);
    buf_add_str(&r->path, "/definitions");
    remote_query(r, "vhost", vhost);
    int code = remote_call(r, "GET", vhost);
    if (code >= 0)
        return code;
    struct buf text, indented;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_init(&indented, TEXT_BYTES_MAX);
    json_dump(r->reply, &text);
    text_add_json(buf_span(&text), true, 0, &indented);
    buf_add_byte(&indented, '\n');
    (void)fwrite(indented.p, 1, indented.n, stdout);
    buf_release(&text);
    buf_release(&indented);
    tell_own(r, "nixie_bindings", "bindings");
    tell_own(r, "nixie_policies", "policies");
    return -1;
}

static bool is_all, is_rabbitmq;
static const char *only_vhost, *from;

static const struct option_spec options[] = {
    {.name = "all",
     .flag = &is_all,
     .help = "also export vhosts, topics, subscriptions with their rules, and pattern policies"},
    {.name = "rabbitmq",
     .flag = &is_rabbitmq,
     .help = "export exchanges, queues, bindings and pattern policies as RabbitMQ definitions"},
    {.name = "vhost",
     .value = "VHOST",
     .text = &only_vhost,
     .max = LIMIT_QUEUE_NAME,
     .help = "with --rabbitmq: export only VHOST"},
    {.name = "from",
     .value = "BACKUP",
     .text = &from,
     .help = "read one queue's policy from a backup, without a server"},
    OPTION_END,
};

static int run_dump(struct cli *cli, char **args) {
    if (is_rabbitmq && args[0] != NULL)
        return cli_usage_error(cli, "--rabbitmq writes all queues, or those of a vhost");
    if (is_all && (is_rabbitmq || args[0] != NULL))
        return cli_usage_error(cli, "--all cannot be combined with queues or --rabbitmq");
    if (only_vhost != NULL && !is_rabbitmq)
        return cli_usage_error(cli, "--vhost requires --rabbitmq");
    struct remote *r = cli->remote;
    int code = from != NULL  ? dump_backup(cli, from, args)
               : is_rabbitmq ? dump_rabbitmq(r, only_vhost)
                             : dump_policies(r, args, is_all);
    return out_check(cli, code < 0 ? CLI_DONE : code);
}

const struct command dump_command = {
    .name = "dump",
    .summary = "Export queue policies as a file for nixie apply",
    .usage = "[QUEUE... | --all | --rabbitmq] [options]",
    .help =
        "Policies are written as YAML regardless of --output. Secrets are masked as ***, which tells\n"
        "nixie apply to keep the existing secret. Sources are included for the admin role.\n",
    .examples = "  nixie dump > queues.yaml\n"
                "  nixie dump emails\n"
                "  nixie dump emails --from /backup/nixie > emails.yaml\n"
                "  nixie dump --all > server.yaml\n"
                "  nixie dump --rabbitmq > definitions.json\n",
    .args_max = -1,
    .options = options,
    .run = run_dump,
};
