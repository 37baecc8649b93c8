/* Sizing a JSON text before it is parsed. Any thread. */
#pragma once

#include "base/bytes.h"

/* An upper bound for the number of values in the text. */
static inline size_t json_count_values(struct span text) {
    size_t count = 1;
    bool is_in_string = false;
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c == '"')
            is_in_string = !is_in_string;
        else if (is_in_string)
            i += c == '\\';
        else
            count += c == ',' || c == '[' || c == '{';
    }
    return count;
}
