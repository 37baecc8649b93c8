/* A dead letter of any broker. The first line holds the headers as a JSON object, and the rest is the value. */
#include "model/dialect/attempt.h"
#include "model/dialect/dialect.h"
#include "model/dialect/failed_task.h"
#include "model/dialect/republished.h"
#include "model/dialect/task_limit.h"
#include "model/dialect/text.h"
#include "model/dialect/workflow.h"
#include "model/metadata/header_table.h"
#include "model/metadata/told.h"
#include "model/metadata/value.h"

#include <assert.h>
#include <ctype.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_letter(const struct dialect_letter *letter) {
    assert(attempt_history_read(letter->headers).retry_ms >= 0);
    struct buf options = {.max = SIZE_MAX};
    attempt_add_counter_options(letter->headers, letter->value, &options);
    for (size_t i = 0; i < options.n; i++) /* a shell takes them without quotes */
        assert(isalnum(options.p[i]) || (options.p[i] != 0 && strchr(" -_.", options.p[i])));
    buf_release(&options);
    struct dialect_view view;
    struct buf copy = {.max = SIZE_MAX}; /* so that the sanitizer sees each result */
    dialect_view_init(&view, letter);
    const struct dialect_failure f = dialect_read(&view);
    assert(f.partition >= -1 && f.offset >= -1 && f.timestamp >= -1 && f.attempts >= -1);
    for (size_t i = 0; i < DIALECT_FIELD_COUNT; i++)
        buf_add_span(&copy, f.texts[i]);
    const struct dialect_message m = dialect_prepare(&view);
    buf_add_span(&copy, m.value);
    headers_to_json(m.headers, NULL, &copy);
    (void)dialect_digest(letter);
    dialect_view_release(&view);
    buf_release(&copy);
}

static void try_republished(struct span headers, struct span payload) {
    struct republished r;
    republished_init(&r, span_str("orders_error"), NULL,
                     &(struct message_new){.headers = headers, .payload = payload});
    if (r.is_failure) {
        republished_fit_error(&r, 300);
        assert(r.error_class.n + r.error.n + r.detail.n <= 300 && span_is_utf8(r.detail));
        struct json_error error;
        struct json *restored = json_parse(republished_restore(&r, r.mark).headers, &error);
        assert(json_is(restored, JSON_OBJECT));
        json_free(restored);
    }
    struct envelope v;
    republished_read_deaths(&r, &v);
    assert(v.death_count <= ENVELOPE_DEATHS);
    (void)attempt_may_be_retry(&r.message);
    assert(attempt_marks_read(&r.message).content == attempt_content(&r.message));
    republished_release(&r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span input = span_of(data, size);
    struct json_error error;
    struct json *headers = json_parse(text_before(input, "\n"), &error);
    struct buf table = {.max = SIZE_MAX};
    if (json_is(headers, JSON_OBJECT)) {
        table_wire_from_json(headers, &table);
        (void)told_read(headers);
        (void)task_is_timer(text_before(input, "\n"), text_after(input, "\n"));
        (void)celery_kind_of(text_before(input, "\n"), text_after(input, "\n"));
        (void)celery_wrapped_expiry(input);
        struct failed_task task =
            failed_task_read(text_before(input, "\n"), text_after(input, "\n"), input);
        buf_release(&task.name);
        (void)task_limit_is_set(TASK_ANY_LIMIT, text_before(input, "\n"), text_after(input, "\n"));
        try_republished(text_before(input, "\n"), text_after(input, "\n"));
    }
    struct dialect_mapping mapping = {.unwrap = span_str("u"), .reset = span_str("r*, t.m")};
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++)
        mapping.headers[i] = mapping.paths[i] = span_of(&"abcdefghi"[i], 1);
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    origin.read_from = span_str("orders_error");
    for (unsigned broker = DIALECT_KAFKA; broker <= DIALECT_OTHER_BROKER; broker *= 2)
        try_letter(&(struct dialect_letter){.broker = broker,
                                            .mapping = &mapping,
                                            .headers = table.n > 0 ? text_skip(buf_span(&table), 4)
                                                                   : (struct span){0},
                                            .value = text_after(input, "\n"),
                                            .origin = &origin});
    buf_release(&table);
    json_free(headers);
    return 0;
}
