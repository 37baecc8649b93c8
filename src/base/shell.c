#include "base/shell.h"

#include <string.h>

static bool is_plain(uint8_t c) {
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
           strchr("._-/:+@%", c) != NULL;
}

void shell_put_argument(struct buf *out, struct span text) {
    bool is_bare = text.n > 0 && text.p[0] != '-';
    for (size_t i = 0; i < text.n; i++)
        is_bare &= text.p[i] != '\0' && is_plain(text.p[i]);
    if (is_bare) {
        buf_add_span(out, text);
        return;
    }
    buf_add_byte(out, '\'');
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == '\'')
            buf_add_str(out, "'\\''");
        else
            buf_add_byte(out, text.p[i]);
    }
    buf_add_byte(out, '\'');
}
