#include "cli/shared/queue_details.h"

#include "base/json_member.h"
#include "cli/cli.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/when.h"

static void print_member(const char *label, const struct json *incident, const char *name) {
    const struct span text = reply_text(incident, name);
    if (text.n > 0)
        out_fact(label, text);
}

static void print_incident(const struct json *incident) {
    const struct span kind = reply_text(incident, "kind");
    const long long id = reply_number(incident, "id", 0), page = reply_number(incident, "page", 0);
    struct buf heading = {.max = SIZE_MAX};
    buf_printf(&heading, "Incident %lld (%.*s), open since ", id, (int)kind.n,
               (const char *)kind.p);
    when_add(reply_text(incident, "since"), &heading);
    if (page != id)
        buf_printf(&heading, ", on the page of incident %lld", page);
    out_line(span_str(""));
    out_line(buf_span(&heading));
    buf_release(&heading);
    print_member("  summary", incident, "summary");
    print_member("  error", incident, "error");
    print_member("  cause", incident, "cause");
    print_member("  next step", incident, "next_step");
    print_member("  ends when", incident, "ends_when");
}

static void print_snooze(struct span until) {
    struct buf line = {.max = SIZE_MAX};
    buf_add_str(&line, "The queue's alerts are snoozed until ");
    when_add(until, &line);
    buf_add_str(&line, "; `nixie snooze QUEUE --end` ends that.");
    out_line(span_str(""));
    out_line(buf_span(&line));
    buf_release(&line);
}

static void print_receiver(const struct json *receiver) {
    const struct json *kinds = member_array(receiver, "kinds");
    struct buf line = {.max = SIZE_MAX};
    buf_add_span(&line, reply_text(receiver, "setting"));
    for (size_t i = 0; i < json_count(kinds); i++) {
        buf_add_str(&line, i == 0 ? ": " : ", ");
        if (json_is(json_at(kinds, i), JSON_STRING))
            buf_add_span(&line, json_string(json_at(kinds, i)));
    }
    out_fact("server receiver", buf_span(&line));
    buf_release(&line);
}

int queue_details_print(const struct cli *cli, const struct json *queue) {
    if (cli->format != FORMAT_TABLE)
        return out_only(cli, queue);
    const struct json *incidents = member_array(json_get(queue, "health"), "incidents");
    const struct json *receivers = member_array(queue, "server_receivers");
    const bool has_incidents = json_count(incidents) > 0;
    out_object_without(
        queue,
        (const char *const[]){"server_receivers", has_incidents ? "health.incidents" : NULL, NULL});
    if (json_get(queue, "protected") == NULL)
        out_fact("protected", span_str("false"));
    for (size_t i = 0; i < json_count(receivers); i++)
        print_receiver(json_at(receivers, i));
    for (size_t i = 0; i < json_count(incidents); i++)
        print_incident(json_at(incidents, i));
    const struct span snoozed_until = reply_text(queue, "alerts_snoozed_until");
    if (has_incidents && snoozed_until.n > 0)
        print_snooze(snoozed_until);
    return out_check(cli, CLI_DONE);
}
