#include "model/uid.h"

#include "base/json_member.h"
#include "base/limits.h"

#include <string.h>

bool uid_is_valid(struct span uid) {
    return uid.n > 0 && uid.n <= LIMIT_UID && span_is_utf8(uid) &&
           memchr(uid.p, '\0', uid.n) == NULL;
}

/* Spares other messages the parser. It looks for the hyphen, which is rarer than the quote, and memmem's setup would cost more. */
static bool mentions_uid(struct span headers) {
    static const char name[] = "\"" UID_HEADER "\"";
    const size_t name_bytes = sizeof name - 1, hyphen_at = strlen("\"nixie");
    for (size_t at = 0; at + name_bytes <= headers.n; at++) {
        const uint8_t *hyphen =
            memchr(headers.p + at + hyphen_at, '-', headers.n - name_bytes - at + 1);
        if (hyphen == NULL)
            return false;
        at = (size_t)(hyphen - headers.p) - hyphen_at;
        if (memcmp(headers.p + at, name, name_bytes) == 0)
            return true;
    }
    return false;
}

bool uid_hash_from_headers(struct span headers, struct hash128 *ret) {
    if (!mentions_uid(headers))
        return false;
    struct json *object = json_parse_stored(headers);
    const struct span uid = member_text(object, UID_HEADER);
    const bool is_valid = uid_is_valid(uid);
    if (is_valid)
        *ret = uid_hash(uid);
    json_free(object);
    return is_valid;
}
