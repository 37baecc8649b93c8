/* How a user gives name and password: PLAIN (RFC 4616) and AMQPLAIN (the specification's, a table without
 * its length). */
#include "protocols/amqp/front.h"

#include <string.h>

enum err auth_read(bool is_amqplain, struct span response, struct credentials *ret) {
    *ret = (struct credentials){0};
    if (!is_amqplain) {
        /* authorization identity (not used), NUL, user, NUL, password */
        const uint8_t *first = response.n ? memchr(response.p, 0, response.n) : NULL;
        if (first == NULL)
            return ERR_INVALID;
        struct span rest = span_of(first + 1, response.n - (size_t)(first + 1 - response.p));
        const uint8_t *second = rest.n ? memchr(rest.p, 0, rest.n) : NULL;
        if (second == NULL)
            return ERR_INVALID;
        ret->user = span_of(rest.p, (size_t)(second - rest.p));
        ret->password = span_of(second + 1, rest.n - ret->user.n - 1);
        return OK;
    }
    /* Only looked at, never decoded: a value that is none ends the walk. */
    bool has_user = false, has_password = false;
    struct table_item item;
    while (table_next(&response, &item)) {
        if (item.letter != 'S' && item.letter != 'x')
            continue;
        struct span text = span_of(item.value.p + 4, item.value.n - 4);
        if (span_equal_str(item.key, "LOGIN")) {
            ret->user = text;
            has_user = true;
        } else if (span_equal_str(item.key, "PASSWORD")) {
            ret->password = text;
            has_password = true;
        }
    }
    return has_user && has_password && response.n == 0 ? OK : ERR_INVALID;
}
