#include "model/outbox/row.h"

#include "base/json_member.h"
#include "base/le.h"
#include "base/limits.h"
#include "base/number.h"
#include "model/metadata/message_json.h"
#include "model/uid.h"

#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

#define DELAY_MS_MAX (LIMIT_DELAY_SECONDS * INT64_C(1000))

static bool follows_hyphen(size_t byte) {
    return byte == 4 || byte == 6 || byte == 8 || byte == 10;
}

bool outbox_uuid_is_zero(const uint8_t uuid[static OUTBOX_UUID_BYTES]) {
    static const uint8_t zero[OUTBOX_UUID_BYTES];
    return memcmp(uuid, zero, sizeof zero) == 0;
}

bool outbox_uuid_parse(struct span text, uint8_t ret[static OUTBOX_UUID_BYTES]) {
    if (text.n != OUTBOX_UUID_SIZE - 1)
        return false;
    const uint8_t *at = text.p;
    for (size_t i = 0; i < OUTBOX_UUID_BYTES; i++, at += 2) {
        if (follows_hyphen(i) && *at++ != '-')
            return false;
        const int high = number_hex_digit(at[0]), low = number_hex_digit(at[1]);
        if (high < 0 || low < 0)
            return false;
        ret[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

void outbox_uuid_format(const uint8_t uuid[static OUTBOX_UUID_BYTES],
                        char ret[static OUTBOX_UUID_SIZE]) {
    for (size_t i = 0; i < OUTBOX_UUID_BYTES; i++, ret += 2) {
        if (follows_hyphen(i))
            *ret++ = '-';
        number_put_hex(uuid[i], 2, ret);
    }
    *ret = '\0';
}

/* -- the message ------------------------------------------------------------------------------- */

void outbox_row_reject(struct outbox_row *row, const char *error_class, const char *format, ...) {
    if (row->error_class != NULL)
        return;
    char text[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    row->error_class = error_class;
    buf_add_str(&row->error, text);
}

static void read_message(struct outbox_row *row, size_t payload_bytes_max) {
    struct field_errors errors;
    errors.count = 0; /* the items are large, and are not read beyond the count */
    const struct fields f = {
        .object = row->json, .prefix = "", .errors = &errors, .is_lenient = true};
    struct content content;
    message_json_read(&row->message, &content, &f,
                      (struct message_json_options){.accepts_document = true}, &row->decoded);
    if (errors.count > 0) {
        outbox_row_reject(row, "InvalidMessage", "%s %s", errors.items[0].field,
                          errors.items[0].message);
        return;
    }
    message_json_place(&row->message, &content, &row->decoded);
    row->has_message = true;
    if (content_is_too_large(&content, "", payload_bytes_max, &errors))
        outbox_row_reject(row, "MessageTooLarge", "%s %s", errors.items[0].field,
                          errors.items[0].message);
}

void outbox_row_parse(struct outbox_row *row, size_t payload_bytes_max) {
    row->error = row->decoded = (struct buf){.max = SIZE_MAX};
    struct json_error error;
    row->json = json_parse(row->text, &error);
    if (row->json == NULL)
        outbox_row_reject(row, "InvalidJSON", "line %d, column %d: %s", error.line, error.column,
                          error.text);
    else if (!json_is(row->json, JSON_OBJECT))
        outbox_row_reject(row, "InvalidMessage", "the message must be one JSON object");
    else
        read_message(row, payload_bytes_max);
}

void outbox_row_release(struct outbox_row *row) {
    json_free(row->json);
    buf_release(&row->decoded);
    buf_release(&row->error);
}

void outbox_row_write_uid_header(const struct outbox_row *row, struct buf *out) {
    struct span uid = member_text(row->json, "uid");
    if (!uid_is_valid(uid))
        uid = member_text(json_get(row->json, "headers"), UID_HEADER);
    if (!uid_is_valid(uid))
        return;
    struct json_writer w;
    json_writer_init(&w, out);
    buf_add_str(out, "{\"" UID_HEADER "\":");
    json_put_string(&w, uid);
    buf_add_byte(out, '}');
}

bool outbox_queue_name_is_valid(struct span name) {
    return name.n > 0 && name.n <= LIMIT_QUEUE_NAME && span_is_utf8(name);
}

/* -- its settings ------------------------------------------------------------------------------ */

int64_t outbox_delay_left(int64_t delay_ms, int64_t created_at, int64_t now) {
    return delay_ms > 0 ? MIN(MAX(created_at + delay_ms - now, 0), DELAY_MS_MAX) : 0;
}

void outbox_settings_pack(const struct message_new *m, uint8_t ret[static OUTBOX_SETTINGS_BYTES]) {
    le_put64(ret, (uint64_t)m->delay_ms);
    le_put64(ret + 8, (uint64_t)m->ttl_ms);
    ret[16] = m->max_retries;
    ret[17] = m->priority;
}

static int64_t unpack_duration(const uint8_t *p) {
    return le_get64(p) <= DELAY_MS_MAX ? (int64_t)le_get64(p) : -1;
}

struct message_new outbox_settings_unpack(struct span packed) {
    if (packed.n != OUTBOX_SETTINGS_BYTES)
        return (struct message_new){.delay_ms = -1, .ttl_ms = -1};
    return (struct message_new){.delay_ms = unpack_duration(packed.p),
                                .ttl_ms = unpack_duration(packed.p + 8),
                                .max_retries = MIN(packed.p[16], LIMIT_RETRIES),
                                .priority = MIN(packed.p[17], PRIORITY_MAX)};
}
