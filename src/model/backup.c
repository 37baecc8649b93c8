#include "model/backup.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/number.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ID_DIGITS = 16 };

static bool read_number(const struct json *v, const char *name, uint64_t most, uint64_t *ret) {
    const struct json *member = json_get(v, name);
    if (!json_is(member, JSON_INTEGER) || json_integer(member) < 0 ||
        (uint64_t)json_integer(member) > most)
        return false;
    *ret = (uint64_t)json_integer(member);
    return true;
}

bool backup_id_parse(struct span text, uint64_t *ret) {
    static const char digits[] = "0123456789abcdef";
    uint64_t id = 0;
    if (text.n != ID_DIGITS)
        return false;
    for (size_t i = 0; i < text.n; i++) {
        const char *digit = memchr(digits, text.p[i], sizeof digits - 1);
        if (digit == NULL)
            return false;
        id = id << 4 | (uint64_t)(digit - digits);
    }
    *ret = id;
    return true;
}

void backup_id_put(struct json_writer *w, const char *name, uint64_t id) {
    char text[ID_DIGITS];
    number_put_hex(id, sizeof text, text);
    json_name(w, name);
    json_put_string(w, span_of(text, sizeof text));
}

static bool read_optional_id(const struct json *v, const char *name, uint64_t *ret) {
    const struct json *member = json_get(v, name);
    return member == NULL ||
           (json_is(member, JSON_STRING) && backup_id_parse(json_string(member), ret));
}

static bool read_optional_number(const struct json *v, const char *name, uint64_t *ret) {
    return json_get(v, name) == NULL || read_number(v, name, INT64_MAX, ret);
}

static bool read_lineage(const struct json *v, struct backup *b) {
    if (!read_optional_id(v, "backup_id", &b->id))
        return false;
    b->audited_id = b->id;
    return read_optional_id(v, "log_id", &b->log_id) &&
           read_optional_number(v, "generation", &b->generation) &&
           read_optional_number(v, "anchor", &b->anchor) &&
           read_optional_number(v, "audit_entry", &b->audit_entry) &&
           read_optional_id(v, "audited_id", &b->audited_id);
}

bool backup_read(const struct json *v, struct backup *ret) {
    uint64_t version = BACKUP_VERSION, at, replayed_at = 0, kept_until = 0;
    struct backup b = {0};
    bool is_good = (json_get(v, "nixie_backup") == NULL ||
                    read_number(v, "nixie_backup", BACKUP_VERSION, &version)) &&
                   read_number(v, "segment_bytes", UINT32_MAX, &b.segment_bytes) &&
                   read_number(v, "last_segment", UINT32_MAX, &b.last_segment) &&
                   read_number(v, "first_segment", b.last_segment, &b.first_segment) &&
                   read_number(v, "last_segment_bytes", b.segment_bytes, &b.last_segment_bytes) &&
                   read_number(v, "at_ms", INT64_MAX, &at) && b.first_segment > 0 &&
                   b.last_segment_bytes > 0;
    if (!is_good || !read_lineage(v, &b) ||
        !read_optional_number(v, "replayed_at_ms", &replayed_at) ||
        !read_optional_number(v, "kept_until_ms", &kept_until) ||
        !read_optional_number(v, "unreplayed_from", &b.unreplayed_from) ||
        !read_optional_number(v, "next_audit_entry", &b.next_audit))
        return false;
    const struct json *before = json_get(v, "before");
    if (json_is(before, JSON_STRING) && json_string(before).n < sizeof b.before)
        memcpy(b.before, json_string(before).p, json_string(before).n);
    b.at = (int64_t)at;
    b.replayed_at = (int64_t)replayed_at;
    b.kept_until = (int64_t)kept_until;
    *ret = b;
    return true;
}

void backup_write(const struct backup *b, struct buf *out) {
    char at[TIME_TEXT_SIZE];
    time_format(b->at, at);
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    member_put_number(&w, "nixie_backup", BACKUP_VERSION);
    member_put_number(&w, "segment_bytes", b->segment_bytes);
    member_put_number(&w, "first_segment", b->first_segment);
    member_put_number(&w, "last_segment", b->last_segment);
    member_put_number(&w, "last_segment_bytes", b->last_segment_bytes);
    json_name(&w, "at");
    json_put_str(&w, at);
    member_put_number(&w, "at_ms", (uint64_t)b->at);
    backup_id_put(&w, "log_id", b->log_id);
    member_put_number(&w, "generation", b->generation);
    backup_id_put(&w, "backup_id", b->id);
    member_put_number(&w, "anchor", b->anchor);
    member_put_number(&w, "audit_entry", b->audit_entry);
    if (b->audit_entry != 0 && b->audited_id != b->id)
        backup_id_put(&w, "audited_id", b->audited_id);
    if (b->replayed_at != 0)
        member_put_number(&w, "replayed_at_ms", (uint64_t)b->replayed_at);
    if (!backup_is_verified(b))
        member_put_number(&w, "unreplayed_from", b->unreplayed_from);
    if (b->next_audit != 0)
        member_put_number(&w, "next_audit_entry", b->next_audit);
    if (b->before[0] != '\0')
        member_put_text(&w, "before", span_str(b->before));
    if (b->kept_until != 0)
        member_put_number(&w, "kept_until_ms", (uint64_t)b->kept_until);
    json_end(&w, '}');
    buf_add_byte(out, '\n');
}

bool backup_is_same(const struct backup *a, const struct backup *b) {
    return a->at == b->at && a->id == b->id && backup_end(a) == backup_end(b);
}

uint64_t backup_end(const struct backup *b) {
    return b->last_segment * b->segment_bytes + b->last_segment_bytes;
}

uint64_t backup_bytes(const struct backup *b) {
    return (b->last_segment - b->first_segment) * b->segment_bytes + b->last_segment_bytes;
}

uint64_t backup_segment_bytes(const struct backup *b, uint64_t number) {
    return number == b->last_segment ? b->last_segment_bytes : b->segment_bytes;
}

void backup_segment_name(char out[static BACKUP_NAME_BYTES], uint64_t number) {
    (void)snprintf(out, BACKUP_NAME_BYTES, "segment-%016" PRIu64, number);
}

bool backup_segment_number(const char *name, uint64_t *ret) {
    static const char before[] = "segment-";
    size_t n = sizeof before - 1;
    if (strlen(name) != n + 16 || memcmp(name, before, n) != 0)
        return false;
    const char *digits = name + n + strspn(name + n, "0");
    return number_parse(span_str(digits), UINT32_MAX, ret);
}
