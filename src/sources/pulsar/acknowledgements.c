#include "sources/pulsar/acknowledgements.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct range {
    struct pulsar_position after, last;
};

struct pulsar_position pulsar_position_at(int64_t ledger, int64_t entry) {
    return (struct pulsar_position){ledger, MIN(MAX(entry, -1), INT32_MAX)};
}

bool pulsar_position_is_before(struct pulsar_position a, struct pulsar_position b) {
    return a.ledger != b.ledger ? a.ledger < b.ledger : a.entry < b.entry;
}

/* Returns the text after LEDGER:ENTRY, or NULL. */
static const char *parse_position(const char *text, struct pulsar_position *ret) {
    char *end;
    const int64_t ledger = strtoll(text, &end, 10);
    if (*end != ':')
        return NULL;
    *ret = pulsar_position_at(ledger, strtoll(end + 1, &end, 10));
    return end;
}

static const char *text_of(const struct json *object, const char *member) {
    const struct json *text = json_get(object, member);
    return json_is(text, JSON_STRING) ? (const char *)json_string(text).p : "";
}

bool pulsar_position_read(const struct json *object, const char *member,
                          struct pulsar_position *ret) {
    return parse_position(text_of(object, member), ret) != NULL;
}

/* A delayed or unfinished message holds the cursor. Later acknowledgements are listed as "[(3:6..3:8],(3:9..3:12]]". */
bool pulsar_acknowledgements_read(struct pulsar_acknowledgements *a, const struct json *cursor) {
    *a = (struct pulsar_acknowledgements){.ranges.max = SIZE_MAX};
    const char *text = text_of(cursor, "individuallyDeletedMessages");
    while (text != NULL && (text = strchr(text, '(')) != NULL) {
        struct range r;
        text = parse_position(text + 1, &r.after);
        if (text != NULL && strncmp(text, "..", 2) == 0 &&
            parse_position(text + 2, &r.last) != NULL)
            buf_add(&a->ranges, &r, sizeof r);
    }
    return pulsar_position_read(cursor, "markDeletePosition", &a->cursor);
}

void pulsar_acknowledgements_release(struct pulsar_acknowledgements *a) {
    buf_release(&a->ranges);
}

static int compare_with_range(const void *key, const void *element) {
    const struct pulsar_position *p = key;
    const struct range *r = element;
    return pulsar_position_is_before(r->after, *p) ? pulsar_position_is_before(r->last, *p) : -1;
}

bool pulsar_acknowledgements_contain(const struct pulsar_acknowledgements *a,
                                     struct pulsar_position p) {
    const size_t count = a->ranges.n / sizeof(struct range);
    return !pulsar_position_is_before(a->cursor, p) ||
           (count > 0 &&
            bsearch(&p, a->ranges.p, count, sizeof(struct range), compare_with_range) != NULL);
}
