#include "model/rabbitmq/definitions.h"

#include "base/json.h"

#include <string.h>

void definitions_mend(struct buf *text) {
    uint8_t *comma = NULL;
    bool is_text = false;
    size_t i = json_mark_bytes(buf_span(text));
    if (i > 0)
        memset(text->p, ' ', i);
    for (; i < text->n; i++) {
        uint8_t c = text->p[i];
        if (is_text && c == '\\') {
            i++;
        } else if (c == '"') {
            is_text = !is_text;
            comma = NULL;
        } else if (!is_text && (c == ']' || c == '}') && comma != NULL) {
            *comma = ' ';
            comma = NULL;
        } else if (!is_text && memchr(" \t\r\n", c, 4) == NULL) {
            comma = c == ',' ? &text->p[i] : NULL;
        }
    }
}
