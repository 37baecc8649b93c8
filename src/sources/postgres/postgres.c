#include "sources/postgres/postgres.h"

#include "sources/postgres/connection.h"
#include "sources/postgres/table.h"
#include "sources/transport.h"

static const struct source_option options[] = {
    {"password", "password of the URL's user", true},
    TRANSPORT_OPTIONS,
    {0},
};

static bool check(struct source_context *context) {
    return outbox_table_check_name(context) && postgres_check(context);
}

static bool probe(struct source_context *context, struct source_report *report) {
    struct outbox_table *t = outbox_table_open(
        context, (struct outbox_limits){context->value_bytes_max, SOURCE_ORIGIN_TEXT_MAX});
    if (t == NULL)
        return false;
    struct outbox_backlog backlog;
    const bool ok = outbox_table_measure(t, &backlog) && outbox_table_delete(t, NULL, 0) &&
                    outbox_table_report_created_at(t, report);
    if (ok) {
        source_report_topic(report, span_str(context->config->outbox), true, backlog.rows);
        if (backlog.has_other_reader)
            source_report_note(
                report, true,
                "Another Nixie server reads this table. Each row would reach only one of the two, or both. "
                "Remove or pause one of the sources.");
        outbox_table_report(t, report);
    }
    outbox_table_close(t);
    return ok;
}

/* For letters that an earlier source of the same name has left unsent. */
static void *refuse_writer(struct source_context *context) {
    (void)source_fail(context, "an outbox cannot send letters to a broker");
    return NULL;
}

const struct connector postgres_connector = {
    .name = "postgres",
    .schemes = {"postgres", "postgresql"},
    .options = options,
    .is_outbox = true,
    .removes_records = true,
    .return_refusal = "an outbox only reads and deletes rows; redrive its letters instead",
    .check = check,
    .probe = probe,
    .writer_open = refuse_writer,
};
