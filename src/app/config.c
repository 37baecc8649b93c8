#include "app/config.h"

#include "app/alert_settings.h"
#include "app/config_help.h"
#include "app/default_settings.h"
#include "app/preflight.h"
#include "app/removed_settings.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/setting.h"
#include "base/system_memory.h"
#include "engine/upkeep.h"
#include "log/log.h"
#include "log/log_health.h"
#include "service/principal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum {
    SET_DATA,
    SET_REQUIRE_DATA,
    SET_CONFIG,
    SET_DURABILITY,
    SET_TOKEN,
    SET_TOKEN_FILE,
    SET_TOKEN_NAME,
    SET_TLS_CERT,
    SET_TLS_KEY,
    SET_INSECURE,
    SET_OUTBOUND,
    SET_SECRETS_DIR,
    SET_LOG_LEVEL,
    SET_LOG_FORMAT,
    SET_PAYLOAD_MAX,
    SET_BODY_MAX,
    SET_CONNECTIONS_MAX,
    SET_INFLIGHT_MAX,
    SET_REQUEST_TIMEOUT,
    SET_IDLE_TIMEOUT,
    SET_CLOCK_GRACE,
    SET_REPORTS_MAX_AGE,
    SET_REPORTS_MAX_BYTES,
    SET_MEMORY_MAX,
    SET_DATA_MAX_BYTES,
    SET_DISK_TIMEOUT,
    SET_SUCCEEDED_MAX_PERCENT,
    SET_COMPACTION_RATIO,
    SET_SEGMENT_BYTES,
    SET_SCRUB_RATE,
    SET_SCRUB_INTERVAL,
    SET_TEST_CLOCK,
    SET_CHECK,
    SET_HELP,
};

#define CONNECTIONS_MOST 1000000

static const struct setting own_rows[] = {
    {.name = "data",
     .value = "DIR",
     .id = SET_DATA,
     .otherwise = "./data",
     .help = "data directory; created if missing"},
    {.name = "require-data",
     .id = SET_REQUIRE_DATA,
     .help = "refuse to start if the data directory is missing or empty"},
    {.name = "config",
     .value = "FILE",
     .id = SET_CONFIG,
     .traits = SETTING_NOT_IN_FILE,
     .help = "configuration file with name = value lines"},
    {.name = "durability",
     .value = "sync|none",
     .id = SET_DURABILITY,
     .otherwise = "sync",
     .help = "sync: flush to disk before each reply; none: leave it to the system"},
    {.name = "token",
     .value = "TOKEN",
     .id = SET_TOKEN,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "bearer token that HTTP clients must send"},
    {.name = "token-file",
     .value = "FILE",
     .id = SET_TOKEN_FILE,
     .traits = SETTING_LIVE,
     .help = "read the token from a file",
     .same_as = "token"},
    {.name = "token-name",
     .value = "NAME",
     .id = SET_TOKEN_NAME,
     .traits = SETTING_LIVE,
     .otherwise = "token",
     .help = "default actor in the audit log for requests with the token"},
    {.name = "tls-cert",
     .value = "FILE",
     .id = SET_TLS_CERT,
     .traits = SETTING_LIVE,
     .help = "PEM certificate chain; enables HTTPS"},
    {.name = "tls-key",
     .value = "FILE",
     .id = SET_TLS_KEY,
     .traits = SETTING_LIVE,
     .help = "PEM private key, without a passphrase"},
    {.name = "insecure",
     .id = SET_INSECURE,
     .traits = SETTING_LIVE,
     .help = "allow a non-loopback HTTP address without a token"},
    {.name = "outbound",
     .value = "on|off",
     .id = SET_OUTBOUND,
     .traits = SETTING_LIVE,
     .otherwise = "on",
     .help = "off: send no alerts or webhooks and connect to no sources"},
    {.name = "secrets-dir",
     .value = "DIR",
     .id = SET_SECRETS_DIR,
     .traits = SETTING_LIVE,
     .help = "directory with one file for each named secret"},
    {.name = "log-level",
     .value = "LEVEL",
     .id = SET_LOG_LEVEL,
     .traits = SETTING_LIVE,
     .otherwise = "info",
     .help = "error, warn, info or debug"},
    {.name = "log-format",
     .value = "text|json",
     .id = SET_LOG_FORMAT,
     .traits = SETTING_LIVE,
     .otherwise = "text",
     .help = "format of the server log"},
    {.name = "payload-max",
     .value = "BYTES",
     .id = SET_PAYLOAD_MAX,
     .otherwise = "HTTP 1M, AMQP 16M",
     .help = "maximum payload size, up to 128M"},
    {.name = "body-max",
     .value = "BYTES",
     .id = SET_BODY_MAX,
     .otherwise = "16M, or enough for --payload-max",
     .help = "maximum HTTP request body size"},
    {.name = "connections-max",
     .value = "N",
     .id = SET_CONNECTIONS_MAX,
     .traits = SETTING_LIVE,
     .otherwise = "4096",
     .help = "maximum connections per protocol"},
    {.name = "inflight-max",
     .value = "N",
     .id = SET_INFLIGHT_MAX,
     .traits = SETTING_LIVE,
     .otherwise = "8192",
     .help = "maximum requests waiting for the disk or for a message"},
    {.name = "request-timeout",
     .value = "SECONDS",
     .id = SET_REQUEST_TIMEOUT,
     .traits = SETTING_LIVE,
     .otherwise = "30",
     .help = "time limit for receiving a request"},
    {.name = "idle-timeout",
     .value = "SECONDS",
     .id = SET_IDLE_TIMEOUT,
     .traits = SETTING_LIVE,
     .otherwise = "75",
     .help = "time after which an idle HTTP connection is closed"},
    {.name = "clock-grace",
     .value = "SECONDS",
     .id = SET_CLOCK_GRACE,
     .traits = SETTING_LIVE,
     .otherwise = "1h",
     .help = "time for which retention waits after a clock jump or a long downtime; 0: never"},
    {.name = "error-reports-max-age",
     .value = "SECONDS",
     .id = SET_REPORTS_MAX_AGE,
     .traits = SETTING_LIVE,
     .otherwise = "24h",
     .help = "time for which a reported error waits for its message, and a failure for its error"},
    {.name = "error-reports-max-bytes",
     .value = "BYTES",
     .id = SET_REPORTS_MAX_BYTES,
     .traits = SETTING_LIVE,
     .otherwise = "32M",
     .help = "size of all reported errors that wait; beyond it, the oldest are dropped"},
    {.name = "memory-max",
     .value = "BYTES",
     .id = SET_MEMORY_MAX,
     .traits = SETTING_LIVE,
     .otherwise = "60% of the cgroup limit or physical memory",
     .help = "memory use at which new messages are refused; 0 = no limit"},
    {.name = "data-max-bytes",
     .value = "BYTES",
     .id = SET_DATA_MAX_BYTES,
     .traits = SETTING_LIVE,
     .otherwise = "0",
     .help = "maximum disk space for the log; 0 = all free space"},
    {.name = "disk-timeout",
     .value = "SECONDS",
     .id = SET_DISK_TIMEOUT,
     .traits = SETTING_LIVE,
     .otherwise = "5",
     .help = "time after which an unfinished write or sync makes the server not ready"},
    {.name = "succeeded-max-percent",
     .value = "PERCENT",
     .id = SET_SUCCEEDED_MAX_PERCENT,
     .traits = SETTING_LIVE,
     .otherwise = "10",
     .help = "maximum share of log space for retaining succeeded messages"},
    {.name = "compaction-ratio",
     .value = "N",
     .id = SET_COMPACTION_RATIO,
     .traits = SETTING_LIVE,
     .otherwise = "2",
     .help = "compact when the log is N times its live data, 2 to 100, or when space is short"},
    {.name = "segment-bytes",
     .value = "BYTES",
     .id = SET_SEGMENT_BYTES,
     .otherwise = "64M, or twice --payload-max",
     .help = "segment size of a new log, 256K to 1G"},
    {.name = "scrub-rate",
     .value = "BYTES",
     .id = SET_SCRUB_RATE,
     .traits = SETTING_LIVE,
     .otherwise = "8M",
     .help = "bytes per second at which the log is verified; 0 = no scrub"},
    {.name = "scrub-interval",
     .value = "SECONDS",
     .id = SET_SCRUB_INTERVAL,
     .traits = SETTING_LIVE,
     .otherwise = "86400",
     .help = "time from the start of one scrub to the next"},
    {.name = "test-clock",
     .id = SET_TEST_CLOCK,
     .help = "for tests: take the time from the X-Now request header"},
    {.name = "check",
     .id = SET_CHECK,
     .traits = SETTING_OPTION_ONLY,
     .help = "validate the configuration, print each value with its source, and exit"},
    {.name = "help", .id = SET_HELP, .traits = SETTING_OPTION_ONLY, .help = "print this help"},
    {0},
};

/* Clients read the same variables. A named token is theirs, and must not replace the administrator's. */
static bool set_token(struct config *c, const char *setting, struct span text, struct trouble *t) {
    struct span token;
    const char *trouble = setting_token(text, &token);
    if (trouble)
        return trouble_say(t, "the token %s", trouble);
    if (c->token != NULL && !token_text_is_named(span_str(c->token)) && token_text_is_named(token))
        return true;
    free(c->token);
    c->token_setting = setting;
    c->token = mem_alloc(token.n + 1);
    memcpy(c->token, token.p, token.n);
    c->token[token.n] = '\0';
    return true;
}

static bool read_token_file(struct config *c, const char *path, struct trouble *t) {
    FILE *f = fopen(path, "re");
    char text[2 * SETTING_TOKEN_BYTES]; /* what is longer is too long, whatever follows */
    size_t n = f ? fread(text, 1, sizeof text, f) : 0;
    bool ok = f && !ferror(f);
    if (!ok)
        (void)trouble_say(t, "%s", strerror(errno));
    if (f)
        fclose(f);
    return ok && set_token(c, path, span_of(text, n), t);
}

static bool set_token_name(struct config *c, const char *name, struct trouble *t) {
    struct span text = span_str(name);
    if (text.n == 0 || text.n > LIMIT_ACTOR || !span_is_utf8(text))
        return trouble_say(t, "must be 1 to %d bytes of UTF-8", LIMIT_ACTOR);
    c->token_name = name;
    return true;
}

static bool set_bytes(const char *text, int64_t low, int64_t high, size_t *ret, struct trouble *t) {
    int64_t v = 0;
    bool ok = value_number(text, true, low, high, &v, t);
    *ret = (size_t)v;
    return ok;
}

static bool set_number(const char *text, int64_t low, int64_t high, unsigned *ret,
                       struct trouble *t) {
    int64_t v = 0;
    bool ok = value_number(text, false, low, high, &v, t);
    *ret = (unsigned)v;
    return ok;
}

static bool set_percent(const char *text, unsigned *ret, struct trouble *t) {
    int64_t v = 0;
    bool ok = value_percent(text, &v, t);
    *ret = (unsigned)v;
    return ok;
}

static bool set_memory_max(struct config *c, const char *text, struct trouble *t) {
    return value_size_or_zero(text, LIMIT_MEMORY_MIN, &c->memory_bytes_max, t) &&
           (c->memory_bytes_max == 0 || c->memory_bytes_max >= LIMIT_MEMORY_MIN ||
            trouble_say(t, "must be at least %dM, or 0 for no limit", LIMIT_MEMORY_MIN >> 20));
}

static bool set_scrub_rate(struct config *c, const char *text, struct trouble *t) {
    return value_size_or_zero(text, SCRUB_RATE_MIN, &c->scrub_rate, t) &&
           (c->scrub_rate == 0 || c->scrub_rate >= SCRUB_RATE_MIN ||
            trouble_say(t, "must be at least %dK, or 0 for no scrub", SCRUB_RATE_MIN >> 10));
}

static bool set_durability(struct config *c, const char *text, struct trouble *t) {
    c->durability_none = strcmp(text, "none") == 0;
    return c->durability_none || strcmp(text, "sync") == 0 ||
           trouble_say(t, "must be sync or none");
}

static bool set_log_level(struct config *c, const char *text, struct trouble *t) {
    int level = log_level_parse(text);
    c->log_level = level < 0 ? c->log_level : (enum log_level)level;
    return level >= 0 || trouble_say(t, "must be error, warn, info or debug");
}

static bool set_log_format(struct config *c, const char *text, struct trouble *t) {
    int format = log_format_parse(text);
    c->log_format = format < 0 ? c->log_format : (enum log_format)format;
    return format >= 0 || trouble_say(t, "must be text or json");
}

static bool set_secrets_dir(struct config *c, const char *path, struct trouble *t) {
    struct stat st;
    c->secrets_dir = path;
    if (stat(path, &st) != 0)
        return trouble_say(t, "%s", strerror(errno));
    return S_ISDIR(st.st_mode) || trouble_say(t, "must be a directory");
}

static bool set_reports(struct config *c, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_REPORTS_MAX_AGE:
        return value_seconds(text, 30 * 86400, &c->reports.age_max_ms, t);
    case SET_REPORTS_MAX_BYTES:
        return value_number(text, true, 64 * 1024, INT64_C(4) << 30, &c->reports.bytes_max, t);
    default: /* SET_CONFIG, SET_HELP: read before */
        return true;
    }
}

static bool set_storage(struct config *c, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_DATA_MAX_BYTES:
        return value_size_or_zero(text, log_bytes_max_min(LOG_SEGMENT_BYTES), &c->data_bytes_max,
                                  t);
    case SET_SUCCEEDED_MAX_PERCENT:
        return set_percent(text, &c->succeeded_percent, t);
    case SET_COMPACTION_RATIO:
        return set_number(text, COMPACTION_RATIO_DEFAULT, 100, &c->compaction_ratio, t);
    case SET_SCRUB_RATE:
        return set_scrub_rate(c, text, t);
    case SET_SCRUB_INTERVAL:
        return value_seconds(text, SCRUB_INTERVAL_MAX_S, &c->scrub_interval_ms, t);
    default:
        return set_reports(c, id, text, t);
    }
}

static bool set_own(struct config *c, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_DATA:
        c->data = text;
        return *text || trouble_say(t, "must be a directory");
    case SET_REQUIRE_DATA:
        return value_switch(text, &c->requires_data, t);
    case SET_DURABILITY:
        return set_durability(c, text, t);
    case SET_TOKEN:
        return set_token(c, text, span_str(text), t);
    case SET_TOKEN_FILE:
        return read_token_file(c, text, t);
    case SET_TOKEN_NAME:
        return set_token_name(c, text, t);
    case SET_TLS_CERT:
        c->tls_cert = text;
        return true;
    case SET_TLS_KEY:
        c->tls_key = text;
        return true;
    case SET_INSECURE:
        return value_switch(text, &c->insecure, t);
    case SET_OUTBOUND:
        return value_switch(text, &c->outbound, t);
    case SET_SECRETS_DIR:
        return set_secrets_dir(c, text, t);
    case SET_TEST_CLOCK:
        return value_switch(text, &c->test_clock, t);
    case SET_CHECK:
        return value_switch(text, &c->is_check, t);
    case SET_LOG_LEVEL:
        return set_log_level(c, text, t);
    case SET_LOG_FORMAT:
        return set_log_format(c, text, t);
    case SET_MEMORY_MAX:
        return set_memory_max(c, text, t);
    case SET_SEGMENT_BYTES:
        return value_number(text, true, LOG_SEGMENT_BYTES_MIN, 1 << 30, &c->segment_bytes, t) &&
               (c->segment_bytes % 8 == 0 ||
                trouble_say(t, "must be a multiple of 8, such as 64M"));
    case SET_PAYLOAD_MAX:
        return set_bytes(text, 1, LIMIT_PAYLOAD_MOST, &c->limits.payload_bytes_max, t);
    case SET_BODY_MAX:
        return set_bytes(text, 1024, LIMIT_BODY_MOST, &c->limits.body_bytes_max, t);
    case SET_CONNECTIONS_MAX:
        return set_number(text, 1, CONNECTIONS_MOST, &c->limits.connections_max, t);
    case SET_INFLIGHT_MAX:
        return set_number(text, 1, CONNECTIONS_MOST, &c->limits.inflight_max, t);
    case SET_REQUEST_TIMEOUT:
        return value_seconds(text, 3600, &c->limits.request_timeout_ms, t);
    case SET_DISK_TIMEOUT:
        return value_seconds(text, 86400, &c->disk_timeout_ms, t);
    case SET_IDLE_TIMEOUT:
        return value_seconds(text, 86400, &c->limits.idle_timeout_ms, t);
    case SET_CLOCK_GRACE:
        c->clock_grace_ms = 0;
        return strcmp(text, "0") == 0 || value_seconds(text, 30 * 86400, &c->clock_grace_ms, t);
    default:
        return set_storage(c, id, text, t);
    }
}

/* For headers and the rest: as much as AMQP's take, in JSON. */
enum { BESIDE_PAYLOAD = 2 * 1024 * 1024 };

static size_t at_least(size_t n, size_t least) {
    return n > least ? n : least;
}

/* What --payload-max says holds for every protocol; without it each has its own limit. Bodies and
 * segments that nobody asked for are as large as it needs: of a segment that is two, because what dies
 * on its arrival is written twice. */
static void set_payload_limits(struct config *c) {
    struct service_limits *l = &c->limits;
    bool is_given = l->payload_bytes_max > 0;
    l->payload_bytes_most = is_given ? l->payload_bytes_max : LIMIT_PAYLOAD_OF_AMQP;
    if (!is_given)
        l->payload_bytes_max = LIMIT_PAYLOAD;
    if (l->body_bytes_max == 0)
        l->body_bytes_max = at_least(l->payload_bytes_max / 3 * 4 + BESIDE_PAYLOAD, LIMIT_BODY);
    if (c->segment_bytes == 0) {
        size_t two = 2 * (l->payload_bytes_max / BESIDE_PAYLOAD + 2) * BESIDE_PAYLOAD;
        c->segment_bytes = (int64_t)at_least(two, LOG_SEGMENT_BYTES);
    }
}

static bool check_all(struct config *c, struct fronts *fronts, struct trouble *t) {
    set_payload_limits(c);
    if (!c->tls_cert != !c->tls_key)
        return setting_error(t, c->tls_cert != NULL ? "tls-cert" : "tls-key",
                             "--tls-cert and --tls-key must be set together");
    if (!default_settings_read(c->settings, &c->defaults, t))
        return false;
    const struct common_settings common = {
        .has_tls = c->tls_cert != NULL,
        .is_insecure = c->insecure,
    };
    c->identities.token = c->token;
    c->identities.token_name = c->token_name;
    if (!fronts_check(fronts, &common, t) ||
        !cluster_check(&c->cluster, c->token != NULL || c->insecure, t))
        return false;
    if ((int64_t)c->limits.payload_bytes_max + LIMIT_AROUND_PAYLOAD > c->segment_bytes)
        return setting_error(t, "segment-bytes",
                             "--payload-max %zu does not fit a segment of %" PRId64
                             " bytes (--segment-bytes)",
                             c->limits.payload_bytes_max, c->segment_bytes);
    return true;
}

/* -- all of them ----------------------------------------------------------------------------- */

/* who adds a row; else the front end of that number */
enum { OWN = FRONTS_MAX, DEFAULTS, ALERTS, PROXY, CLUSTER, REMOVED };

struct taker {
    struct config *config;
    struct fronts *fronts;
};

static bool set(void *ctx, const struct settings_row *row, const char *text, struct trouble *t) {
    const struct taker *k = ctx;
    if (row->owner == OWN)
        return set_own(k->config, row->setting->id, text, t);
    if (row->owner == DEFAULTS)
        return true; /* check_all reads them */
    if (row->owner == REMOVED)
        return removed_setting_check(row->setting, text, t);
    if (row->owner == ALERTS)
        return alert_settings_set(&k->config->alerts, row->setting->id, text, t);
    if (row->owner == PROXY)
        return proxy_settings_set(&k->config->proxy, row->setting->id, text, t);
    if (row->owner == CLUSTER)
        return cluster_set(&k->config->cluster, row->setting->id, text, t);
    const struct front_at_work *f = &k->fronts->all[row->owner];
    return f->front->set(f->settings, row->setting->id, text, t);
}

static void source_is_read(void *ctx) {
    fronts_source_is_read(((const struct taker *)ctx)->fronts);
}

/* It is not the last one if set_token has ignored that. */
static void mark_token_in_use(struct config *c) {
    struct settings *s = c->settings;
    for (struct given *g = s->given; g < s->given + s->given_count; g++) {
        const int id = g->row->setting->id;
        if (g->row->owner == OWN && (id == SET_TOKEN || id == SET_TOKEN_FILE))
            g->holds = g->text == c->token_setting;
    }
}

/* From the defaults on. */
static bool fill(struct config *c, struct fronts *fronts, struct trouble *t) {
    free(c->token);
    identities_release(&c->identities);
    cluster_settings_release(&c->cluster);
    *c = (struct config){
        .data = "./data",
        .token_name = "token",
        .outbound = true,
        .log_level = LOG_LEVEL_INFO,
        .disk_timeout_ms = LOG_DISK_TIMEOUT_MS,
        .succeeded_percent = 10,
        .compaction_ratio = COMPACTION_RATIO_DEFAULT,
        .clock_grace_ms = 3600 * 1000,
        .reports = REPORT_LIMITS_DEFAULT,
        .scrub_rate = SCRUB_RATE_DEFAULT,
        .scrub_interval_ms = SCRUB_INTERVAL_DEFAULT_S * 1000,
        .memory_bytes_max = (int64_t)(system_memory_limit() / 100 * LIMIT_MEMORY_PERCENT),
        .limits = {.connections_max = LIMIT_CONNECTIONS,
                   .inflight_max = LIMIT_INFLIGHT,
                   .request_timeout_ms = LIMIT_REQUEST_TIMEOUT_MS,
                   .idle_timeout_ms = LIMIT_IDLE_TIMEOUT_MS},
        .settings = c->settings,
    };
    fronts_free(fronts);
    fronts_init(fronts, &c->identities);
    struct taker k = {.config = c, .fronts = fronts};
    const struct settings_taker taker = {.ctx = &k, .set = set, .source_is_read = source_is_read};
    if (!settings_apply(c->settings, &taker, t))
        return false;
    mark_token_in_use(c);
    return check_all(c, fronts, t);
}

static struct config *config_new(struct fronts *fronts) {
    struct config *c = mem_alloc(sizeof *c);
    c->settings = mem_alloc(sizeof *c->settings);
    fronts_init(fronts, &c->identities);
    for (unsigned i = 0; i < fronts->count; i++)
        settings_add(c->settings, fronts->all[i].front->rows, i);
    settings_add(c->settings, own_rows, OWN);
    settings_add(c->settings, default_rows(), DEFAULTS);
    settings_add(c->settings, alert_rows, ALERTS);
    settings_add(c->settings, proxy_rows, PROXY);
    settings_add(c->settings, cluster_rows, CLUSTER);
    settings_add(c->settings, removed_rows, REMOVED);
    return c;
}

void config_free(struct config *c) {
    if (c == NULL)
        return;
    free(c->token);
    identities_release(&c->identities);
    cluster_settings_release(&c->cluster);
    settings_release(c->settings);
    free(c->settings);
    free(c);
}

struct config *config_read(struct fronts *fronts, int argc, char **argv, struct trouble *t) {
    struct config *c = config_new(fronts);
    settings_tell_unknown(c->settings);
    bool ok = settings_read(c->settings, argc, argv, t);
    if (ok && c->settings->asks_for_help)
        config_print_help(c->settings);
    else if (ok)
        ok = fill(c, fronts, t) && preflight_new_log(c, t);
    if (ok)
        return c;
    settings_add_place(c->settings, t);
    fronts_free(fronts);
    config_free(c);
    return NULL;
}

/* What was said must be good as a whole, for the next start, and what will hold until then, too. */
struct config *config_read_again(const struct config *running, struct fronts *fronts, int argc,
                                 char **argv, struct trouble *t) {
    struct config *c = config_new(fronts);
    bool ok = settings_read(c->settings, argc, argv, t) && fill(c, fronts, t) &&
              preflight_check(c, fronts, t);
    if (ok) {
        settings_keep(c->settings, running->settings);
        ok = fill(c, fronts, t) && preflight_check(c, fronts, t);
    }
    if (ok)
        return c;
    settings_add_place(c->settings, t);
    fronts_free(fronts);
    config_free(c);
    return NULL;
}

void config_print(const struct config *c) {
    const struct settings *s = c->settings;
    struct buf line;
    buf_init(&line, SIZE_MAX);
    for (size_t i = 0; i < s->row_count; i++) {
        const struct settings_row *row = &s->rows[i];
        const struct given *g = settings_next(s, row, NULL);
        if (row->setting->traits & SETTING_OPTION_ONLY || row->setting->help == NULL)
            continue;
        if (g == NULL)
            buf_printf(&line, "# %s = %s\n", row->setting->name,
                       row->setting->otherwise ? row->setting->otherwise : "");
        for (; g != NULL; g = settings_next(s, row, g)) {
            buf_printf(&line, "%s = ", row->setting->name);
            given_show(g, &line);
            buf_add_str(&line, "  # ");
            given_show_place(s, g, &line);
            buf_add_str(&line, "\n");
        }
    }
    fwrite(line.p, 1, line.n, stdout);
    buf_release(&line);
}
