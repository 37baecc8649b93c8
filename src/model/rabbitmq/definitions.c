#include "model/rabbitmq/definitions.h"

#include <string.h>

void definitions_mend(struct buf *text) {
    uint8_t *comma = NULL;
    bool is_text = false;
    for (size_t i = 0; i < text->n; i++) {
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
