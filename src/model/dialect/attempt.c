#include "model/dialect/attempt.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "model/dialect/frameworks.h"
#include "model/dialect/republished.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"
#include "model/metadata/metadata.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

#define DRAMATIQ_MEMBER "\"actor_name\""
#define SHORT_PAYLOAD_MAX 4096
#define COUNTER_MAX 1000000 /* a larger number is a time */

/* Besides applications' own counters, these match Celery's `retries`, NServiceBus.Retries, MT-Redelivery-Count and rbs2-defer-count. */
static const char *const COUNTER_WORDS[] = {"retry", "retrie", "attempt", "redeliver",
                                            "defer-count"};

static bool has_word(struct span text, const char *word) {
    for (size_t at = 0, n = strlen(word); at + n <= text.n; at++)
        if ((text.p[at] | ' ') == word[0] && strncasecmp((const char *)text.p + at, word, n) == 0)
            return true;
    return false;
}

static bool has_counter_word(struct span text) {
    for (size_t i = 0; text.n > 0 && i < sizeof COUNTER_WORDS / sizeof *COUNTER_WORDS; i++)
        if (has_word(text, COUNTER_WORDS[i]))
            return true;
    return false;
}

/* A header such as x-max-retries is a limit. */
static bool is_counter(struct span name) {
    return has_counter_word(name) && !has_word(name, "max");
}

/* Every publish to a protected queue asks this, so other payloads are not searched. */
static bool json_object_contains(struct span payload, const char *part) {
    size_t at = 0;
    while (at < payload.n && payload.p[at] <= ' ')
        at++;
    if (at == payload.n || payload.p[at] != '{')
        return false;
    char text[SHORT_PAYLOAD_MAX + 1];
    if (payload.n > SHORT_PAYLOAD_MAX)
        return text_contains(payload, part);
    memcpy(text, payload.p, payload.n); /* glibc vectorizes strstr, but not memmem */
    text[payload.n] = '\0';
    return strstr(text, part) != NULL;
}

static bool may_wrap_headers(struct span payload) {
    return text_starts_with(payload, span_str(JSON_IN_BASE64)) ||
           json_object_contains(payload, "eaders\"");
}

bool attempt_may_be_retry(const struct message_new *m) {
    return may_wrap_headers(m->payload) || has_counter_word(m->headers) ||
           symfony_is_envelope(m->payload) || json_object_contains(m->payload, DRAMATIQ_MEMBER);
}

bool attempt_payload_has_counter(struct span payload) {
    return has_counter_word(span_of(payload.p, MIN(payload.n, SHORT_PAYLOAD_MAX)));
}

static uint64_t count_retries(struct dialect_headers headers) {
    uint64_t sum = 0;
    for (const struct typed_header *h = headers.items; headers.count-- > 0; h++) {
        const int64_t n = is_counter(h->name) ? dialect_number(h->value, COUNTER_MAX) : -1;
        sum += n > 0 ? (uint64_t)n : 0;
    }
    return sum;
}

/* The message id of a Dramatiq task, or empty. Its worker republishes a retry twice with one count: to the delay queue, and back. */
static struct span dramatiq_id(struct dialect_view *view) {
    const struct json *body =
        text_contains(view->body_text, DRAMATIQ_MEMBER) ? dialect_body(view) : NULL;
    return member_text(body, "message_id");
}

/* Of a framework's failure headers, and of x-error and its companions. 0 if they are absent. */
static uint64_t hash_error(struct republished *r) {
    uint64_t hash = r->names_origin ? hash64(r->error_class, hash64(r->error, 0)) : 0;
    for (size_t field = DIALECT_ERROR_CLASS; field <= DIALECT_TRACE; field++) {
        const struct span text = dialect_text(&r->view, dialect_plain.fields[field]);
        hash = text.n > 0 ? hash64(text, hash) : hash;
    }
    return hash;
}

static uint64_t hash_death_queue(struct republished *r) {
    struct envelope v;
    republished_read_deaths(r, &v);
    return v.death_count > 0 ? hash64(v.deaths[0].queue, 0) : 0;
}

static bool describes_failure(struct span name) {
    return has_counter_word(name) || has_word(name, "error") || has_word(name, "exception") ||
           has_word(name, "fail") || has_word(name, "reason") || has_word(name, "death");
}

static void add_label(struct attempt_marks *marks, struct span name, struct value v) {
    const bool is_scalar = v.type != VALUE_TABLE && v.type != VALUE_ARRAY;
    if (marks->label_count < ATTEMPT_LABELS_MAX && is_scalar && !describes_failure(name) &&
        !span_equal_str(name, ORIGINAL_HEADER))
        marks->labels[marks->label_count++] =
            (struct attempt_label){.name = (uint16_t)hash64(name, 0),
                                   .value = (uint16_t)hash64(v.bytes, (uint64_t)v.integer)};
}

/* A retry may wrap the original's headers in tables. Validation has limited their depth. */
static void add_labels(struct attempt_marks *marks, const struct typed_header *h) {
    add_label(marks, h->name, h->value);
    struct span members = h->value.type == VALUE_TABLE ? h->value.bytes : (struct span){0};
    for (struct typed_header member; typed_header_next(&members, &member);)
        add_labels(marks, &member);
}

struct label_match attempt_compare_labels(const struct attempt_marks *copy,
                                          const struct attempt_marks *original) {
    struct label_match match = {0};
    for (unsigned i = 0; i < copy->label_count; i++) {
        for (unsigned k = 0; k < original->label_count; k++) {
            const struct attempt_label a = copy->labels[i], b = original->labels[k];
            match.equal |= (unsigned)(a.name == b.name && a.value == b.value) << i;
            match.different |= (unsigned)(a.name == b.name) << i;
        }
    }
    match.different &= ~match.equal;
    return match;
}

struct attempt_marks attempt_marks_read(const struct message_new *m) {
    struct republished r;
    republished_init(&r, (struct span){0}, NULL, m);
    const struct span dramatiq = dramatiq_id(&r.view);
    /* A Celery task may retry with other arguments, and Taskiq counts its retries in the payload too. */
    const struct span task_id = dialect_text(&r.view, "task").n > 0 ? dialect_text(&r.view, "id")
                                : dialect_text(&r.view, "task_name").n > 0
                                    ? dialect_text(&r.view, "task_id")
                                    : dramatiq;
    const struct span message_id = metadata_unpack(m->envelope).properties[STANDARD_MESSAGE_ID];
    struct attempt_marks marks = {
        .content = hash64(m->key, task_id.n > 0 ? hash64(task_id, 0) : republished_digest(m)),
        .ids = hash64(message_id, hash64(dialect_text(&r.view, REDRIVE_MARK_HEADER), 0)),
        .message_id = message_id.n > 0 ? hash64(message_id, 0) : 0,
        .retries = count_retries(r.view.headers),
        .error = hash_error(&r),
        .died_in = hash_death_queue(&r),
        .has_retry_stamp =
            (dramatiq.n > 0 && json_get(json_get(dialect_body(&r.view), "options"), "retries")) ||
            symfony_has_retry_stamp(m->payload) || text_contains(m->headers, SYMFONY_RETRY_STAMP),
        .is_audit = dialect_text(&r.view, "NServiceBus.ProcessingEnded").n > 0,
        .is_failure = r.names_origin};
    if (message_id.n > 0)
        add_label(&marks, (struct span){0},
                  (struct value){.type = VALUE_STRING, .bytes = message_id});
    for (size_t i = 0; i < r.view.headers.count; i++)
        add_labels(&marks, &r.view.headers.items[i]);
    republished_release(&r);
    return marks;
}

uint64_t attempt_content(const struct message_new *m) {
    const bool may_have_task_id =
        may_wrap_headers(m->payload) || text_contains(m->headers, "task") ||
        text_contains(m->envelope, "task") || json_object_contains(m->payload, DRAMATIQ_MEMBER);
    return may_have_task_id ? attempt_marks_read(m).content : hash64(m->key, republished_digest(m));
}

static bool has_new_error(const struct attempt_marks *copy, const struct attempt_marks *original) {
    return copy->error != 0 && copy->error != original->error;
}

bool attempt_shows_new_failure(const struct attempt_marks *copy,
                               const struct attempt_marks *original) {
    return copy->retries > original->retries || copy->has_retry_stamp ||
           has_new_error(copy, original) || (copy->is_failure && !original->is_failure);
}

static bool has_other_id(const struct attempt_marks *copy, const struct attempt_marks *original) {
    return copy->message_id && original->message_id && copy->message_id != original->message_id;
}

enum copy_kind attempt_classify(const struct attempt_marks *copy,
                                const struct attempt_marks *original, struct copy_route route) {
    const bool has_failed = attempt_shows_new_failure(copy, original);
    if (copy->is_failure && has_failed)
        return COPY_FAILURE;
    if (copy->is_audit && !original->is_audit)
        return COPY_UNRELATED;
    if (route.returns && has_failed)
        return COPY_RETRY;
    /* Producers take the direct route too, and may send equal contents. */
    if (route.returns)
        return route.is_direct && has_other_id(copy, original) ? COPY_UNRELATED : COPY_REPEAT;
    if (route.enters_redriven_queue)
        return COPY_FAILURE;
    if (route.enters_error_queue)
        return has_failed || !original->is_in_error_queue ? COPY_FAILURE : COPY_UNRELATED;
    /* A listener leaves the failure headers in its retry, so the next failure may add nothing. */
    if (copy->is_failure && original->is_retry)
        return COPY_FAILURE;
    /* Dramatiq's delay queue has no route: its worker returns the message. */
    if (copy->has_retry_stamp)
        return COPY_RETRY;
    if (!route.reaches_workers && has_new_error(copy, original))
        return COPY_FAILURE;
    if (!route.is_awaited && (has_failed || original->is_retry))
        return COPY_SUSPECT;
    return route.reaches_workers && !has_failed ? COPY_UNRELATED : COPY_PASSED_ON;
}

/* -- the duration of retries ------------------------------------------------------------------- */

enum { RETRY_MAX_MS = 3600000, NSERVICEBUS_STEP_MS = 10000 };

/* These count attempts that precede the acknowledgement. */
#define IMMEDIATE_COUNTERS "kafka_deliveryAttempt|MT-Fault-RetryCount|NServiceBus.FLRetries"

/* Such as "2026-01-31 12:00:00:000000 Z"; 0 if it is invalid. */
static int64_t nservicebus_time(struct span text) {
    int64_t ms;
    return time_parse(span_of(text.p, MIN(text.n, TIME_TEXT_SIZE - 1)), &ms) == OK ? ms : 0;
}

/* The delays grow by a fixed step, and the headers have the beginning and the end of the last one. */
static int64_t nservicebus_retry_ms(int64_t retries, int64_t scheduled_at, int64_t failed_at) {
    const int64_t last_ms = scheduled_at > 0 && failed_at > scheduled_at
                                ? failed_at - scheduled_at
                                : retries * NSERVICEBUS_STEP_MS;
    return MIN(last_ms, RETRY_MAX_MS) * (retries + 1) / 2;
}

struct attempt_history attempt_history_read(struct span headers) {
    struct attempt_history history = {0};
    int64_t retries = 0, scheduled_at = 0, failed_at = 0;
    for (struct typed_header h; typed_header_next(&headers, &h);) {
        const int64_t count = is_counter(h.name) ? dialect_number(h.value, COUNTER_MAX) : 0;
        if (span_equal_str(h.name, "NServiceBus.Retries.Timestamp"))
            scheduled_at = nservicebus_time(h.value.bytes);
        else if (span_equal_str(h.name, "NServiceBus.TimeOfFailure"))
            failed_at = nservicebus_time(h.value.bytes);
        else if (span_equal_str(h.name, "NServiceBus.Retries"))
            retries = count;
        else if (count > 0 && !dialect_names_match(IMMEDIATE_COUNTERS, h.name))
            history.has_unknown_retries = true;
    }
    if (retries > 0)
        history.retry_ms =
            MIN(nservicebus_retry_ms(retries, scheduled_at, failed_at), RETRY_MAX_MS);
    return history;
}

/* -- an application's own counters ------------------------------------------------------------- */

#define OWN_COUNTER_BYTES_MAX 64
#define COUNTER_OPTIONS_BYTES 200 /* no further option is added after so many */
#define HEADER_PATH "header."
#define FRAMEWORK_COUNTERS "MT-*|rbs2-*|kafka_*|retry_topic-*|delayed-retry-count"

/* True for the name of a header in which an application counts its own retries. It needs no quotes in a path or a shell. */
static bool is_own_counter(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (!isalnum(name.p[i]) && name.p[i] != '-' && name.p[i] != '_')
            return false;
    return name.n <= OWN_COUNTER_BYTES_MAX && is_counter(name) && !has_word(name, "delay") &&
           !dialect_names_match(FRAMEWORK_COUNTERS, name);
}

static bool patch_mentions(struct span patch, struct span header) {
    char path[sizeof HEADER_PATH + OWN_COUNTER_BYTES_MAX + 1];
    snprintf(path, sizeof path, HEADER_PATH "%.*s\"", (int)header.n, (const char *)header.p);
    return patch.n > 0 && text_contains(patch, path);
}

void attempt_add_counter_options(struct span headers, struct span patch, struct buf *out) {
    const size_t start = out->n;
    for (struct typed_header h; typed_header_next(&headers, &h);) {
        /* Celery keeps its count on purpose (src/engine/redrive/README.md#task-deadlines). */
        if (span_equal_str(h.name, "task")) {
            out->n = start;
            return;
        }
        if (is_own_counter(h.name) && dialect_number(h.value, COUNTER_MAX) > 0 &&
            !patch_mentions(patch, h.name) && out->n - start < COUNTER_OPTIONS_BYTES)
            buf_printf(out, " --remove " HEADER_PATH "%.*s", (int)h.name.n, (const char *)h.name.p);
    }
}

bool attempt_patch_resets_counters(struct span patch) {
    if (patch.n == 0 || !has_counter_word(patch))
        return false;
    struct json *changes = json_parse_stored(patch);
    const size_t prefix = strlen(HEADER_PATH);
    bool resets = json_count(changes) > 0;
    for (size_t i = 0; resets && i < json_count(changes); i++) {
        const struct span path = member_text(json_at(changes, i), "path");
        resets = span_equal_str(member_text(json_at(changes, i), "op"), "remove") &&
                 span_starts_with(path, HEADER_PATH) &&
                 is_own_counter(span_of(path.p + prefix, path.n - prefix));
    }
    json_free(changes);
    return resets;
}
