/* Fingerprints of any bytes: after a byte for the reason, queue NUL own fingerprint NUL class NUL
 * message NUL detail. What is made of them is bounded, one line, UTF-8 if they are, and the same
 * again. */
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

static void check_message(struct span message) {
    struct buf out, again;
    buf_init(&out, FINGERPRINT_NORMAL_MAX);
    buf_init(&again, FINGERPRINT_NORMAL_MAX + 5);
    message_normalise(message, &out);
    check_line(buf_span(&out), span_is_utf8(message));

    buf_add_str(&again, "<n>, ");
    message_normalise(message, &again);
    struct span added = span_of(again.p + 5, again.n - 5);
    assert(span_equal(buf_span(&out), added));
    buf_clear(&again);
    if (!message_normalise_v2(message, &again))
        assert(span_equal(buf_span(&out), buf_span(&again)));
    check_line(buf_span(&again), span_is_utf8(message));
    buf_release(&out);
    buf_release(&again);
}

static void check_frames(struct span detail) {
    enum { FRAME_BYTES_MAX = 160 + 1 + 64 + 1 };
    struct buf out;
    buf_init(&out, FINGERPRINT_FRAMES * FRAME_BYTES_MAX);
    detail_frames(detail, &out);
    size_t lines = 0;
    for (size_t i = 0; i < out.n; i++)
        lines += out.p[i] == '\n';
    assert(lines <= FINGERPRINT_FRAMES && (out.n == 0 || out.p[out.n - 1] == '\n'));
    buf_release(&out);
}

static void check_key(const struct failure_facts *f) {
    struct failure_cause cause;
    cause_read(f, &cause);
    const uint64_t keys[] = {fingerprint_v1(f), fingerprint_v2(f), cause.key};
    assert(keys[0] == fingerprint_v1(f) && keys[1] == fingerprint_v2(f));
    for (size_t i = 0; i < 3; i++) {
        char text[GROUP_KEY_SIZE];
        uint64_t parsed;
        group_key_write(keys[i], text);
        bool is_key = group_key_parse(span_str(text), &parsed);
        assert(keys[i] != 0 && is_key && parsed == keys[i]);
    }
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
    check_message(f.error);
    check_message(f.detail);
    check_frames(f.detail);
    return 0;
}
