#include "protocols/amqp/publish_options.h"

#include "base/limits.h"

static bool read_string(const struct table_item *item, size_t max, struct span *ret) {
    if (item->letter != 'S' && item->letter != 'x')
        return false;
    struct span text = span_of(item->value.p + 4, item->value.n - 4);
    if (text.n > max)
        return false;
    *ret = text;
    return true;
}

static bool read_delay(const struct table_item *item, int64_t *ret_ms) {
    bool is_signed = strchr("bsUIlL", item->letter) != NULL;
    if (is_signed ? item->value.p[0] >= 0x80 : strchr("Bui", item->letter) == NULL)
        return false;
    int64_t ms = 0;
    for (size_t i = 0; i < item->value.n; i++)
        ms = ms * 256 + item->value.p[i];
    if (ms > LIMIT_DELAY_SECONDS * INT64_C(1000))
        return false;
    *ret_ms = ms;
    return true;
}

const char *publish_options_read(const struct content_head *content, struct message_new *m,
                                 bool *is_atomic) {
    struct span headers = content_headers(content);
    if (headers.n <= 4)
        return NULL;
    struct span rest = span_of(headers.p + 4, headers.n - 4);
    struct table_item item;
    while (table_next(&rest, &item)) {
        if (item.letter == 'V')
            continue;
        if (span_equal_str(item.key, "x-nixie-key") && !read_string(&item, LIMIT_KEY, &m->key))
            return "x-nixie-key must be a string of at most 255 bytes";
        if (span_equal_str(item.key, IDEMPOTENCY_KEY_HEADER) &&
            !read_string(&item, LIMIT_IDEMPOTENCY_KEY, &m->idempotency_key))
            return "x-nixie-idempotency-key must be a string of at most 255 bytes";
        if (span_equal_str(item.key, "x-nixie-atomic")) {
            if (item.letter != 't')
                return "x-nixie-atomic must be a boolean";
            *is_atomic = item.value.p[0] != 0;
        }
        if (span_equal_str(item.key, "x-nixie-delay") && !read_delay(&item, &m->delay_ms))
            return "x-nixie-delay must be an integer number of milliseconds, from 0 to 365 days";
    }
    return NULL;
}
