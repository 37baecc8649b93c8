#include "cli/guard/guard.h"

#include "base/clock.h"
#include "base/glob.h"
#include "base/mem.h"
#include "base/secrets.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/shared/sources.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { BACKOFF_MIN_MS = 250, BACKOFF_MAX_MS = 60000, STOP_CHECK_MS = 200, NAME_BYTES_MAX = 255 };

struct partition {
    int64_t offset;
    int64_t crashes; /* consecutive, at this committed offset */
};

struct supervisor {
    struct guard *guard;
    struct json *definition; /* of the source; NULL until Nixie has answered */
    struct source_config config;
    char *url;
    struct partition *partitions;
    size_t partition_count;
    int64_t backoff_ms;
};

static atomic_bool stopping;

static void on_signal(int number) {
    (void)number;
    atomic_store(&stopping, true);
}

static bool list_has(const struct json *list, bool (*matches)(struct span, struct span),
                     const char *name) {
    for (size_t i = 0; json_is(list, JSON_ARRAY) && i < json_count(list); i++) {
        if (json_is(json_at(list, i), JSON_STRING) &&
            matches(json_string(json_at(list, i)), span_str(name)))
            return true;
    }
    return false;
}

/* Opens the Kafka client with the source's brokers and security options. Returns -1 or an exit code. */
static int connect_source(struct supervisor *s) {
    struct guard *g = s->guard;
    struct remote *r = g->cli->remote;
    json_free(s->definition);
    s->definition = NULL;
    (void)remote_refresh_token(r);
    remote_begin_source(r, g->source);
    int code = remote_take(r, "GET", g->source, &s->definition);
    if (code >= 0)
        return code;
    struct span url = reply_text(s->definition, "url");
    if (!glob_match(span_str("kafka*://*"), url) ||
        !list_has(json_get(s->definition, "watch"), span_equal, g->group) ||
        !list_has(json_get(s->definition, "allow"), glob_match, g->topic))
        return cli_usage_error(g->cli, "%s must be a Kafka source with --watch %s and --allow %s",
                               g->source, g->group, g->topic);
    free(s->url);
    s->url = memcpy(mem_alloc(url.n + 1), url.p, url.n);
    s->config = (struct source_config){
        .name = g->source, .url = s->url, .options = json_get(s->definition, "options")};
    if (kafka_group_open(&g->client, &g->context, g->group))
        return -1;
    cli_error(g->cli, "%s", g->context.error);
    return CLI_FAILED;
}

static void isolate(struct guard *g, int32_t partition) {
    if (!guard_isolate(g, partition) && !stopping)
        cli_error(g->cli, "partition %d is on hold: %s", partition, g->context.error);
}

/* Runs a trial for each partition that is in a crash loop. */
static void handle_crash(struct supervisor *s) {
    struct guard *g = s->guard;
    rd_kafka_topic_partition_list_t *offsets =
        kafka_group_offsets(&g->client, (struct source_names){&g->topic, 1});
    if (offsets == NULL) {
        cli_error(g->cli, "%s", g->context.error);
        return;
    }
    if (offsets->cnt == 0)
        cli_error(g->cli, "the topic %s does not exist", g->topic);
    if ((size_t)offsets->cnt > s->partition_count) {
        free(s->partitions);
        s->partition_count = (size_t)offsets->cnt;
        s->partitions = mem_alloc(s->partition_count * sizeof *s->partitions);
    }
    for (int i = 0; i < offsets->cnt && !stopping; i++) {
        struct partition *p = &s->partitions[i];
        if (p->offset != offsets->elems[i].offset) {
            *p = (struct partition){.offset = offsets->elems[i].offset};
            g->has_progress = true;
        }
        if (++p->crashes >= g->crashes_max)
            isolate(g, i);
    }
    rd_kafka_topic_partition_list_destroy(offsets);
}

static void back_off(struct supervisor *s) {
    s->backoff_ms = s->guard->has_progress ? BACKOFF_MIN_MS : 2 * s->backoff_ms;
    s->guard->has_progress = false;
    if (s->backoff_ms > BACKOFF_MAX_MS)
        s->backoff_ms = BACKOFF_MAX_MS;
    for (int64_t until_ms = clock_awake_ms() + s->backoff_ms;
         !stopping && clock_awake_ms() < until_ms;)
        (void)usleep(GUARD_POLL_MS * 1000);
}

/* Runs the consumer on the real topic. Returns -1 after a crash, or else the exit code. */
static int run_consumer(struct guard *g) {
    cli_note(g->cli, "starting the consumer on %s", g->topic);
    int error = child_start(&g->child, g->command, g->topic, g->group);
    if (error != 0) {
        cli_error(g->cli, "cannot start %s: %s", g->command[0], strerror(error));
        return CLI_FAILED;
    }
    while (!child_wait(&g->child, STOP_CHECK_MS)) {
        if (stopping)
            child_stop(&g->child, g->grace_s * 1000);
    }
    if (stopping || !g->child.has_crashed)
        return CLI_DONE;
    cli_note(g->cli, "the consumer crashed (%s)", g->child.status);
    return -1;
}

/* A configuration error is fatal at startup, but an outage of Nixie never keeps the consumer from running. */
static int supervise(struct supervisor *s) {
    struct guard *g = s->guard;
    int code = connect_source(s);
    if (code >= 0 && code != CLI_UNREACHABLE && g->cli->remote->status < 500)
        return code;
    if (code < 0 && g->journal.state.trial != 0)
        isolate(g, (int32_t)g->journal.state.partition);
    kafka_client_close(&g->client);
    while (!stopping) {
        code = run_consumer(g);
        if (code >= 0)
            return code;
        if (connect_source(s) < 0)
            handle_crash(s);
        kafka_client_close(&g->client);
        back_off(s);
    }
    return CLI_DONE;
}

static struct guard guard = {
    .crashes_max = 3, .verdicts_max = 10, .trial_timeout_s = 120, .grace_s = 30};
static const char *secrets_dir;

static const struct option_spec options[] = {
    {.name = "topic",
     .value = "TOPIC",
     .text = &guard.topic,
     .max = NAME_BYTES_MAX,
     .help = "topic that the consumer reads (required)"},
    {.name = "group",
     .value = "GROUP",
     .text = &guard.group,
     .max = NAME_BYTES_MAX,
     .help = "its consumer group (required)"},
    {.name = "journal",
     .value = "DIR",
     .text = &guard.journal_dir,
     .help = "directory for the guard's state (required)"},
    {.name = "secrets-dir",
     .value = "DIR",
     .text = &secrets_dir,
     .help = "directory with the secrets that the source's options name"},
    {.name = "crashes",
     .value = "N",
     .number = &guard.crashes_max,
     .min = 1,
     .max = 1000,
     .help = "start a trial after N crashes at the same offset (default 3)"},
    {.name = "max-per-hour",
     .value = "N",
     .number = &guard.verdicts_max,
     .min = 1,
     .max = JOURNAL_VERDICTS_MAX,
     .help = "dead-letter at most N records per hour (default 10)"},
    {.name = "trial-timeout",
     .value = "S",
     .seconds = &guard.trial_timeout_s,
     .min = 1,
     .max = 86400,
     .help = "time to wait for an empty group, a commit or a crash (default 120)"},
    {.name = "grace",
     .value = "S",
     .seconds = &guard.grace_s,
     .min = 0,
     .max = 86400,
     .help = "time between SIGTERM and SIGKILL for the consumer (default 30)"},
    {.name = "from-beginning",
     .flag = &guard.starts_at_beginning,
     .help = "the consumer uses auto.offset.reset=earliest"},
    OPTION_END,
};

static int run_guard(struct cli *cli, char **args) {
    if (span_str(guard.topic).n == 0 || span_str(guard.group).n == 0 || guard.journal_dir == NULL)
        return cli_usage_error(cli, "--topic, --group and --journal are required");
    if (strpbrk(guard.topic, "*,") != NULL || strlen(args[0]) > LIMIT_QUEUE_NAME)
        return cli_usage_error(cli, "expected the name of one source and of one topic");
    struct supervisor s = {.guard = &guard, .backoff_ms = BACKOFF_MIN_MS / 2};
    guard.cli = cli;
    guard.source = args[0];
    guard.command = args + 1;
    guard.context = (struct source_context){.config = &s.config, .stopping = &stopping};
    (void)signal(SIGTERM, on_signal);
    (void)signal(SIGINT, on_signal);
    (void)signal(SIGCHLD, SIG_DFL);
    (void)signal(SIGPIPE, SIG_IGN);

    secrets_set_directory(secrets_dir);
    int code = CLI_FAILED;
    const char *error = journal_open(&guard.journal, guard.journal_dir);
    if (error == NULL)
        code = supervise(&s);
    else
        cli_error(cli, "%s: %s", guard.journal_dir, error);
    journal_close(&guard.journal);
    json_free(s.definition);
    free(s.url);
    free(s.partitions);
    return code;
}

const struct command guard_command = {
    .name = "guard",
    .summary = "Supervise a Kafka consumer and isolate poison records",
    .usage = "SOURCE [options] -- COMMAND [ARGUMENT...]",
    .help =
        "Restarts the consumer when it crashes. In a crash loop, the guard runs it on a temporary trial topic\n"
        "with copies of the pending records, and stores a record that crashes it repeatedly, while others\n"
        "pass, as a dead letter of SOURCE. The source must watch the group and allow the topic.\n\n"
        "The consumer must take its topic and group from {topic} and {group} in its arguments, or from\n"
        "NIXIE_TOPIC and NIXIE_GROUP. It must read only that topic, commit after processing, and not depend\n"
        "on topic names, partitions or offsets. A trial needs all other members of the group to be stopped.\n",
    .examples =
        "  nixie guard orders --topic orders --group billing --journal state -- ./billing {topic} {group}\n",
    .args_min = 2,
    .args_max = -1,
    .options = options,
    .run = run_guard,
};
