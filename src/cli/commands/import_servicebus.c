/* nixie import-servicebus: creates the entities of the emulator's Config.json through the admin API, as an SDK would. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/text.h"
#include "cli/transfer/carried.h"
#include "cli/transfer/servicebus_admin.h"
#include "cli/transfer/servicebus_config.h"

#include "base/mem.h"
#include "model/rabbitmq/exchange.h"
#include "wire/atom/rule.h"

#include <stdlib.h>

#define NO_RULE ((struct span){0})

enum status { UNSEEN, VISITING, CREATED, EXISTING, SKIPPED };

static const char *const nouns[] = {"queue", "topic", "subscription", "rule"};
static const char *const sections[] = {"queues", "topics", "subscriptions", "rules", NULL};

struct import {
    const struct cli *cli;
    struct admin_remote admin;
    struct servicebus_config config;
    enum status *statuses; /* by entity */
    int64_t counts[ATOM_RULE + 1][SKIPPED + 1];
    struct buf text;
    struct import_report report;
    int code; /* -1, or the exit code of a failure that ends the import */
    bool is_dry;
};

/* -- the report ------------------------------------------------------------------------------ */

/* im->text names the item. */
static enum status skip_text(struct import *im, struct span why) {
    struct span item = buf_span(&im->text);
    import_report_skip(&im->report, span_is_utf8(item) ? item : span_str("a member"), why);
    buf_clear(&im->text);
    return SKIPPED;
}

static void name_entity(struct import *im, const struct config_entity *e) {
    buf_printf(&im->text, "%s '%.*s'", nouns[e->kind], (int)e->path.n, (const char *)e->path.p);
}

static enum status skip(struct import *im, const struct config_entity *e, struct span why) {
    name_entity(im, e);
    return skip_text(im, why);
}

static bool discards_expired(const struct import *im, const struct config_entity *e) {
    const struct config_entity *topic = servicebus_config_find(&im->config, e->topic);
    return e->kind != ATOM_TOPIC && !e->settings.dead_letters_expired &&
           e->settings.forward_to.n == 0 &&
           (e->settings.ttl_ms > 0 || (topic != NULL && topic->settings.ttl_ms > 0));
}

static void put_warnings(struct import *im, struct json_writer *w) {
    uint64_t n = 0;
    for (size_t i = 0; i < im->config.count; i++) {
        const struct config_entity *e = &im->config.entities[i];
        if (im->statuses[i] == CREATED && discards_expired(im, e) && n++ == 0)
            name_entity(im, e);
    }
    if (n > 1)
        buf_printf(&im->text, " and %llu more", (unsigned long long)n - 1);
    buf_add_str(&im->text,
                " will discard messages after DefaultMessageTimeToLive (by default one hour); "
                "set DeadLetteringOnMessageExpiration to keep them");
    json_begin(w, '[');
    if (n > 0)
        json_put_string(w, buf_span(&im->text));
    json_end(w, ']');
}

static int report(struct import *im) {
    for (size_t i = 0; sections[i] != NULL; i++)
        import_report_section(&im->report, sections[i], im->counts[i][CREATED],
                              im->counts[i][EXISTING]);
    if (im->admin.is_unvalidated) {
        cli_error(
            im->cli,
            "warning: the server has not validated the entities that this credential may not create");
        json_name(&im->report.writer, "validated");
        json_put_bool(&im->report.writer, false);
    }
    struct buf warnings;
    struct json_writer w;
    buf_init(&warnings, TEXT_BYTES_MAX);
    json_writer_init(&w, &warnings);
    put_warnings(im, &w);
    int code = import_report_print(&im->report, im->cli, sections, buf_span(&warnings));
    buf_release(&warnings);
    return code;
}

/* -- requests -------------------------------------------------------------------------------- */

static bool run(struct import *im) {
    if (im->code < 0)
        im->code = admin_remote_run(&im->admin);
    return im->code < 0 && admin_remote_is_success(&im->admin);
}

/* If it exists, its entry is the reply. */
static bool exists(struct import *im, struct span path, struct span rule) {
    admin_remote_begin(&im->admin, path, rule);
    return run(im) && xml_child(im->admin.reply, "content") != NULL;
}

static struct span refusal(const struct import *im) {
    return xml_child_text(im->admin.reply, "Detail");
}

/* -- rules ----------------------------------------------------------------------------------- */

static void name_rule(struct import *im, const struct config_entity *e,
                      const struct routing_rule *rule) {
    buf_printf(&im->text, "rule '%.*s' of ", (int)rule->name.n, (const char *)rule->name.p);
    name_entity(im, e);
}

static bool reply_has_rule(struct import *im, const struct routing_rule *wanted) {
    const struct xml *description = atom_description_find(im->admin.reply, ATOM_RULE);
    struct routing_rule found;
    struct xml_error error = {0};
    if (description == NULL || !atom_rule_read(description, &im->admin.arena, &found, &error))
        return false;
    found.name = wanted->name;
    if (arguments_equal(found.properties, wanted->properties)) /* in any order */
        found.properties = wanted->properties;
    atom_rule_add(&im->text, "rule", &found);
    size_t n = im->text.n;
    atom_rule_add(&im->text, "rule", wanted);
    bool is_same = span_equal(span_of(im->text.p, n), span_of(im->text.p + n, im->text.n - n));
    buf_clear(&im->text);
    return is_same;
}

static enum status import_rule(struct import *im, const struct config_entity *e,
                               const struct routing_rule *rule, bool is_new) {
    if (!is_new && exists(im, e->path, rule->name)) {
        if (!reply_has_rule(im, rule)) {
            name_rule(im, e, rule);
            skip_text(im, span_str("exists with another filter or action, which is unchanged"));
        }
        return EXISTING;
    }
    if (is_new && rule == e->rules) /* the first came with the subscription */
        return CREATED;
    admin_remote_begin(&im->admin, e->path, rule->name);
    atom_rule_add(&im->admin.remote.body, atom_description_name(ATOM_RULE), rule);
    if (run(im))
        return CREATED;
    name_rule(im, e, rule);
    return skip_text(im, refusal(im));
}

/* -- entities -------------------------------------------------------------------------------- */

static enum status compare_with_reply(struct import *im, const struct config_entity *e) {
    const struct xml *description = atom_description_find(im->admin.reply, e->kind);
    struct servicebus_settings found;
    struct xml_error error = {0};
    if (description == NULL)
        return skip(
            im, e,
            span_str(e->kind == ATOM_QUEUE ? "a topic has this name" : "a queue has this name"));
    const char *setting = atom_description_read(description, e->kind, &found, &error)
                              ? atom_settings_compare(e->kind, &found, &e->settings)
                              : NULL;
    if (setting != NULL) {
        buf_printf(&im->text, "%s of ", setting);
        skip(im, e, span_str("exists with another value, which is unchanged"));
    }
    return EXISTING;
}

static enum status visit(struct import *im, const struct config_entity *e, unsigned depth);

/* Imports the topic or forwarding target first. Returns the reason if it is unavailable. */
static const char *require(struct import *im, struct span name, unsigned depth) {
    const struct config_entity *other = servicebus_config_find(&im->config, name);
    if (other == NULL)
        return name.n == 0 || exists(im, name, NO_RULE) ? NULL : "does not exist";
    if (depth == 100)
        return "is in too long a chain of forwarding";
    enum status status = visit(im, other, depth + 1);
    return status == VISITING  ? "forwards back to it"
           : status == SKIPPED ? "was not imported"
                               : NULL;
}

static enum status import_entity(struct import *im, const struct config_entity *e, unsigned depth) {
    if (exists(im, e->path, NO_RULE))
        return compare_with_reply(im, e);
    const struct span needed[] = {e->topic, e->settings.forward_to,
                                  e->settings.forward_dead_letters_to};
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        const char *problem = require(im, needed[i], depth);
        if (problem == NULL)
            continue;
        struct buf why;
        buf_init(&why, TEXT_BYTES_MAX);
        buf_printf(&why, "its %s '%.*s' %s", i == 0 ? "topic" : "forwarding target",
                   (int)needed[i].n, (const char *)needed[i].p, problem);
        skip(im, e, buf_span(&why));
        buf_release(&why);
        return SKIPPED;
    }
    admin_remote_begin(&im->admin, e->path, NO_RULE);
    atom_description_add(&im->admin.remote.body, e->kind, &e->settings, NULL, e->rules);
    return run(im) ? CREATED : skip(im, e, refusal(im));
}

static enum status visit(struct import *im, const struct config_entity *e, unsigned depth) {
    enum status *status = &im->statuses[e - im->config.entities];
    if (*status != UNSEEN)
        return *status;
    *status = VISITING;
    *status = import_entity(im, e, depth);
    im->counts[e->kind][*status]++;
    for (size_t i = 0; *status != SKIPPED && i < e->rule_count; i++)
        im->counts[ATOM_RULE][import_rule(im, e, &e->rules[i], *status == CREATED)]++;
    return *status;
}

static int import(struct import *im) {
    im->statuses = mem_alloc((im->config.count + 1) * sizeof *im->statuses);
    for (const struct config_unknown *u = im->config.unknown; u != NULL; u = u->next) {
        buf_add_str(&im->text, u->place);
        skip_text(im, span_str("is not a known member here"));
    }
    for (size_t i = 0; i < im->config.count && im->code < 0; i++)
        visit(im, &im->config.entities[i], 0);
    if (im->code < 0)
        return report(im);
    int64_t created = 0;
    for (size_t kind = 0; kind <= ATOM_RULE; kind++)
        created += im->counts[kind][CREATED];
    return created > 0 && !im->is_dry ? CLI_PARTLY : im->code;
}

/* -- the command ----------------------------------------------------------------------------- */

static int read_file(struct import *im, const char *path) {
    struct buf text;
    struct config_error error;
    buf_init(&text, TEXT_BYTES_MAX);
    int code = input_read_text(im->cli, path, CONFIG_BYTES_MAX, &text);
    if (code < 0 && !servicebus_config_read(&im->config, buf_span(&text), &error)) {
        buf_clear(&text);
        if (error.line > 0)
            buf_printf(&text, "%d:%d:", error.line, error.column);
        buf_add_byte(&text, ' ');
        text_escape(span_str(error.text), TEXT_ONE_LINE, &text);
        cli_error(im->cli, "%s:%.*s", strcmp(path, "-") == 0 ? "standard input" : path, (int)text.n,
                  (const char *)text.p);
        code = CLI_FAILED;
    }
    buf_release(&text);
    return code;
}

static bool is_dry;

static const struct option_spec options[] = {
    {.name = "dry-run", .flag = &is_dry, .help = "preview the import without changing anything"},
    OPTION_END,
};

static int run_import_servicebus(struct cli *cli, char **args) {
    struct import im = {.cli = cli, .is_dry = is_dry, .code = -1};
    admin_remote_init(&im.admin, cli);
    im.admin.is_dry_run = is_dry;
    import_report_init(&im.report, is_dry);
    buf_init(&im.text, TEXT_BYTES_MAX);
    int code = read_file(&im, args[0]);
    if (code < 0)
        code = import(&im);
    free(im.statuses);
    import_report_release(&im.report);
    buf_release(&im.text);
    servicebus_config_release(&im.config);
    admin_remote_release(&im.admin);
    return code;
}

const struct command import_servicebus_command = {
    .name = "import-servicebus",
    .summary = "Import entities from the Azure Service Bus emulator",
    .usage = "FILE|- [options]",
    .help =
        "Creates the queues, topics, subscriptions and rules in the emulator's Config.json, with the\n"
        "emulator's defaults. Existing entities are unchanged and differences are reported, so the import\n"
        "is safe to repeat. The exit status is 3 if any item is not imported.\n\n"
        "If the server requires a shared access key, set SERVICEBUS_CONNECTION_STRING or give a token.\n",
    .examples = "  nixie import-servicebus Config.json --dry-run\n"
                "  nixie import-servicebus Config.json\n",
    .args_min = 1,
    .args_max = 1,
    .options = options,
    .run = run_import_servicebus,
};
