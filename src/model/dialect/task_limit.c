#include "model/dialect/task_limit.h"

#include "base/base64.h"
#include "base/json_edit.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"

struct task_format {
    const char *sign_text; /* other texts are not parsed */
    const char *sign_path, *limit_path;
    bool is_nullable; /* otherwise the member is removed */
};

static const struct task_format celery_headers = {"\"argsrepr\"", "argsrepr", "expires", true};
static const struct task_format celery_body = {"\"argsrepr\"", "headers.argsrepr",
                                               "headers.expires", true};
static const struct task_format laravel_body = {"\"maxTries\"", "displayName", "retryUntil", true};
/* On SQS, Rebus counts from the time of the first send, which is a header too. */
static const struct task_format rebus_body = {"\"rbs2-", "headers.rbs2-msg-id",
                                              "headers.rbs2-time-to-be-received", false};

static const struct task_format dramatiq_body = {"\"actor_name\"", "actor_name", "options.retries",
                                                 false};

static bool remove_from(struct span text, const struct task_format *format, struct buf *out) {
    if (!text_contains(text, format->sign_text))
        return false;
    const struct span path = span_str(format->limit_path);
    struct json *root = json_parse_foreign(text, &(struct json_error){0});
    const bool is_task = root != NULL && json_path_get(root, span_str(format->sign_path)) != NULL;
    const struct json *limit = is_task ? json_path_get(root, path) : NULL;
    const bool is_set = limit != NULL && !json_is(limit, JSON_NULL);
    json_free(root);
    return is_set && (format->is_nullable ? json_edit_set(text, path, span_str("null"), out)
                                          : json_edit_remove(text, path, out)) == OK;
}

static bool remove_from_base64(struct span text, const struct task_format *format,
                               struct buf *out) {
    struct buf decoded = {.max = SIZE_MAX}, edited = {.max = SIZE_MAX};
    const bool was_removed = text_starts_with(text, span_str(JSON_IN_BASE64)) &&
                             base64_decode_lines(text, &decoded) == OK &&
                             remove_from(buf_span(&decoded), format, &edited);
    if (was_removed)
        base64_encode(buf_span(&edited), out);
    buf_release(&decoded);
    buf_release(&edited);
    return was_removed;
}

/* The brokers for SQS of Celery and Dramatiq encode the message. */
enum task_part task_limit_remove(enum task_limit limit, struct span headers, struct span payload,
                                 struct buf *out) {
    if (limit & TASK_DEADLINE) {
        if (remove_from(headers, &celery_headers, out))
            return TASK_PART_HEADERS;
        if (remove_from_base64(payload, &celery_body, out) ||
            remove_from(payload, &celery_body, out) || remove_from(payload, &laravel_body, out) ||
            remove_from(payload, &rebus_body, out))
            return TASK_PART_PAYLOAD;
    }
    if (limit & TASK_RETRY_COUNT && (remove_from_base64(payload, &dramatiq_body, out) ||
                                     remove_from(payload, &dramatiq_body, out)))
        return TASK_PART_PAYLOAD;
    return TASK_PART_NONE;
}

bool task_limit_is_set(enum task_limit limit, struct span headers, struct span payload) {
    struct buf unused = {.max = SIZE_MAX};
    const bool is_set = task_limit_remove(limit, headers, payload, &unused) != TASK_PART_NONE;
    buf_release(&unused);
    return is_set;
}

/* Laravel, Rebus and Dramatiq write their settings before the data. Celery writes the body first, and its headers after it. */
bool task_limit_may_follow(struct span prefix) {
    return text_contains(prefix, laravel_body.sign_text) ||
           text_contains(prefix, rebus_body.sign_text) ||
           text_contains(prefix, dramatiq_body.sign_text) ||
           text_starts_with(prefix, span_str("eyJxdWV1ZV9uYW1l")) || /* {"queue_name in base64 */
           text_starts_with(prefix, span_str("{\"body")) ||
           text_starts_with(prefix, span_str("eyJib2R5")); /* the same in base64 */
}
