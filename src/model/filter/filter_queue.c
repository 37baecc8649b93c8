#include "model/filter/filter_queue.h"

void filter_add_queue(struct span name, struct buf *out) {
    filter_add_term("queue", name, out);
}

void filter_add_term(const char *word, struct span value, struct buf *out) {
    buf_printf(out, "%s:\"", word);
    for (size_t i = 0; i < value.n; i++) {
        uint8_t c = value.p[i];
        if (c < 0x20 || c == 0x7f) {
            buf_printf(out, "\\x%02x", c);
            continue;
        }
        if (c == '"' || c == '\\')
            buf_add_byte(out, '\\');
        buf_add_byte(out, c);
    }
    buf_add_byte(out, '"');
}
