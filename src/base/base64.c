#include "base/base64.h"

static const char base64_digits[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void base64_encode(struct span bytes, struct buf *out) {
    size_t full = bytes.n / 3, rest = bytes.n % 3;
    uint8_t *to = buf_reserve(out, (full + (rest > 0 ? 1 : 0)) * 4);
    const uint8_t *from = bytes.p;

    for (size_t i = 0; i < full; i++, from += 3, to += 4) {
        uint32_t group = (uint32_t)from[0] << 16 | (uint32_t)from[1] << 8 | from[2];
        to[0] = (uint8_t)base64_digits[group >> 18];
        to[1] = (uint8_t)base64_digits[group >> 12 & 63];
        to[2] = (uint8_t)base64_digits[group >> 6 & 63];
        to[3] = (uint8_t)base64_digits[group & 63];
    }
    out->n += full * 4;

    if (rest > 0) {
        uint32_t group = (uint32_t)from[0] << 16 | (rest == 2 ? (uint32_t)from[1] << 8 : 0);
        to[0] = (uint8_t)base64_digits[group >> 18];
        to[1] = (uint8_t)base64_digits[group >> 12 & 63];
        to[2] = rest == 2 ? (uint8_t)base64_digits[group >> 6 & 63] : '=';
        to[3] = '=';
        out->n += 4;
    }
}

void base64_encode_url(struct span bytes, struct buf *out) {
    size_t i = out->n;
    base64_encode(bytes, out);
    for (; i < out->n && out->p[i] != '='; i++)
        out->p[i] = out->p[i] == '+' ? '-' : out->p[i] == '/' ? '_' : out->p[i];
    out->n = i;
}

/* Or-ing several values keeps the bit of 64, which stands for no digit. A table: the digits of what
 * is sent are as random as it is, and a wrong guess of a branch costs more than all the rest. */
static const uint8_t base64_values[256] = {
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 62, 64, 64, 64, 63,
    52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 64, 64, 64, 64, 64, 64, 64, 0,  1,  2,  3,  4,  5,  6,
    7,  8,  9,  10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 64, 64, 64, 64, 64,
    64, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48,
    49, 50, 51, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
};

static uint32_t base64_value(uint8_t c) {
    return base64_values[c];
}

enum err base64_decode(struct span text, struct buf *out) {
    if (text.n % 4 != 0)
        return ERR_INVALID;
    if (text.n == 0)
        return OK;

    const uint8_t *from = text.p;
    size_t padding = from[text.n - 1] != '=' ? 0 : from[text.n - 2] != '=' ? 1 : 2;
    size_t full = text.n / 4 - (padding > 0 ? 1 : 0);
    uint8_t *to = buf_reserve(out, text.n / 4 * 3);

    for (size_t i = 0; i < full; i++, from += 4, to += 3) {
        uint32_t a = base64_value(from[0]), b = base64_value(from[1]);
        uint32_t c = base64_value(from[2]), d = base64_value(from[3]);
        if ((a | b | c | d) > 63)
            return ERR_INVALID;
        uint32_t group = a << 18 | b << 12 | c << 6 | d;
        to[0] = (uint8_t)(group >> 16);
        to[1] = (uint8_t)(group >> 8);
        to[2] = (uint8_t)group;
    }
    if (padding > 0) {
        uint32_t a = base64_value(from[0]), b = base64_value(from[1]);
        uint32_t c = padding == 1 ? base64_value(from[2]) : 0;
        if ((a | b | c) > 63)
            return ERR_INVALID;
        uint32_t group = a << 18 | b << 12 | c << 6;
        /* Bits that stand for no byte must be zero, so that one text stands for some bytes and no
         * other does. */
        if ((group & (padding == 1 ? 0xffU : 0xffffU)) != 0)
            return ERR_INVALID;
        to[0] = (uint8_t)(group >> 16);
        if (padding == 1)
            to[1] = (uint8_t)(group >> 8);
    }
    out->n += text.n / 4 * 3 - padding;
    return OK;
}

enum err base64_decode_lines(struct span text, struct buf *out) {
    if (base64_decode(text, out) == OK)
        return OK;
    struct buf joined = {.max = SIZE_MAX};
    size_t i = 0;
    for (; i < text.n; i++) {
        if (base64_value(text.p[i]) <= 63 || text.p[i] == '=')
            buf_add_byte(&joined, text.p[i]);
        else if (text.p[i] != '\r' && text.p[i] != '\n')
            break;
    }
    const enum err err = i == text.n ? base64_decode(buf_span(&joined), out) : ERR_INVALID;
    buf_release(&joined);
    return err;
}
