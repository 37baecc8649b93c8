#include "diagnosis/fingerprint/cause.h"

#include "base/ascii.h"
#include "base/hash.h"
#include "base/le.h"
#include "base/redact.h"
#include "diagnosis/fingerprint/bundle.h"
#include "diagnosis/fingerprint/title.h"
#include "diagnosis/fingerprint/validation.h"
#include "model/content/mask.h"
#include "model/stacktrace/preamble.h"
#include "model/stacktrace/trace.h"

enum {
    FRAMES_HASHED = 5,
    FUNCTION_BYTES_MAX = 200,
    HEADINGS_MAX = 16, /* unindented lines whose values failure_shape_hash ignores */
    /* A position becomes a variable when this many groups differ only there. */
    WORD_VALUES = 3,
    NAME_VALUES = 8,
    SITE_GROUPS_MAX = 32, /* further messages from the same frames share one group */
};

/* -- frames ------------------------------------------------------------------------------------ */

static struct span base_name(struct span path) {
    size_t i = path.n;
    while (i > 0 && path.p[i - 1] != '/' && path.p[i - 1] != '\\')
        i--;
    return i > 0 ? span_of(path.p + i, path.n - i) : path;
}

/* Leaves out the numbers that compilers give to closures and generated classes: lambda$run$0, <Run>d__5,
 * main.run.func1, {closure:/app/run.php:7}. */
static uint64_t hash_function(struct span name, enum trace_language language, uint64_t seed) {
    uint8_t kept[FUNCTION_BYTES_MAX];
    size_t n = 0;
    const bool numbers_closures =
        language == TRACE_JVM || language == TRACE_DOTNET || language == TRACE_GO;
    for (size_t i = 0; i < name.n && n < sizeof kept; i++) {
        const struct span before = span_of(kept, n);
        if (language == TRACE_PHP &&
            (span_ends_with(before, "{closure") || span_ends_with(before, "@anonymous")))
            break;
        if (!(numbers_closures && is_digit(name.p[i]) && n > 0 &&
              (!is_word(kept[n - 1]) || span_ends_with(before, ".func") ||
               span_ends_with(before, "Accessor") || span_ends_with(before, "DisplayClass"))))
            kept[n++] = name.p[i];
    }
    return hash64(span_of(kept, n), seed);
}

/* Leaves out the folders, and the content hash in a name such as main.3f2a9c1e.js. */
static uint64_t hash_file(struct span path, uint64_t seed) {
    const struct span name = base_name(path);
    for (size_t start = 0, end; start < name.n; start = end + 1) {
        bool is_hash = true;
        for (end = start; end < name.n && name.p[end] != '.' && name.p[end] != '-'; end++)
            is_hash &= is_hex(name.p[end]);
        if (!is_hash || end - start < 6)
            seed = hash64(span_of(name.p + start, end - start), seed);
    }
    return seed;
}

/* Hashes the innermost distinct frames. Their order does not count, because a recursion can overflow in any
 * of its functions. */
static uint64_t hash_frames(const struct trace *t, uint32_t *ret_lines) {
    const bool has_application = trace_key_frames(t, t->chain) != &t->chain->other;
    const bool needs_file =
        t->language != TRACE_JVM && t->language != TRACE_DOTNET && t->language != TRACE_GO;
    uint64_t hashes[FRAMES_HASHED], sum = 0;
    size_t count = 0;
    uint32_t lines = 0;
    for (const struct trace_exception *x = t->chain; x < t->chain + t->count; x++) {
        const struct trace_frames *frames = trace_key_frames(t, x);
        for (size_t i = 0; i < frames->count && count < FRAMES_HASHED; i++) {
            const struct trace_frame f = bundle_stable_frame(t, frames->items[i]);
            hashes[count] =
                hash_function(f.function, t->language, needs_file ? hash_file(f.file, 0) : 0);
            size_t first = 0;
            while (hashes[first] != hashes[count])
                first++;
            if (first < count)
                continue;
            if (count == 0 || lines != 0)
                lines = lines * 65599 + f.line;
            sum += hashes[count++];
        }
    }
    *ret_lines = has_application ? lines : 0;
    return sum;
}

/* The messages of these Python errors do not say which expression failed, but the source line does. Other
 * errors, such as timeouts, can interrupt any statement. Spacing and the style of quotes do not count. */
static uint64_t hash_statement(const struct trace *t) {
    static const char *const types[] = {
        "AssertionError", "AttributeError",    "IndexError", "TypeError",
        "ValueError",     "ZeroDivisionError", NULL};
    const struct trace_frame *f = trace_culprit(t);
    if (f == NULL || !span_is_one_of(t->chain[0].type, types))
        return 0;
    uint64_t hash = 0;
    for (size_t i = 0; i < f->statement.n; i++)
        if (is_word(f->statement.p[i]))
            hash = hash * 65599 + f->statement.p[i];
    return hash;
}

static void add_printable(struct span text, size_t bytes_max, struct buf *out) {
    text = span_cut_utf8(text, bytes_max);
    for (size_t i = 0; i < text.n; i++)
        buf_add_byte(out, text.p[i] < ' ' || text.p[i] == 0x7f ? ' ' : text.p[i]);
}

static void set_culprit(struct failure_cause *c, const struct trace_frame *f) {
    enum { FILE_BYTES_MAX = 50 };
    struct buf out = {.p = c->culprit_bytes, .cap = CAUSE_CULPRIT_MAX, .max = CAUSE_CULPRIT_MAX};
    add_printable(f->function, CAUSE_CULPRIT_MAX - FILE_BYTES_MAX - strlen(" ()"), &out);
    const bool has_both = out.n > 0 && f->file.n > 0;
    buf_add_str(&out, has_both ? " (" : "");
    add_printable(base_name(f->file), FILE_BYTES_MAX, &out);
    buf_add_str(&out, has_both ? ")" : "");
    c->culprit = buf_span(&out);
    c->culprit_line = f->line;
}

/* -- the cause --------------------------------------------------------------------------------- */

/* True if `type` is `name`, or `name` with a package. */
static bool is_named(struct span type, struct span name) {
    if (type.n < name.n)
        return false;
    const size_t start = type.n - name.n;
    return span_equal(span_of(type.p + start, name.n), name) &&
           (start == 0 || !is_word(type.p[start - 1]));
}

/* The engine stores "unknown error" for a failure without a message. */
static bool lacks_message(const struct failure_cause *c) {
    return c->message.n == 0 || span_equal_str(c->message, "unknown error");
}

/* The reported class and message take precedence if they are those of the root cause. */
static void set_root(struct failure_cause *c, const struct trace *t) {
    const struct trace_exception *root = trace_root(t);
    const bool needs_message = lacks_message(c);
    if (needs_message && t->language == TRACE_RUBY && root->message.n > 0)
        c->message = root->message; /* its loggers may leave out the class */
    const bool is_vague = t->language == TRACE_NODE && span_equal_str(root->type, "error");
    if (root->type.n == 0 || (is_vague && t->count == 1 && span_ends_with(c->type, "Error")))
        return;
    const bool is_reported =
        c->type.n > 0 && (is_named(root->type, c->type) || is_named(c->type, root->type));
    if (!is_reported || t->count > 1 || needs_message)
        c->message = root->message;
    if (!is_reported)
        c->type = root->type;
}

bool cause_quotes_names(const struct failure_cause *c) {
    return span_ends_with(c->type, "KeyError") || span_starts_with(c->message, "KeyError: ");
}

static uint64_t hash_number(uint64_t number, uint64_t seed) {
    uint8_t bytes[8];
    le_put64(bytes, number);
    return hash64(span_of(bytes, sizeof bytes), seed);
}

static void set_key(struct failure_cause *c) {
    const uint64_t hash = hash64(c->signature.pattern, c->signature.site | CAUSE_SITE_LEGACY);
    c->key = GROUP_KEY_V2_END + hash % (GROUP_KEY_V3_END - GROUP_KEY_V2_END);
}

static struct span keep_text(struct span text, uint8_t *bytes, size_t bytes_max) {
    text = span_cut_utf8(text, bytes_max);
    return text.n > 0 ? span_of(memcpy(bytes, text.p, text.n), text.n) : (struct span){0};
}

/* "task NAME" if the trace begins with the line "nixie-task NAME", or else empty. Like a frame, the name is code and needs no mask. */
static struct span task_label(struct span detail) {
    if (!span_starts_with(detail, "nixie-" TASK_LABEL))
        return (struct span){0};
    const size_t start = strlen("nixie-");
    size_t end = start + strlen(TASK_LABEL);
    while (end < detail.n && detail.p[end] > ' ' && detail.p[end] != ']')
        end++;
    return span_of(detail.p + start, end < detail.n && detail.p[end] == '\n' ? end - start : 0);
}

static struct span shown_detail(const struct failure_facts *f) {
    return f->masked_detail.n > 0 ? f->masked_detail : f->detail;
}

/* For a failure whose message is only in its detail, but in no exception there. `t` is NULL if that is no trace. */
static void set_message_from_detail(struct failure_cause *c, struct span detail,
                                    const struct trace *t) {
    if (!lacks_message(c) || (t != NULL && trace_root(t)->type.n > 0))
        return;
    const struct span text = trace_leading_text(t != NULL ? t->text : detail);
    if (text.n > 0 && !span_equal_str(text, MASK_PLACEHOLDER))
        c->message = text;
}

/* Often only a wrapper names the host. The outermost one knows it by its name, where the root cause has an address. */
static void set_host(const struct failure_facts *f, const struct trace *t,
                     struct failure_cause *c) {
    struct span host = host_check(preamble_read(shown_detail(f)).host);
    if (host.n == 0)
        host = host_find(f->error);
    for (size_t i = t != NULL ? t->count : 0; i-- > 0 && host.n == 0;)
        host = host_find(t->chain[i].message);
    if (host.n == 0 && c->message.p != f->error.p)
        host = host_find(c->message);
    if (f->masked_values == NULL || !redactor_has_part(f->masked_values, host))
        c->host = keep_text(host, c->host_bytes, sizeof c->host_bytes);
}

/* Keeps the message, writes its pattern, and returns its part of the site. */
static uint64_t read_message(struct failure_cause *c, bool is_minified) {
    struct buf pattern = {
        .p = c->pattern_bytes, .cap = PATTERN_BYTES_MAX, .max = PATTERN_BYTES_MAX};
    struct validation validation;
    c->is_summary = validation_reduce(c->message, &validation);
    c->message = keep_text(c->is_summary ? validation.summary : c->message, c->message_bytes,
                           sizeof c->message_bytes);
    uint64_t hash;
    if (c->is_summary) {
        hash = pattern_write(validation.free_text, false, &pattern) + validation.hash;
    } else {
        uint8_t stable[FINGERPRINT_MESSAGE_MAX];
        const struct span message =
            is_minified ? bundle_stable_message(c->message, stable) : c->message;
        hash = pattern_write(message, cause_quotes_names(c), &pattern) +
               validation_hash_field(message);
    }
    c->signature.pattern = buf_span(&pattern);
    return hash;
}

/* The hashes in a site that do not depend on the reason. */
struct site_parts {
    uint64_t message, frames, handler;
};

static uint64_t hash_site(const struct failure_facts *f, struct span type, struct site_parts parts,
                          enum reason reason) {
    uint64_t site = hash_number(parts.frames, hash_number(reason, parts.message)) + parts.handler;
    site = hash64(f->queue, hash64(f->error_class, hash64(type, site))) & ~CAUSE_SITE_LEGACY;
    return site != 0 ? site : CAUSE_SITE_LEGACY;
}

/* Without an error, the reason is all that is known of the failure. */
static void set_limit_sites(const struct failure_facts *f, struct site_parts parts,
                            struct failure_cause *c) {
    if (!reason_may_be_limit(f->reason) || (c->type.n + c->message.n == 0 && !c->has_trace))
        return;
    for (enum reason r = 0; r < REASON_COUNT; r++) {
        if (reason_may_be_limit(r))
            c->limit_sites[r] =
                r == f->reason ? c->signature.site : hash_site(f, c->type, parts, r);
    }
}

void cause_read(const struct failure_facts *f, struct failure_cause *c) {
    const bool is_explicit = f->fingerprint.n > 0;
    *c = (struct failure_cause){.type = f->error_class, .message = f->error};
    c->fallback_title = is_explicit ? f->fingerprint : span_str(reason_name(f->reason));
    struct trace t;
    const bool is_parsed = trace_parse_cached(f->detail, f->frame_rules, f->frame_cache, &t);
    const bool is_minified = is_parsed && bundle_is_minified(&t);
    const uint64_t frames =
        is_parsed ? hash_frames(&t, &c->signature.lines) + hash_statement(&t) : 0;
    c->has_trace = frames != 0;
    const bool is_shown =
        is_parsed && (f->masked_detail.n == 0 ||
                      trace_parse_cached(f->masked_detail, f->frame_rules, f->frame_cache, &t));
    if (is_shown && trace_culprit(&t) != NULL)
        set_culprit(c, trace_culprit(&t));
    if (is_shown && !is_explicit)
        set_root(c, &t);
    if (!is_explicit)
        set_message_from_detail(c, shown_detail(f), is_shown ? &t : NULL);
    set_host(f, is_shown ? &t : NULL, c);
    if (is_explicit) {
        c->signature.lines = 0;
        c->key = fingerprint_key(f->queue, f->fingerprint);
        return;
    }
    const struct span handler = f->handler.n > 0 ? f->handler : task_label(f->detail);
    const struct site_parts parts = {.message = read_message(c, is_minified),
                                     .frames = frames,
                                     .handler =
                                         f->candidates + (handler.n > 0 ? hash64(handler, 0) : 0)};
    c->host.n = c->is_summary ? 0 : c->host.n; /* it would come from the invalid input */
    c->handler = keep_text(handler, c->handler_bytes, sizeof c->handler_bytes);
    c->signature.site = hash_site(f, c->type, parts, f->reason);
    set_limit_sites(f, parts, c);
    c->type = keep_text(c->type, c->type_bytes, sizeof c->type_bytes);
    set_key(c);
}

void cause_set_site(struct failure_cause *c, uint64_t site) {
    c->signature.site = site;
    set_key(c);
}

uint64_t failure_hash(const struct failure_facts *f) {
    const struct span texts[] = {f->queue, f->fingerprint, f->error_class,
                                 f->error, f->detail,      f->masked_detail};
    uint64_t hash = f->reason;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        hash = hash64(texts[i], hash);
    return hash;
}

/* As in a key. */
static uint64_t hash_message(struct span message, bool quotes_are_names, uint64_t seed) {
    uint8_t bytes[PATTERN_BYTES_MAX];
    struct buf pattern = {.p = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    struct validation validation;
    if (validation_reduce(message, &validation))
        seed += pattern_write(validation.free_text, false, &pattern) + validation.hash;
    else
        seed += pattern_write(message, quotes_are_names, &pattern) +
                validation_hash_field(span_cut_utf8(message, FINGERPRINT_MESSAGE_MAX));
    return hash64(buf_span(&pattern), seed);
}

static bool names_key_error(struct span text) {
    return text.n > 0 && memmem(text.p, text.n, "KeyError", strlen("KeyError")) != NULL;
}

/* A line such as "Type: message". Most often the message is the reported error. */
static uint64_t hash_heading(struct span line, struct span error, uint64_t seed) {
    const uint8_t *colon = memmem(line.p, line.n, ": ", 2);
    if (colon == NULL)
        return hash64(line, seed);
    const struct span type = span_of(line.p, (size_t)(colon - line.p));
    const struct span message = span_of(colon + 2, line.n - type.n - 2);
    seed = hash64(type, seed);
    return span_equal(message, error) ? seed : hash_message(message, names_key_error(line), seed);
}

uint64_t failure_shape_hash(const struct failure_facts *f) {
    const struct span detail = shown_detail(f);
    uint64_t hash = hash64(f->queue, hash64(f->fingerprint, hash64(f->error_class, f->reason)));
    hash = hash_message(f->error,
                        names_key_error(f->error_class) || names_key_error(f->error) ||
                            names_key_error(detail),
                        hash);
    hash = hash64(task_label(f->detail), hash);
    size_t hashed = 0;
    for (size_t at = 0, end, headings = 0; at < detail.n && headings < HEADINGS_MAX; at = end + 1) {
        const uint8_t *newline = memchr(detail.p + at, '\n', detail.n - at);
        end = newline != NULL ? (size_t)(newline - detail.p) : detail.n;
        if (detail.p[at] <= ' ')
            continue;
        hash = hash64(span_of(detail.p + hashed, at - hashed), hash);
        hash = hash_heading(span_of(detail.p + at, end - at), f->error, hash);
        hashed = end;
        headings++;
    }
    return hashed < detail.n ? hash64(span_of(detail.p + hashed, detail.n - hashed), hash) : hash;
}

/* -- learning ---------------------------------------------------------------------------------- */

/* Without a trace, the common words are the only evidence. A first word is often a verb, and needs more. */
static bool has_context(const struct failure_cause *c, const struct pattern_difference *d) {
    if (c->has_trace)
        return d->has_name || d->common_words >= 2;
    return d->common_words >= (d->prefix > 0 ? 2U : 3U);
}

static void count_value(struct cause_search *s, const struct pattern_difference *d) {
    if (s->values > 0 && d->prefix == s->variable.prefix && d->suffix == s->variable.suffix) {
        s->values++;
        s->variable.has_name |= d->has_name;
    } else if (s->values <= 1) {
        s->values = 1;
        s->variable = *d;
    }
}

bool cause_search_offer(struct cause_search *s, uint64_t key, const struct cause_signature *group) {
    const struct cause_signature *own = &s->cause->signature;
    if (!cause_is_same_site(group, own))
        return false;
    s->site_groups++;
    if (own->pattern.n > PATTERN_STORED_MAX)
        return false;
    uint8_t bytes[PATTERN_STORED_MAX];
    struct buf united = {.p = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    bool is_united = pattern_unite(own->pattern, group->pattern, &united);
    if (pattern_matches(group->pattern, own->pattern) ||
        (is_united && span_equal(buf_span(&united), group->pattern))) {
        s->found = key;
        s->is_new_variable = false;
        return true;
    }
    struct pattern_difference d;
    if (pattern_compare(own->pattern, group->pattern, &d) && has_context(s->cause, &d)) {
        count_value(s, &d);
        buf_clear(&united);
        pattern_generalize(own->pattern, &d, &united);
        is_united = !d.has_name;
    }
    if (is_united && s->found == 0 && own->lines != 0 && own->lines == group->lines) {
        s->found = key; /* one statement raised both, so the words were filled in */
        s->is_new_variable = true;
        s->learned_bytes = united.n;
        memcpy(s->learned, united.p, united.n);
    }
    return false;
}

bool cause_search_finish(struct cause_search *s) {
    struct failure_cause *c = s->cause;
    struct buf learned = {.p = s->learned, .cap = sizeof s->learned, .max = sizeof s->learned};
    if (s->found != 0)
        learned.n = s->is_new_variable ? s->learned_bytes : 0;
    else if (s->values >= (s->variable.has_name ? NAME_VALUES : WORD_VALUES))
        pattern_generalize(c->signature.pattern, &s->variable, &learned);
    else if (c->has_trace && s->site_groups >= SITE_GROUPS_MAX)
        buf_add_str(&learned, PATTERN_ANY);
    if (learned.n > 0) {
        c->signature.pattern = span_of(memcpy(c->pattern_bytes, learned.p, learned.n), learned.n);
        set_key(c);
    }
    if (s->found != 0)
        c->key = s->found;
    return s->found != 0 || learned.n > 0;
}
