#include "cli/policy/queue_tables.h"

#include "cli/shared/sources.h"
#include "cli/text.h"

#define DOCTOR_CODE "D174"

static void warn(const struct cli *cli, const char *name, struct span text) {
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    text_escape(text, TEXT_ONE_LINE, &line);
    cli_note(cli, "warning: %s: %.*s", name, (int)line.n, (const char *)line.p);
    buf_release(&line);
}

void queue_table_check_policy(const struct cli *cli, const char *queue, const struct json *policy) {
    if (json_get(json_get(policy, "error_mapping"), "queues") == NULL)
        return;
    struct remote r;
    remote_init(&r, cli);
    remote_begin(&r);
    buf_add_str(&r.path, "/doctor");
    remote_query(&r, "queue", queue);
    remote_set_queue(&r, queue);
    remote_run(&r, "GET", 0);
    if (!remote_is_success(&r))
        warn(cli, queue, span_str("error_mapping.queues could not be checked; run nixie doctor"));
    const struct json *findings = json_get(r.reply, "findings");
    for (size_t i = 0; json_is(findings, JSON_ARRAY) && i < json_count(findings); i++)
        if (span_equal_str(reply_text(json_at(findings, i), "code"), DOCTOR_CODE))
            warn(cli, queue, reply_text(json_at(findings, i), "fact"));
    remote_release(&r);
}

void queue_table_check_source(const struct cli *cli, const char *name,
                              const struct json *definition) {
    if (reply_text(json_get(definition, "options"), "queues").n == 0)
        return;
    struct remote r;
    remote_init(&r, cli);
    remote_begin_source(&r, name);
    remote_query(&r, "dry_run", "true");
    json_dump(definition, &r.body);
    remote_run(&r, "PUT", SOURCE_PROBE_WAIT_S);
    if (!remote_is_success(&r))
        warn(cli, name,
             span_str("The option queues could not be checked: the connection test failed."));
    const struct json *notes = json_get(r.reply, "notes");
    for (size_t i = 0; json_is(notes, JSON_ARRAY) && i < json_count(notes); i++)
        if (span_equal_str(reply_text(json_at(notes, i), "option"), "queues"))
            warn(cli, name, reply_text(json_at(notes, i), "message"));
    remote_release(&r);
}
