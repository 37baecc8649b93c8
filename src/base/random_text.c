#include "base/random_text.h"

#include "base/number.h"

#include <sys/random.h>

bool random_hex(char *out, size_t digits) {
    if (getrandom(out, digits, 0) != (ssize_t)digits)
        return false;
    for (size_t i = 0; i < digits; i++)
        number_put_hex((uint8_t)out[i], 1, out + i);
    return true;
}
