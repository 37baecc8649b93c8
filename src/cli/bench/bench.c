#include "base/limits.h"
#include "base/mem.h"
#include "cli/bench/http.h"
#include "cli/bench/queue_check.h"
#include "cli/bench/report.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/remote.h"
#include "cli/servers.h"
#include "cli/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* What --mode says. */
struct mode {
    const char *name;
    bool is_cycle, is_array;
    unsigned connections; /* when not given */
};

static const struct mode modes[] = {
    {"enqueue", false, false, 64},   {"cycle", true, false, 64},
    {"latency", false, false, 1},    {"batch-enqueue", false, true, 16},
    {"batch-cycle", true, true, 16},
};

struct settings {
    const char *queue;
    const char *mode_name;
    const struct mode *mode;
    int64_t connections, messages, seconds, size, batch, keys, first_key;
    bool is_combined, reconnects;
    struct load_address addresses[SERVERS_MAX]; /* owned */
};

/* -- the command line ------------------------------------------------------------------------ */

/* "http://HOST[:PORT]", a numeric IPv6 HOST in brackets. */
static int parse_server(const struct cli *cli, const char *url, struct load_address *ret) {
    static const char scheme[] = "http://";
    const char *host = url + sizeof scheme - 1;
    if (strncmp(url, scheme, sizeof scheme - 1) != 0)
        return cli_usage_error(cli, "server %s: this command requires plain http://HOST:PORT", url);

    const char *end = host + strcspn(host, "/?#");
    const char *bracket = host[0] == '[' ? strchr(host, ']') : NULL;
    const char *colon = memchr(bracket != NULL ? bracket : host, ':',
                               (size_t)(end - (bracket != NULL ? bracket : host)));
    const char *host_end = colon != NULL ? colon : end;
    if (bracket != NULL) {
        if (host_end != bracket + 1)
            return cli_usage_error(cli, "server %s: not a URL", url);
        host++;
        host_end = bracket;
    }
    if (*end != '\0' || host_end == host || (colon != NULL && colon + 1 == end))
        return cli_usage_error(cli, "server %s: this command requires plain http://HOST:PORT", url);
    ret->host = strndup(host, (size_t)(host_end - host));
    ret->port = strdup(colon != NULL ? colon + 1 : "80");
    return -1;
}

/* What follows from what was given. */
static int settle(const struct cli *cli, struct settings *s) {
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        if (strcmp(s->mode_name, modes[i].name) == 0)
            s->mode = &modes[i];
    }
    if (s->mode == NULL)
        return cli_usage_error(cli, "--mode %s: no such mode", s->mode_name);
    if (s->is_combined && !s->mode->is_cycle)
        return cli_usage_error(cli, "--combined: only with --mode cycle or batch-cycle");
    if (s->is_combined && s->reconnects)
        return cli_usage_error(cli, "--reconnect: not with --combined, which settles only once");
    if (s->connections == OPTION_NOT_GIVEN)
        s->connections = s->mode->connections;
    if (s->messages == OPTION_NOT_GIVEN)
        s->messages = s->seconds == OPTION_NOT_GIVEN ? 100000 : 0;
    if (!s->mode->is_array)
        s->batch = 1;
    int code = -1;
    for (unsigned i = 0; i < cli->servers->count && code < 0; i++)
        code = parse_server(cli, cli->servers->urls[i], &s->addresses[i]);
    return code;
}

/* -- the run --------------------------------------------------------------------------------- */

static void show_progress(void *ctx, uint64_t units_done, int64_t elapsed_ms) {
    (void)ctx;
    fprintf(stderr, "\r%llu messages, %.0f/s ", (unsigned long long)units_done,
            elapsed_ms > 0 ? (double)units_done * 1e3 / (double)elapsed_ms : 0);
    fflush(stderr);
}

static void report(const struct cli *cli, const struct settings *s,
                   const struct load_script *script, const struct load_result *result) {
    const struct load_setup setup = {
        .target = "nixie",
        .mode = s->mode->name,
        .connections = (unsigned)s->connections,
        .batch = (unsigned)s->batch,
        .payload_bytes = (size_t)s->size,
    };
    if (cli->format == FORMAT_TABLE)
        load_report_table(stdout, &setup, script, result);
    else
        load_report_json(stdout, &setup, script, result);
}

static void say_failures(const struct cli *cli, const struct load_result *result,
                         const char *first) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(span_str(first), TEXT_ONE_LINE, &text);
    cli_error(cli, "%llu of %llu requests failed; the first: %.*s",
              (unsigned long long)result->failures, (unsigned long long)result->requests,
              (int)text.n, (const char *)text.p);
    buf_release(&text);
}

static int run(const struct cli *cli, const struct settings *s) {
    const struct load_address *first = &s->addresses[cli->servers->current];
    const struct bench_http_options http_options = {
        .host = first->host,
        .port = first->port,
        .queue = s->queue,
        .token = cli->token,
        .is_cycle = s->mode->is_cycle,
        .is_array = s->mode->is_array,
        .is_combined = s->is_combined,
        .connections = (unsigned)s->connections,
        .batch = (unsigned)s->batch,
        .payload_bytes = (size_t)s->size,
        .keys = (uint32_t)s->keys,
        .first_key = (uint32_t)s->first_key,
    };
    const bool has_progress = !cli->quiet && isatty(STDERR_FILENO) != 0;
    struct load_options options = {
        .host = first->host,
        .port = first->port,
        .connections = (unsigned)s->connections,
        .units = (uint64_t)s->messages,
        .duration_ms = s->seconds != OPTION_NOT_GIVEN ? s->seconds * 1000 : 0,
        .fallbacks = s->addresses,
        .fallback_count = cli->servers->count,
        .reconnects = s->reconnects,
        .progress = has_progress ? show_progress : NULL,
    };
    /* A combined cycle settles in its next turn what it claimed in this one. */
    if (s->is_combined && options.units > 0)
        options.units += (uint64_t)(s->connections * s->batch);

    struct bench_http *http = bench_http_new(&http_options);
    struct load_result *result = mem_alloc(sizeof *result);
    const struct load_script *script = bench_http_script(http);
    enum err e = load_run(&options, script, result);
    if (has_progress)
        fputs("\r\033[K", stderr);

    int code = CLI_DONE;
    if (result->requests > 0)
        report(cli, s, script, result);
    if (result->failures > 0) {
        say_failures(cli, result, bench_http_first_failure(http));
        code = CLI_FAILED;
    }
    if (e != OK) {
        cli_error(cli, "%s", result->trouble);
        code = result->requests > 0 ? CLI_FAILED : CLI_UNREACHABLE;
    }
    free(result);
    bench_http_free(http);
    return code;
}

static struct settings given = {
    .queue = "bench",
    .mode_name = "cycle",
    .connections = OPTION_NOT_GIVEN,
    .messages = OPTION_NOT_GIVEN,
    .seconds = OPTION_NOT_GIVEN,
    .size = 256,
    .batch = 100,
};

static const struct option_spec options[] = {
    {.name = "mode",
     .letter = 'm',
     .value = "MODE",
     .text = &given.mode_name,
     .help = "enqueue, cycle, latency, batch-enqueue or batch-cycle (default cycle)"},
    {.name = "connections",
     .letter = 'c',
     .value = "N",
     .number = &given.connections,
     .min = 1,
     .max = LOAD_CONNECTIONS_MAX,
     .help = "number of connections (default 64; 16 in batch modes; 1 in latency mode)"},
    {.name = "messages",
     .letter = 'n',
     .value = "N",
     .number = &given.messages,
     .min = 1,
     .max = INT64_C(1000000000000),
     .help = "stop after N messages (default 100000)"},
    {.name = "for",
     .value = "S",
     .seconds = &given.seconds,
     .min = 1,
     .max = 86400 * 7,
     .help = "stop after S seconds instead"},
    {.name = "size",
     .letter = 's',
     .value = "BYTES",
     .number = &given.size,
     .min = 0,
     .max = LIMIT_PAYLOAD_MOST,
     .help = "payload size in bytes (default 256)"},
    {.name = "batch",
     .letter = 'b',
     .value = "N",
     .number = &given.batch,
     .min = 1,
     .max = LIMIT_BATCH,
     .help = "messages per request in batch modes (default 100)"},
    {.name = "keys",
     .value = "N",
     .number = &given.keys,
     .min = 1,
     .max = UINT32_MAX,
     .help = "distribute messages over N ordering keys (default none)"},
    {.name = "first-key",
     .value = "N",
     .number = &given.first_key,
     .min = 0,
     .max = UINT32_MAX,
     .help = "number of the first ordering key (default 0)"},
    {.name = "combined",
     .flag = &given.is_combined,
     .help = "cycle, batch-cycle: settle and claim the next in one request"},
    {.name = "reconnect",
     .flag = &given.reconnects,
     .help = "reconnect after a connection failure, for example during failover"},
    OPTION_END,
};

static int run_bench(struct cli *cli, char **args) {
    if (args[0] != NULL)
        given.queue = args[0];
    int code = settle(cli, &given);
    if (code < 0)
        code = bench_check_queue(cli->remote, given.queue);
    if (code < 0)
        code = run(cli, &given);
    for (unsigned i = 0; i < SERVERS_MAX; i++) {
        free(given.addresses[i].host);
        free(given.addresses[i].port);
    }
    return code;
}

const struct command bench_command = {
    .name = "bench",
    .summary = "Measure the throughput and latency of a running server",
    .usage = "[QUEUE] [options]",
    .help =
        "Each connection has one request in flight. Modes:\n"
        "  enqueue        one message per request\n"
        "  cycle          enqueue, claim, succeed: three requests per message, or two with --combined\n"
        "  latency        enqueue on one connection\n"
        "  batch-enqueue  enqueue --batch messages per request\n"
        "  batch-cycle    enqueue, claim and settle --batch messages per request\n"
        "QUEUE defaults to \"bench\". Enqueue modes leave their messages behind, and cycle modes consume\n"
        "any message, so the command refuses a queue with a consumer or with other unfinished messages.\n",
    .examples = "  nixie bench\n"
                "  nixie bench load -m enqueue -c 256 -n 1000000\n"
                "  nixie bench -m batch-cycle --combined --for 30s -o json\n"
                "  nixie bench --for 1m --reconnect\n",
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_bench,
};
