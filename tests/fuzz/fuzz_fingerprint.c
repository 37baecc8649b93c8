/* Fingerprints of any bytes: after a byte for the reason, queue NUL own fingerprint NUL class NUL
 * message NUL detail. What is made of them is bounded, one line, and UTF-8 if they are. */
#include "diagnosis/fingerprint/cause.h"
#include "diagnosis/fingerprint/safe_title.h"
#include "diagnosis/fingerprint/title.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* What is before the next NUL, which is taken off, too. */
static struct span take_part(struct span *rest) {
    const uint8_t *nul = rest->n > 0 ? memchr(rest->p, '\0', rest->n) : NULL;
    size_t n = nul != NULL ? (size_t)(nul - rest->p) : rest->n;
    struct span part = span_of(rest->p, n);
    n += nul != NULL;
    *rest = span_of(rest->p + n, rest->n - n);
    return part;
}

/* No control characters, no space at the ends, none beside another. */
static void check_line(struct span line, bool is_utf8) {
    if (is_utf8)
        assert(span_is_utf8(line));
    for (size_t i = 0; i < line.n; i++) {
        assert(line.p[i] >= ' ' && line.p[i] != 0x7f);
        bool is_c1 = line.p[i] == 0xc2 && i + 1 < line.n && line.p[i + 1] < 0xa0;
        assert(!is_utf8 || !is_c1);
    }
    assert(line.n == 0 || (line.p[0] != ' ' && line.p[line.n - 1] != ' '));
}

static void check_key(const struct failure_facts *f) {
    struct failure_cause cause;
    cause_read(f, &cause);
    char text[GROUP_KEY_SIZE];
    uint64_t parsed;
    group_key_write(cause.key, text);
    const bool is_key = group_key_parse(span_str(text), &parsed);
    assert(is_key && parsed == cause.key);
}

/* The queue's name serves as the payload. */
static void check_alert_title(const struct failure_facts *f, const struct failure_cause *cause,
                              struct span title) {
    struct message_reader reader = {0};
    struct buf safe = {.max = FINGERPRINT_TITLE_MAX}, shown = {.max = SIZE_MAX};
    reader_open(&reader, &(struct message_view){.payload = f->queue}, &(struct mask){0});
    safe_title_write(&(struct failed_message){.reader = &reader, .mapped = &(struct mask){0}}, f,
                     cause, &safe);
    title_for_page(title, &(struct page_title){.safe_title = buf_span(&safe)}, &shown);
    assert(!span_is_utf8(title) || span_is_utf8(buf_span(&shown)));
    buf_release(&shown);
    buf_release(&safe);
    reader_release(&reader);
}

/* Compares the failure with one that has its queue name as the message. */
static void check_title(const struct failure_facts *f) {
    struct buf title = {.max = FINGERPRINT_TITLE_MAX}, merged = {.max = FINGERPRINT_TITLE_MAX};
    struct failure_facts other_facts = *f;
    struct failure_cause cause, other;
    other_facts.error = f->queue;
    cause_read(f, &cause);
    cause_read(&other_facts, &other);
    cause_title(&cause, false, &title);
    struct cause_search search = {.cause = &other};
    (void)cause_search_offer(&search, cause.key, &cause.signature);
    cause_title_merge(&other, buf_span(&title), cause_search_finish(&search), &merged);
    assert(title.n > 0 && merged.n > 0);
    const bool is_utf8 = span_is_utf8(f->error_class) && span_is_utf8(f->error) &&
                         span_is_utf8(f->fingerprint) && span_is_utf8(f->detail);
    check_line(buf_span(&title), is_utf8);
    check_line(buf_span(&merged), is_utf8 && span_is_utf8(f->queue));
    assert(!is_utf8 || span_is_utf8(cause.culprit));
    check_alert_title(f, &cause, buf_span(&merged));
    buf_release(&title);
    buf_release(&merged);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    struct span rest = span_of(data + 1, size - 1);
    struct failure_facts f = {.reason = (enum reason)(data[0] % REASON_COUNT)};
    f.queue = take_part(&rest);
    f.fingerprint = take_part(&rest);
    f.error_class = take_part(&rest);
    f.error = take_part(&rest);
    f.detail = rest;
    check_key(&f);
    check_title(&f);
    f.fingerprint = span_of(NULL, 0);
    check_key(&f);
    return 0;
}
