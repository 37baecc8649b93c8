#include "model/content/quotes.h"

#include "base/glob.h"
#include "base/limits.h"
#include "model/content/error_mask.h"
#include "model/content/placeholder.h"
#include "model/metadata/envelope.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"
#include "model/source_record.h"
#include "model/stacktrace/preamble.h"

#include <ctype.h>
#include <stdlib.h>

enum { CLASS_DIGITS_MAX = 3 };

void quotes_release(struct quotes *q) {
    redactor_release(&q->hidden);
    buf_release(&q->headers);
    buf_release(&q->envelope);
    buf_release(&q->provenance);
    for (size_t i = 0; i < sizeof q->failure / sizeof *q->failure; i++)
        buf_release(&q->failure[i]);
    *q = (struct quotes){0};
}

static bool hide(struct span *text) {
    const bool is_set = text->n > 0;
    if (is_set)
        *text = span_str(MASK_PLACEHOLDER);
    return is_set;
}

static bool may_quote(struct quotes *q, struct span text) {
    return q->is_unread || redactor_finds(&q->hidden, text);
}

/* A partly hidden key or header would look like a value, and an edit would store it as one. */
static bool hide_if_quoting(struct quotes *q, struct span *text) {
    return may_quote(q, *text) && hide(text);
}

/* For a text that names a type or a place. It is shown even if the payload was not read. */
static bool hide_name_if_quoting(struct quotes *q, struct span *name) {
    return redactor_finds(&q->hidden, *name) && hide(name);
}

/* -- failures ---------------------------------------------------------------------------------- */

bool quotes_is_class_name(struct span text) {
    size_t digits = 0;
    for (size_t i = 0; i < text.n; i++) {
        digits += isdigit(text.p[i]) != 0;
        if (!isalnum(text.p[i]) && memchr("._:$\\", text.p[i], 5) == NULL)
            return false;
    }
    return digits <= CLASS_DIGITS_MAX;
}

static bool redact(struct quotes *q, struct span *text, size_t bytes_max, struct buf *storage) {
    struct buf redacted = {.max = SIZE_MAX};
    if (!redactor_replace(&q->hidden, *text, MASK_PLACEHOLDER, &redacted))
        return false;
    buf_release(storage);
    *storage = redacted;
    *text = span_cut_utf8(buf_span(storage), bytes_max);
    return true;
}

/* The error did not name the host that a library has declared, so that line must not reveal a part of a hidden URL. */
static void hide_declared_host(struct quotes *q, struct span detail) {
    const struct span host = preamble_read(detail).host;
    if (host.n <= PREAMBLE_HOST_BYTES_MAX && redactor_has_part(&q->hidden, host) &&
        !redactor_finds(&q->hidden, host))
        redactor_add(&q->hidden, host);
}

/* A value such as "application/json" would otherwise make the trace's preamble unreadable. */
static bool redact_detail(struct quotes *q, struct span *detail) {
    struct buf redacted = {.max = SIZE_MAX}, restored = {.max = SIZE_MAX};
    if (!redactor_replace(&q->hidden, *detail, MASK_PLACEHOLDER, &redacted))
        return false;
    preamble_restore_labels(*detail, buf_span(&redacted), &restored);
    buf_release(&redacted);
    buf_release(&q->failure[0]);
    q->failure[0] = restored;
    *detail = span_cut_utf8(buf_span(&restored), LIMIT_DETAIL);
    return true;
}

static bool redact_name(struct quotes *q, struct span *text, size_t bytes_max,
                        struct buf *storage) {
    return q->is_incomplete && !quotes_is_class_name(*text) ? hide(text)
                                                            : redact(q, text, bytes_max, storage);
}

/* Leaves only the class and the frames. The server's own fixed texts, such as "rejected", stay too. */
static bool reduce_failure(struct quotes *q, struct failure_texts t) {
    const struct span none = {0};
    bool is_hidden = t.detail->n > 0;
    struct buf trace = {.max = SIZE_MAX};
    if (error_mask_write_trace(*t.detail, *t.error_class, &trace))
        *t.detail = span_cut_utf8(buf_span(&trace), LIMIT_DETAIL);
    else
        (void)hide(t.detail);
    buf_release(&q->failure[0]);
    q->failure[0] = trace;
    is_hidden |= !error_is_placeholder(none, *t.error, none) && hide(t.error);
    is_hidden |= !quotes_is_class_name(*t.error_class) && hide(t.error_class);
    is_hidden |= !t.is_for_cause && hide(t.fingerprint);
    return is_hidden;
}

bool quotes_hide_in_failure(struct quotes *q, struct failure_texts t) {
    if (!q->has_mask)
        return false;
    /* The response of a webhook can be a page or a compressed body that repeats the request. */
    const bool is_response =
        t.error_class->n == strlen("Http422") && glob_match(span_str("Http*"), *t.error_class);
    hide_declared_host(q, *t.detail);
    bool is_hidden = q->hides_errors && reduce_failure(q, t);
    is_hidden |= q->is_incomplete || is_response ? hide(t.detail) : redact_detail(q, t.detail);
    is_hidden |= q->is_incomplete ? hide(t.error) : redact(q, t.error, LIMIT_ERROR, &q->failure[1]);
    is_hidden |= redact_name(q, t.error_class, LIMIT_ERROR_CLASS, &q->failure[2]);
    is_hidden |= redact_name(q, t.fingerprint, LIMIT_FINGERPRINT, &q->failure[3]);
    return is_hidden;
}

/* -- headers ----------------------------------------------------------------------------------- */

static bool hide_in_headers(struct quotes *q, const struct mask *mask, bool hides_errors,
                            struct span *headers) {
    if (!hides_errors && !mask->hides_errors && !redactor_finds(&q->hidden, *headers))
        return false;
    struct json *root = json_parse_container(*headers);
    struct buf *out = &q->headers;
    bool is_hidden = false;
    buf_init(out, SIZE_MAX);
    for (size_t i = 0; json_is(root, JSON_OBJECT) && i < json_count(root); i++) {
        struct json_writer w;
        buf_add_byte(out, i > 0 ? ',' : '{');
        json_writer_init(&w, out);
        json_put_string(&w, json_name_at(root, i));
        buf_add_byte(out, ':');
        const size_t start = out->n;
        json_dump_exact(json_member_at(root, i), out);
        if ((hides_errors && error_mask_is_error_name(json_name_at(root, i))) ||
            (mask->hides_errors && error_mask_hides_header(mask, root, i)) ||
            may_quote(q, span_of(out->p + start, out->n - start))) {
            out->n = start;
            buf_add_str(out, "\"" MASK_PLACEHOLDER "\"");
            is_hidden = true;
        }
    }
    json_free(root);
    buf_add_byte(out, '}');
    if (is_hidden)
        *headers = buf_span(out);
    return is_hidden;
}

/* -- the envelope ------------------------------------------------------------------------------ */

static bool hide_in_keys(struct quotes *q, struct span *keys, size_t count) {
    bool is_hidden = false;
    for (size_t i = 0; i < count; i++)
        is_hidden |= hide_if_quoting(q, &keys[i]);
    return is_hidden;
}

/* Masks apply to the JSON view, so the headers that it omits are hidden whole. */
static bool hide_repeated_headers(struct span *list, struct buf *storage) {
    if (list->n == 0)
        return false;
    bool *omitted = headers_find_omitted(*list);
    bool is_hidden = false;
    struct span rest = *list;
    struct typed_header h;
    for (size_t i = 0; typed_header_next(&rest, &h); i++) {
        if (omitted[i])
            h.value = (struct value){.type = VALUE_STRING, .bytes = span_str(MASK_PLACEHOLDER)};
        is_hidden |= omitted[i];
        typed_header_encode(&h, storage);
    }
    free(omitted);
    if (is_hidden)
        *list = buf_span(storage);
    return is_hidden;
}

/* Replaces the property list with one in the empty `storage`, if it has anything to hide. */
static bool hide_in_properties(struct quotes *q, struct span *list, struct buf *storage) {
    struct properties p;
    if (!properties_read(*list, &p))
        return false;
    struct span *texts[] = {&p.correlation_id, &p.message_id, &p.reply_to,  &p.type,
                            &p.user_id,        &p.app_id,     &p.cluster_id};
    struct buf headers = {.max = SIZE_MAX};
    bool is_hidden = hide_repeated_headers(&p.headers, &headers);
    is_hidden |= hide_name_if_quoting(q, &p.content_type);
    is_hidden |= hide_name_if_quoting(q, &p.content_encoding);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        is_hidden |= hide_if_quoting(q, texts[i]);
    if (is_hidden) {
        properties_write(&p, storage);
        *list = buf_span(storage);
    }
    buf_release(&headers);
    return is_hidden;
}

/* The envelope has a typed copy of the headers, and its native part may have another. */
static void hide_in_envelope(struct quotes *q, struct message_view *m,
                             struct span original_headers) {
    struct envelope v;
    if (m->envelope.n == 0 || envelope_unpack(m->envelope, &v) != OK)
        return;
    struct buf with_headers = {.max = SIZE_MAX}, properties = {.max = SIZE_MAX};
    bool is_hidden = original_headers.n > 0;
    if (is_hidden) {
        properties_change_headers(v.properties, original_headers, m->headers, &with_headers);
        v.properties = buf_span(&with_headers);
    }
    if (is_hidden || (v.native.n > 0 && may_quote(q, v.native))) {
        v.native = (struct span){0};
        is_hidden = true;
    }
    is_hidden |= hide_in_properties(q, &v.properties, &properties);
    is_hidden |= hide_in_keys(q, v.keys, v.key_count);
    for (size_t i = 0; i < v.death_count; i++)
        is_hidden |= hide_in_keys(q, v.deaths[i].keys, v.deaths[i].key_count);
    if (is_hidden) {
        buf_init(&q->envelope, SIZE_MAX);
        envelope_pack(&q->envelope, &v);
        m->envelope = buf_span(&q->envelope);
    }
    buf_release(&with_headers);
    buf_release(&properties);
}

/* -- the message ------------------------------------------------------------------------------- */

/* A source may have read these texts from masked fields. The connector's data is opaque, so it is left out. */
static void hide_in_provenance(struct quotes *q, struct span *provenance) {
    struct source_origin o;
    if (!source_origin_unpack(*provenance, &o))
        return;
    struct span *names[] = {&o.topic, &o.consumer, &o.root_class, &o.note};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)hide_name_if_quoting(q, names[i]);
    (void)hide_if_quoting(q, &o.message_id);
    if (q->hides_errors && !quotes_is_class_name(o.root_class))
        (void)hide(&o.root_class);
    o.native = (struct span){0};
    buf_init(&q->provenance, SIZE_MAX);
    source_origin_pack(&o, &q->provenance);
    *provenance = buf_span(&q->provenance);
}

bool quotes_hide_in_message(struct quotes *q, const struct mask *mask, struct message_view *m,
                            struct span original_headers) {
    bool is_hidden = quotes_hide_in_failure(
        q, (struct failure_texts){&m->error_class, &m->error, &m->detail, &m->fingerprint, false});
    /* The headers of an edited copy may quote values that the edit replaced. */
    const bool hides_errors = q->is_incomplete || m->parent_id != 0;
    const struct span headers = m->headers;
    if (hide_in_headers(q, mask, hides_errors, &m->headers) && original_headers.n == 0)
        original_headers = headers;
    m->is_masked |= is_hidden && q->hides_errors;
    if (!m->is_masked && original_headers.n == 0) /* then no value is hidden */
        return is_hidden;
    (void)hide_if_quoting(q, &m->key);
    hide_in_envelope(q, m, original_headers);
    hide_in_provenance(q, &m->provenance);
    return true;
}
