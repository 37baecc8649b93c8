#include "model/arn.h"

#include "base/ascii.h"
#include "base/limits.h"
#include "base/number.h"

#include <string.h>
#include <strings.h>

static const char layout[] = "tttttttt-tttt-7000-8iii-iiiiiiiiiiii"; /* time and id, in hex */

bool queue_of_arn(struct span arn, struct span *ret_name) {
    struct span parts[6];
    for (int i = 0; i < 5; i++) {
        const uint8_t *colon = arn.n > 0 ? memchr(arn.p, ':', arn.n) : NULL;
        if (colon == NULL)
            return false;
        size_t n = (size_t)(colon - arn.p);
        parts[i] = span_of(arn.p, n);
        arn = span_of(colon + 1, arn.n - n - 1);
    }
    *ret_name = arn;
    return span_equal_str(parts[0], "arn") && span_equal_str(parts[2], "sqs") && arn.n > 0;
}

bool id_of_message_uuid(struct span uuid, uint64_t *ret_id) {
    uint64_t id = 0;
    if (uuid.n != sizeof layout - 1)
        return false;
    for (size_t i = 0; i < uuid.n; i++) {
        uint8_t c = uuid.p[i], expected = (uint8_t)layout[i];
        if (is_lower(expected) ? !is_hex(c) : c != expected)
            return false;
        if (expected == 'i')
            id = id << 4 | (uint64_t)(is_digit(c) ? c - '0' : (c | 0x20) - 'a' + 10);
    }
    if (id == 0 || id > LIMIT_ID)
        return false;
    *ret_id = id;
    return true;
}

void message_uuid_write(int64_t created_at, uint64_t id, char ret[static MESSAGE_UUID_SIZE]) {
    memcpy(ret, layout, sizeof layout);
    number_put_hex((uint64_t)created_at >> 16, 8, ret);
    number_put_hex((uint64_t)created_at, 4, ret + 9);
    number_put_hex(id >> 48, 3, ret + 20);
    number_put_hex(id, 12, ret + 24);
}

bool message_uuid_matches(struct span uuid, int64_t created_at, uint64_t id) {
    char own[MESSAGE_UUID_SIZE];
    if (uuid.n != sizeof own - 1)
        return false;
    message_uuid_write(created_at, id, own);
    return strncasecmp(own, (const char *)uuid.p, uuid.n) == 0;
}
