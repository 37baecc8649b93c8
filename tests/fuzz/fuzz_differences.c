/* The input is three lines: an error, the letters' payload and the successes' payload. Every result must be fit for a JSON reply. */
#include "diagnosis/differences/differences.h"

#include <assert.h>

enum { MESSAGES = 12 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct span take_line(struct span *rest) {
    const uint8_t *end = rest->n > 0 ? memchr(rest->p, '\n', rest->n) : NULL;
    if (end == NULL)
        return *rest;
    const struct span line = span_of(rest->p, (size_t)(end - rest->p));
    *rest = span_of(end + 1, rest->n - line.n - 1);
    return line;
}

static void compare(struct span input, enum baseline baseline) {
    struct differences *d = differences_new();
    struct message_reader reader = {0};
    differences_set_baseline(d, baseline);
    const struct span error = take_line(&input);
    for (enum sample_side side = 0; side < SAMPLE_SIDES; side++) {
        const struct span payload = take_line(&input);
        for (uint64_t id = 0; id < MESSAGES; id++) {
            struct message_view m = {.id = id, .payload = payload, .key = payload, .error = error};
            reader_open(&reader, &m, &(struct mask){0});
            differences_add(d, side, &m, payload.n, &reader);
        }
    }
    const struct difference *found;
    for (size_t i = differences_rank(d, &found); i-- > 0;) {
        struct json *value = json_parse(found[i].value, &(struct json_error){0});
        assert(value != NULL || found[i].value.n == 0 || found[i].kind == DIFFERENCE_VALUE);
        assert(span_is_utf8(found[i].field) && span_is_utf8(found[i].description));
        assert(found[i].matching[SAMPLE_LETTERS] <= found[i].compared[SAMPLE_LETTERS]);
        json_free(value);
    }
    reader_release(&reader);
    differences_free(d);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    for (enum baseline baseline = 0; baseline <= BASELINE_NONE; baseline++)
        compare(span_of(data, size), baseline);
    return 0;
}
