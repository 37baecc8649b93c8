#include "doctor/live/sources.h"

#include "base/number.h"
#include "doctor/live/credentials.h"
#include "model/policy/alert.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define RECENT_LOSS_MS (30 * INT64_C(60000))
#define STOP_OTHER_READER                                                                          \
    "find the other server that reads this table, and pause or remove its source"

struct sink {
    const char *source;
    doctor_found *found;
    void *ctx;
    int64_t since; /* as in struct finding */
};

static void __attribute__((format(printf, 5, 6)))
add(const struct sink *s, const char *code, enum severity severity, const char *fix,
    const char *format, ...) {
    char fact[2048];
    va_list ap;
    va_start(ap, format);
    vsnprintf(fact, sizeof fact, format, ap);
    va_end(ap);
    s->found(s->ctx, &(struct finding){.code = code,
                                       .severity = severity,
                                       .queue = span_str(s->source),
                                       .fact = span_str(fact),
                                       .fix = span_str(fix),
                                       .since = s->since});
}

/* Connectors report errors as text, in which every failure at the HTTP proxy names it. */
static const char *fix_for(const char *error, const char *broker_fix) {
    return strstr(error, "the proxy ") != NULL
               ? "check the HTTP proxy, and the server settings proxy and no-proxy"
               : broker_fix;
}

struct advice {
    const char *for_error, *for_warning;
    const char *effect_of_pause;
    const char *for_loss;
};

static struct advice advice_for(const struct source_status *s) {
    if (s->is_outbox)
        return (struct advice){
            s->is_overdue ? "remove the cause; the rows stay in the table until then"
                          : "check the database and the source's definition; Nixie keeps retrying",
            s->is_stalled ? STOP_OTHER_READER : "save and delete that row",
            "new rows wait in the table", STOP_OTHER_READER};
    return (struct advice){
        fix_for(s->error, "check the broker and the source's secrets; Nixie keeps retrying"),
        fix_for(s->warning, "correct the source's definition or the broker's configuration"),
        "the broker's retention may remove unread records", "raise the topic's retention"};
}

void source_findings(const struct source_status *s, doctor_found *found, void *ctx) {
    const struct sink sink = {s->name, found, ctx, 0};
    const struct advice advice = advice_for(s);
    if (s->state == SOURCE_FAILING)
        add(&(struct sink){s->name, found, ctx, s->is_overdue ? s->oldest_row_at : 0}, "D60",
            SEVERITY_CRITICAL, advice.for_error, "the source is failing: %s", s->error);
    else if (s->warning[0] != '\0')
        add(&sink, "D60", SEVERITY_WARN, advice.for_warning, "the source has a warning: %s",
            s->warning);
    source_credential_findings(s, found, ctx);
    if (s->state == SOURCE_PAUSED || s->state == SOURCE_DISABLED)
        add(&sink, "D61", SEVERITY_WARN,
            s->state == SOURCE_PAUSED ? "run nixie source resume"
            : s->is_held ? "unless this restored server is a rehearsal, run nixie clock release"
                         : "set outbound = on and reload",
            "the source is %s, and %s", source_state_name(s->state), advice.effect_of_pause);
    if (s->lag >= ALERT_LAG_DEFAULT)
        add(&sink, "D62", SEVERITY_WARN,
            s->state == SOURCE_FULL ? "add workers, or free disk space or memory"
                                    : "check with nixie source show that the lag is falling",
            "the source is %s and has %s records to read", source_state_name(s->state),
            number_grouped((uint64_t)s->lag).text);
    if (s->totals.lost > 0)
        add(&sink, "D63", SEVERITY_CRITICAL, advice.for_loss, "%s: %s", source_loss_text(s),
            number_grouped(s->totals.lost).text);
    struct json_error error;
    struct json *stalls = json_parse(s->stalls, &error);
    if (json_count(stalls) > 0)
        add(&sink, "D64", SEVERITY_CRITICAL,
            "inspect the records with nixie source stalls, then fix the consumer or run nixie source skip",
            "stalled partitions of watched consumer groups: %zu", json_count(stalls));
    json_free(stalls);
}

void source_alert_findings(const struct source_status *s, int64_t now, doctor_found *found,
                           void *ctx) {
    struct source_status urgent = *s;
    if (!s->is_stalled || s->state != SOURCE_RUNNING)
        urgent.warning = "";
    if (now - s->totals.lost_at >= RECENT_LOSS_MS)
        urgent.totals.lost = 0;
    source_findings(&urgent, found, ctx);
}

void source_backlog_finding(const struct source_status *s, uint64_t parked, uint64_t unfinished,
                            doctor_found *found, void *ctx) {
    if (s->state == SOURCE_FULL && parked > 0 && 2 * parked >= unfinished)
        add(&(struct sink){s->name, found, ctx, 0}, "D65", SEVERITY_CRITICAL,
            "list the keys with nixie park, then redrive or discard their dead letters, or unpark them; or raise the source's backlog",
            "the source has stopped reading all keys, and %s of the %s messages in its backlog wait behind parked keys",
            number_grouped(parked).text, number_grouped(unfinished).text);
}
