#include "cli/jobs/send_check.h"

#include "base/json_member.h"
#include "cli/jobs/job.h"
#include "cli/jobs/progress.h"
#include "cli/text.h"

#include <stdio.h>

static void add_topic(struct span name, const struct json *topic, struct buf *out) {
    struct span consumer = reply_text(topic, "consumer");
    buf_add_str(out, "  topic    ");
    text_escape(name, TEXT_ONE_LINE, out);
    if (consumer.n > 0 && !span_equal(consumer, name)) {
        buf_add_str(out, ", for ");
        text_escape(consumer, TEXT_ONE_LINE, out);
    }
    if (topic) {
        buf_add_str(out, ": ");
        text_add_counted(job_number(topic, "letters"), "letter", "letters", out);
    }
    buf_add_byte(out, '\n');
}

void send_check_add_topics(const struct json *check, struct buf *out) {
    const struct json *topics = json_get(check, "topics");
    size_t count = json_is(topics, JSON_ARRAY) ? json_count(topics) : 0;
    for (size_t i = 0; i < count; i++)
        add_topic(reply_text(json_at(topics, i), "name"), json_at(topics, i), out);
    if (count == 0 && reply_text(check, "topic").n > 0)
        add_topic(reply_text(check, "topic"), NULL, out);
}

void send_check_show(const struct cli *cli, const struct json *check) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    send_check_add_topics(check, &text);
    if (text.n > 0 && !cli->quiet)
        (void)fwrite(text.p, 1, text.n, stderr);
    buf_release(&text);
    warnings_say(&(struct warnings){.n = 0}, cli, check);
}

const struct json *send_check_find(const struct json *check, const char *flag) {
    const struct json *warnings = member_array(check, "warnings");
    for (size_t i = 0; i < json_count(warnings); i++)
        if (member_is_true(json_at(warnings, i), flag))
            return json_at(warnings, i);
    return NULL;
}

bool send_check_predicts_refusal(const struct json *check, bool is_forced) {
    return send_check_find(check, "missing") != NULL ||
           (!is_forced && send_check_find(check, "compacted") != NULL);
}

int send_check_report_refusal(const struct cli *cli, const char *queue) {
    cli_error(cli, "%s: a destination will refuse its letters, so they stay dead", queue);
    return CLI_PARTLY;
}
