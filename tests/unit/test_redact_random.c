/* On random values and texts, the redactor gives exactly the results of release 0.7, whose search skipped no byte.
 * `unit redact_random COUNT` prints the digest after each case, so that `cmp` finds the first difference between two builds. */
#include "check.h"

#include "base/hash.h"
#include "base/redact.h"
#include "base/rng.h"

#include <inttypes.h>
#include <stdlib.h>

enum { CASES = 3000, VALUES_MAX = 3 };
#define RELEASED_DIGEST                                                                            \
    UINT64_C(0x7e2529325b14fe62) /* of these cases, with that release's redact.c */

static struct rng rng;

static size_t below(size_t n) {
    return (size_t)rng_below(&rng, n);
}

static void add_noise(size_t count, struct buf *out) {
    static const char *const signs[] = {
        " ", "\n", ".", "...",    "\xe2\x80\xa6", " [...] ", "\\",     "\\x",
        "%", "+",  "/", "'\n  '", "\xc3\xbc",     "\x80",    "c0FFee", "Word"};
    for (size_t i = 0; i < count; i++) {
        if (below(3) == 0)
            buf_add_str(out, signs[below(sizeof signs / sizeof *signs)]);
        else
            buf_add_byte(out, (uint8_t)(below(8) == 0 ? below(256) : '0' + below('z' - '0' + 1)));
    }
}

static void add_base64(struct span text, struct buf *out) {
    static const char common[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    const char *last = below(2) ? "+/" : "-_";
    for (size_t bit = 0; bit < 8 * text.n; bit += 6) {
        const int pair = text.p[bit / 8] << 8 | (bit / 8 + 1 < text.n ? text.p[bit / 8 + 1] : 0);
        const int digit = pair >> (10 - bit % 8) & 63;
        buf_add_byte(out, (uint8_t)(digit < 62 ? common[digit] : last[digit - 62]));
    }
}

static void add_escaped(struct span text, struct buf *out) {
    static const char *const prefixes[] = {"", "%", "\\x", "\\u00"};
    const char *prefix = prefixes[below(4)];
    for (size_t i = 0; i < text.n; i++) {
        if (*prefix != '\0' && below(4) > 0)
            buf_add_byte(out, *prefix == '%' && text.p[i] == ' ' ? '+' : text.p[i]);
        else
            buf_printf(out, below(2) ? "%s%02x" : "%s%02X", prefix, text.p[i]);
    }
}

static void add_quotation(struct span value, size_t layers, struct buf *out) {
    add_noise(below(2) ? below(6) : 0, out);
    if (layers > 0) {
        struct buf inner = {.max = SIZE_MAX};
        add_quotation(value, layers - 1, &inner);
        (below(3) == 0 ? add_base64 : add_escaped)(buf_span(&inner), out);
        buf_release(&inner);
    } else {
        const size_t start = below(4) == 0 ? below(value.n) : 0;
        if (start > 0)
            buf_add_str(out, below(2) ? "..." : "\xe2\x80\xa6");
        buf_add(out, value.p + start, below(3) == 0 ? 1 + below(value.n - start) : value.n - start);
    }
    add_noise(below(2) ? below(6) : 0, out);
}

/* Some of these texts exceed the search's budget. */
static void add_repetition(struct redactor *r, struct buf *text) {
    uint8_t letters[1000];
    memset(letters, 'a', sizeof letters);
    redactor_add(r, span_of(letters, 200 + below(500)));
    buf_add(text, letters, 500 + below(500));
}

/* Adds the results of a new case to the digest. Returns true if anything was hidden. */
static bool run_case(uint64_t *digest) {
    struct redactor r = {0};
    struct buf value = {.max = SIZE_MAX}, text = {.max = SIZE_MAX}, results = {.max = SIZE_MAX};
    for (size_t left = 1 + below(VALUES_MAX); left > 0; left--) {
        buf_clear(&value);
        add_noise(2 + below(20), &value);
        redactor_add(&r, buf_span(&value));
        add_quotation(buf_span(&value), below(5), &text);
    }
    if (below(500) == 0)
        add_repetition(&r, &text);
    const bool is_hidden = redactor_replace(&r, buf_span(&text), "#", &results);
    buf_add_byte(&results, redactor_finds(&r, buf_span(&text)));
    redactor_overwrite(&r, text.p, text.n);
    *digest = hash64(buf_span(&text), hash64(buf_span(&results), *digest));
    buf_release(&value);
    buf_release(&text);
    buf_release(&results);
    redactor_release(&r);
    return is_hidden;
}

static void results_equal_those_of_the_release(void) {
    uint64_t digest = 0;
    size_t hidden = 0;
    rng_seed(&rng, 1);
    for (size_t i = 0; i < CASES; i++)
        hidden += run_case(&digest);
    CHECK(hidden > CASES / 2 && hidden < CASES - CASES / 10);
    CHECK(digest == RELEASED_DIGEST);
}

static void print_digests(size_t count) {
    uint64_t digest = 0;
    rng_seed(&rng, 1);
    for (size_t i = 0; i < count; i++) {
        (void)run_case(&digest);
        printf("%016" PRIx64 "\n", digest);
    }
}

int main(int argc, char **argv) {
    if (argc > 1)
        print_digests(strtoul(argv[1], NULL, 10));
    RUN(results_equal_those_of_the_release);
    return check_done();
}
