/* nixie stats. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/chart.h"
#include "cli/text.h"
#include "cli/when.h"

#include <string.h>

enum { CHART_COLUMNS = 61 }; /* an hour and the current minute */

static const char *from, *to, *resolution;

static const struct option_spec options[] = {
    {.name = "from",
     .value = "TIME",
     .text = &from,
     .help = "start of the range: a timestamp, or an age such as 24h (default 1h)"},
    {.name = "to", .value = "TIME", .text = &to, .help = "end of the range (default now)"},
    {.name = "resolution",
     .value = "DURATION",
     .text = &resolution,
     .help = "interval per data point in whole minutes, such as 10m"},
    OPTION_END,
};

/* What a column comes to: all that happened, or how it was at the end. */
static int64_t value_of(const struct json *numbers, bool is_level) {
    int64_t value = 0;
    for (size_t i = 0; i < json_count(numbers); i++) {
        const struct json *n = json_at(numbers, i);
        int64_t v = json_is(n, JSON_INTEGER) ? json_integer(n) : 0;
        value = is_level ? v : value + v;
    }
    return value;
}

static void print_column(const struct json *stats, const char *name, const char *title,
                         bool is_level) {
    const struct json *numbers = json_get(stats, name);
    int64_t value = value_of(numbers, is_level);
    struct buf line, text;
    buf_init(&line, TEXT_BYTES_MAX);
    buf_init(&text, TEXT_BYTES_MAX);
    if (strcmp(name, "oldest_seconds") == 0)
        text_add_duration(value * 1000, &text);
    else
        text_add_grouped((uint64_t)value, &text);
    buf_printf(&line, "%-10s%13.*s  ", title, (int)text.n, (const char *)text.p);
    chart_add(numbers, CHART_COLUMNS, is_level, &line);
    while (line.n > 0 && line.p[line.n - 1] == ' ')
        line.n--;
    out_line(buf_span(&line));
    buf_release(&line);
    buf_release(&text);
}

static void print_head(const struct json *stats) {
    struct span queue = reply_text(stats, "queue"), begin = reply_text(stats, "from"),
                end = reply_text(stats, "to");
    int64_t seconds = reply_number(stats, "resolution_seconds", 60);
    size_t per_bar = chart_numbers_per_bar(json_count(json_get(stats, "deaths")), CHART_COLUMNS);
    struct buf line;
    buf_init(&line, TEXT_BYTES_MAX);
    buf_add_span(&line, queue.n > 0 ? queue : span_str("all queues"));
    buf_add_str(&line, ", ");
    when_add(begin, &line);
    buf_add_str(&line, " to ");
    when_add(end, &line);
    buf_add_str(&line, ", ");
    text_add_duration(seconds * 1000 * (int64_t)per_bar, &line);
    buf_add_str(&line, " a bar");
    out_line(buf_span(&line));
    buf_release(&line);
}

static int run_stats(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/stats");
    remote_query(r, "queue", args[0]);
    remote_query(r, "from", from);
    remote_query(r, "to", to);
    remote_query(r, "resolution", resolution);
    if (args[0] != NULL)
        remote_set_queue(r, args[0]);
    int code = remote_call(r, "GET", args[0]);
    if (code >= 0)
        return code;
    if (cli->format != FORMAT_TABLE) {
        out_document(cli, r->reply);
        return out_check(cli, CLI_DONE);
    }
    print_head(r->reply);
    print_column(r->reply, "arrivals", "arrivals", false);
    print_column(r->reply, "successes", "successes", false);
    print_column(r->reply, "failures", "failures", false);
    print_column(r->reply, "deaths", "deaths", false);
    print_column(r->reply, "waiting", "waiting", true);
    print_column(r->reply, "oldest_seconds", "oldest", true);
    return out_check(cli, CLI_DONE);
}

const struct command stats_command = {
    .name = "stats",
    .summary = "Show statistics over time for one queue or all queues",
    .usage = "[QUEUE] [options]",
    .help =
        "The server keeps one day at 1-minute resolution and one week at 10-minute resolution.\n"
        "The last interval is incomplete and shows the current backlog.\n",
    .examples = "  nixie stats\n"
                "  nixie stats emails --from 24h --resolution 1h\n"
                "  nixie stats emails --from 7d -o json\n",
    .options = options,
    .args_max = 1,
    .takes_queue = true,
    .run = run_stats,
};
