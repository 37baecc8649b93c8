/* Records the types and values of every field in every sampled message.
 *
 * A limit must never make a field look missing or rare. So a field is either followed in all messages or in none, and
 * a message is either read completely or not at all. Only the items of a long array are cut off. */
#include "diagnosis/differences/internal.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/mem.h"
#include "diagnosis/differences/mentions.h"
#include "model/content/path.h"
#include "model/dialect/republished.h"
#include "model/metadata/header_table.h"
#include "model/metadata/metadata.h"
#include "model/source_record.h"
#include "model/stacktrace/trace.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    FIELDS_MAX = 4096,
    CHILDREN_MAX = 200, /* so that an object keyed by ids leaves room for other fields */
    DEPTH_MAX = 8,
    NAME_BYTES_MAX = 128,
    VALUE_BYTES_MAX = 256,
    OCCURRENCES_MAX = 32,               /* of one field in one message */
    OBSERVATIONS_MAX = 125000,          /* for each side */
    PARSED_BYTES_MAX = 8 * 1024 * 1024, /* likewise */
    ERRORS_MAX = 8,                     /* of each side, which are searched for names */
    ERROR_BYTES_MAX = 512,
    FAILURE_SHARE_DIVISOR = 4, /* less retry state cannot make the sizes differ notably */
    ERROR_COPY_BYTES_MIN = 16, /* a shorter error may just quote a value */
};

/* -- fields ---------------------------------------------------------------------------------- */

static struct sampled_field *field_new(struct differences *d, struct span name) {
    struct sampled_field *f = mem_alloc(sizeof *f + name.n);
    f->observations.max = SIZE_MAX;
    f->name_bytes = name.n;
    if (name.n > 0)
        memcpy(f->name, name.p, name.n);
    *(d->last != NULL ? &d->last->next : &d->first) = f;
    d->last = f;
    d->field_count++;
    return f;
}

/* NULL if a limit excludes it. Below a field that no letter has, one level is followed, because an error may name a member. */
static struct sampled_field *child_of(struct differences *d, struct sampled_field *parent,
                                      struct span name, bool is_item) {
    for (struct sampled_field *f = parent->first_child; f != NULL; f = f->next_sibling)
        if (f->is_item == is_item && span_equal(sampled_field_name(f), name))
            return f;
    if (d->field_count == FIELDS_MAX || parent->child_count == CHILDREN_MAX ||
        parent->depth == DEPTH_MAX || name.n > NAME_BYTES_MAX ||
        (parent->depth > 1 && !parent->parent->is_on_side[SAMPLE_LETTERS]))
        return NULL;
    struct sampled_field *f = field_new(d, name);
    f->parent = parent;
    f->root = parent->root;
    f->depth = parent->depth + 1;
    f->is_item = is_item;
    f->is_repeated = is_item || parent->is_repeated;
    f->next_sibling = parent->first_child;
    parent->first_child = f;
    parent->child_count++;
    return f;
}

unsigned sampled_field_types(const struct sampled_field *field) {
    unsigned types = 0;
    for (size_t m = 0; m < SAMPLE_MAX; m++)
        types |= field->types[m];
    return types;
}

struct differences *differences_new(void) {
    static const char *const names[ROOT_COUNT] = {
        [ROOT_PAYLOAD] = "payload", [ROOT_HEADER] = "header",
        [ROOT_KEY] = "key",         [ROOT_CONTENT_TYPE] = "content_type",
        [ROOT_TOPIC] = "topic",     [ROOT_PARTITION] = "partition",
        [ROOT_VERSION] = "version", [ROOT_WORKER] = "worker",
        [ROOT_SIZE] = "size"};
    struct differences *d = mem_alloc(sizeof *d);
    d->texts.max = d->scratch.max = d->line_words.max = SIZE_MAX;
    d->error_words[SAMPLE_LETTERS].max = d->error_words[SAMPLE_SUCCESSES].max = SIZE_MAX;
    for (enum field_root root = 0; root < ROOT_COUNT; root++) {
        d->roots[root] = field_new(d, span_str(names[root]));
        d->roots[root]->root = root;
    }
    return d;
}

void differences_free(struct differences *d) {
    if (d == NULL)
        return;
    for (struct sampled_field *f; (f = d->first) != NULL;) {
        d->first = f->next;
        buf_release(&f->observations);
        free(f);
    }
    for (size_t i = 0; i < DIFFERENCES_MAX; i++)
        free(d->result_texts[i]);
    for (enum sample_side side = 0; side < SAMPLE_SIDES; side++)
        buf_release(&d->error_words[side]);
    buf_release(&d->line_words);
    buf_release(&d->texts);
    buf_release(&d->scratch);
    free(d);
}

/* -- values ---------------------------------------------------------------------------------- */

/* The message that is being added. */
struct visit {
    struct differences *d;
    uint16_t message;
    bool is_masked;
    bool is_collected;             /* from the dead-letter queue of another broker */
    struct span error, root_error; /* the reported message, and that of the innermost exception */
    struct span error_class, trace;
    struct dialect_view *dialect;
    size_t *failure_bytes; /* of the payload's members that skip_failure_field has found */
};

static void note_type(const struct visit *v, struct sampled_field *f, enum field_type type) {
    f->is_on_side[sample_side_of(v->message)] = true;
    f->occurrences[v->message]++;
    f->types[v->message] |= (uint8_t)(1U << type);
}

static void note_quote(const struct visit *v, struct sampled_field *f, struct span value) {
    if (text_quotes(v->error, value) || text_quotes(v->root_error, value))
        message_set_add(&f->quoted, v->message);
}

/* `json` is the value, or empty if it is not compared. */
static void observe(const struct visit *v, struct sampled_field *f, struct observation o,
                    struct span json) {
    struct differences *d = v->d;
    note_type(v, f, o.type);
    if (o.hashes[FACET_VALUE] == 0)
        o.hashes[FACET_VALUE] = differences_hash_name(json);
    o.weight = 1;
    o.text = (uint32_t)d->texts.n;
    o.text_bytes = (uint16_t)json.n;
    o.message = v->message;
    if (sample_side_of(v->message) == SAMPLE_LETTERS)
        buf_add_span(&d->texts, json);
    buf_add(&f->observations, &o, sizeof o);
    d->observation_count[sample_side_of(v->message)]++;
}

/* The result is in the scratch buffer. */
static struct span string_json(const struct visit *v, struct span text) {
    struct json_writer w;
    buf_clear(&v->d->scratch);
    json_writer_init(&w, &v->d->scratch);
    json_put_string(&w, text);
    return buf_span(&v->d->scratch);
}

static bool contains_copy(struct span text, struct span error) {
    return error.n >= ERROR_COPY_BYTES_MIN && text_quotes(text, error);
}

/* A consumer that writes its own dead letters puts the error there, often in an object with further facts about the failure. */
static void note_error_copy(const struct visit *v, struct sampled_field *f, struct span text) {
    const bool is_copy = contains_copy(text, v->error) || contains_copy(text, v->trace) ||
                         (v->is_collected && text.n > 0 &&
                          (span_equal(text, v->error) || span_equal(text, v->error_class)));
    f->is_failure |= is_copy;
    if (is_copy && v->is_collected && f->depth > 1)
        f->parent->is_failure = true;
}

static void add_string(const struct visit *v, struct sampled_field *f, struct span text,
                       bool is_json) {
    f->is_masked |= v->is_masked && mask_has_placeholder(text);
    note_error_copy(v, f, text);
    note_quote(v, f, text);
    struct shape shape = shape_of(text);
    if (is_json)
        shape.traits |= TRAIT_BIT(TRAIT_JSON);
    else
        message_set_add(&f->plain, v->message);
    struct observation o = {
        .type = FIELD_STRING, .traits = shape.traits, .number = (double)shape.characters};
    struct span json = {0};
    if (text.n <= VALUE_BYTES_MAX && span_is_utf8(text)) {
        json = string_json(v, text);
        o.hashes[FACET_FORMAT] = differences_hash_name(span_str(shape.format));
        o.hashes[FACET_PREFIX] = differences_hash_name(shape.prefix);
        o.hashes[FACET_SUFFIX] = differences_hash_name(shape.suffix);
    }
    observe(v, f, o, json);
}

static void add_integer(const struct visit *v, struct sampled_field *f, int64_t integer) {
    buf_clear(&v->d->scratch);
    buf_add_i64(&v->d->scratch, integer);
    observe(v, f, (struct observation){.type = FIELD_NUMBER, .number = (double)integer},
            buf_span(&v->d->scratch));
}

/* The JSON of a number, a boolean or an empty container, in the scratch buffer. Otherwise empty. */
static struct span short_json(const struct visit *v, const struct json *value) {
    struct buf *text = &v->d->scratch;
    buf_clear(text);
    if (json_count(value) == 0)
        json_dump_exact(value, text);
    return text->n <= VALUE_BYTES_MAX ? buf_span(text) : (struct span){0};
}

static void add_number(const struct visit *v, struct sampled_field *f, const struct json *value) {
    const struct span text = short_json(v, value);
    const double number = json_number(value);
    const uint64_t traits = (ceil(number) > number ? TRAIT_BIT(TRAIT_FRACTION) : 0) |
                            (shape_of(text).traits & TRAIT_BIT(TRAIT_LONG_FRACTION));
    note_quote(v, f, text);
    observe(v, f, (struct observation){.type = FIELD_NUMBER, .number = number, .traits = traits},
            text);
}

static void add_json(const struct visit *v, struct sampled_field *f, const struct json *value);

static void add_children(const struct visit *v, struct sampled_field *f, const struct json *value) {
    const bool is_array = json_is(value, JSON_ARRAY);
    for (size_t i = 0; i < json_count(value); i++)
        add_json(v, child_of(v->d, f, is_array ? span_str("*") : json_name_at(value, i), is_array),
                 json_item(value, i));
}

static void add_path(const struct sampled_field *f, struct buf *out) {
    if (f->depth > 1) {
        add_path(f->parent, out);
        buf_add_byte(out, '.');
    }
    buf_add_span(out, sampled_field_name(f));
}

/* True if the message's dialect keeps retry state in the field. It is then compared in no message. */
static bool skip_failure_field(const struct visit *v, struct sampled_field *f,
                               const struct json *value) {
    if (f->depth == 0 || f->is_repeated)
        return false;
    struct buf *scratch = &v->d->scratch;
    buf_clear(scratch);
    add_path(f, scratch);
    if (!dialect_is_failure_field(v->dialect, f->root == ROOT_PAYLOAD, buf_span(scratch)))
        return false;
    f->is_failure = f->parent->has_failure_member = true;
    if (f->root == ROOT_PAYLOAD) {
        json_dump_exact(value, scratch);
        *v->failure_bytes += scratch->n;
    }
    return true;
}

/* `f` may be NULL. */
static void add_json(const struct visit *v, struct sampled_field *f, const struct json *value) {
    if (f == NULL || f->occurrences[v->message] >= OCCURRENCES_MAX ||
        skip_failure_field(v, f, value))
        return;
    switch (json_kind_of(value)) {
    case JSON_NULL:
        note_type(v, f, FIELD_NULL);
        break;
    case JSON_BOOL:
        observe(v, f, (struct observation){.type = FIELD_BOOLEAN}, short_json(v, value));
        break;
    case JSON_INTEGER:
    case JSON_REAL:
        add_number(v, f, value);
        break;
    case JSON_STRING: {
        /* It remains a string, so that encoding a member twice shows as another type. */
        struct json *embedded = json_parse_container(json_string(value));
        add_string(v, f, json_string(value), embedded != NULL);
        add_children(v, f, embedded);
        json_free(embedded);
        break;
    }
    case JSON_ARRAY:
    case JSON_OBJECT:
        observe(
            v, f,
            (struct observation){.type = json_is(value, JSON_ARRAY) ? FIELD_ARRAY : FIELD_OBJECT,
                                 .number = (double)json_count(value)},
            short_json(v, value));
        add_children(v, f, value);
        break;
    }
}

/* -- the parts of a message ------------------------------------------------------------------ */

static struct sampled_field *begin_root(const struct visit *v, enum field_root root) {
    v->d->is_compared[root][v->message] = true;
    return v->d->roots[root];
}

/* Positional arguments mean different things, so each is a field of its own. */
static void add_celery_body(const struct visit *v, struct sampled_field *payload,
                            const struct json *body) {
    struct sampled_field *args = child_of(v->d, payload, span_str("args"), false);
    if (args != NULL)
        note_type(v, args, FIELD_ARRAY);
    for (size_t i = 0; args != NULL && i < json_count(json_at(body, 0)); i++) {
        buf_clear(&v->d->scratch);
        buf_add_u64(&v->d->scratch, i);
        add_json(v, child_of(v->d, args, buf_span(&v->d->scratch), false),
                 json_at(json_at(body, 0), i));
    }
    add_json(v, child_of(v->d, payload, span_str("kwargs"), false), json_at(body, 1));
}

static void add_wrapper(const struct visit *v, struct sampled_field *payload,
                        const struct layer *layer) {
    const char *content = wrapper_member(layer->wrapper);
    for (size_t i = 0; content != NULL && i < json_count(layer->root); i++) {
        const struct span name = json_name_at(layer->root, i);
        if (!span_equal_str(name, content))
            add_json(v, child_of(v->d, payload, name, false), json_member_at(layer->root, i));
    }
}

static void add_payload(const struct visit *v, const struct message_view *m,
                        struct message_reader *reader) {
    const struct layers *content = reader_content(reader);
    const struct layer *last = content_last(content);
    const bool is_hidden = v->is_masked && (last->root == NULL || mask_is_placeholder(last->root));
    v->d->parsed_bytes[sample_side_of(v->message)] += content->cost_bytes + reader->source.n;
    if (is_hidden || content->error != NULL || (m->decoded != NULL && m->decoded->is_error))
        return;
    struct sampled_field *payload = begin_root(v, ROOT_PAYLOAD);
    if (last->root == NULL) {
        note_type(v, payload, FIELD_NOT_JSON);
    } else if (path_is_celery_body(last->root)) {
        note_type(v, payload, FIELD_ARRAY);
        add_celery_body(v, payload, last->root);
    } else {
        add_json(v, payload, last->root);
    }
    for (const struct layer *layer = content->layers; layer < last; layer++)
        add_wrapper(v, payload, layer);
}

/* Brokers and frameworks add these because the message failed. */
static bool is_failure_header(struct span name) {
    static const char *const patterns[] = {
        "x-death",
        "x-*-death-*",
        "x-delivery-count",
        "x-error*",
        "x-exception*",
        "x-original*",
        "*DeadLetter*",
        "kafka_dlt-*",
        "spring_*_correlation",
        "MT-Host-*",
        "NServiceBus.Processing*",
        "$.diagnostics.*",
        "REAL_*", /* this one and the next three are Pulsar's */
        "ORIGIN_MESSAGE_*",
        "RECONSUMETIMES",
        "DELAY_TIME",
    };
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++)
        if (glob_match(span_str(patterns[i]), name))
            return true;
    return dialect_is_failure_header(DIALECT_RABBITMQ | DIALECT_KAFKA | DIALECT_SQS,
                                     &(struct dialect_mapping){0}, (struct span){0}, name);
}

/* An application that retries by publishing a copy counts the attempts in a header. */
static bool is_retry_header(struct differences *d, struct span name) {
    static const char *const counters[] = {"retry",    "retries",    "retried", "attempt",
                                           "attempts", "redelivery", "redrive", NULL};
    static const char *const limits[] = {"max", "limit", "policy", NULL};
    buf_clear(&d->scratch);
    words_add(name, &d->scratch);
    return words_contain_any(buf_span(&d->scratch), counters) &&
           !words_contain_any(buf_span(&d->scratch), limits);
}

/* Returns true if the message is a copy for another attempt. */
static bool add_headers(const struct visit *v, const struct json *headers) {
    /* A retry writes all headers of the task protocol anew, and a sender may have omitted any of them. */
    static const char *const set_by_celery_retry[] = {"lang",
                                                      "shadow",
                                                      "eta",
                                                      "group",
                                                      "group_index",
                                                      "timelimit",
                                                      "root_id",
                                                      "parent_id",
                                                      "argsrepr",
                                                      "kwargsrepr",
                                                      "origin",
                                                      "ignore_result",
                                                      "replaced_task_nesting",
                                                      "stamped_headers",
                                                      "stamps",
                                                      "compression",
                                                      NULL};
    struct sampled_field *root = begin_root(v, ROOT_HEADER);
    bool is_retry = false;
    for (size_t i = 0; json_is(headers, JSON_OBJECT) && i < json_count(headers); i++) {
        const struct span name = json_name_at(headers, i);
        const struct json *value = json_member_at(headers, i);
        if (is_retry_header(v->d, name))
            is_retry |= !json_is(value, JSON_INTEGER) || json_integer(value) > 0;
        else if (!is_failure_header(name) && !mask_is_summary(name))
            add_json(v, child_of(v->d, root, name, false), value);
    }
    if (!is_retry || json_get(headers, "task") == NULL)
        return is_retry;
    for (const char *const *name = set_by_celery_retry; *name != NULL; name++) {
        struct sampled_field *f = child_of(v->d, root, span_str(*name), false);
        if (f != NULL)
            f->is_failure = true;
    }
    return is_retry;
}

/* The same for all attempts of a message. */
static uint64_t content_hash(const struct message_view *m, const struct message_reader *reader) {
    const struct span id = metadata_unpack(m->envelope).properties[STANDARD_CORRELATION_ID];
    const struct message_new content = {.payload = reader->source};
    return hash64(m->key, hash64(id, republished_digest(&content)));
}

/* True for an earlier attempt of a letter, which was acknowledged but did not succeed, and for a redriven record. */
static bool is_copy_of_letter(const struct differences *d, const struct message_view *m,
                              struct message_reader *reader) {
    if (d->baseline == BASELINE_NEIGHBORS &&
        json_get(reader_headers(reader), "nixie-redrive") != NULL)
        return true;
    const uint64_t hash = content_hash(m, reader);
    for (size_t i = 0; i < d->retried_count; i++)
        if (d->retried[i] == hash)
            return true;
    return false;
}

/* `trace` is storage that must outlive the visit. */
static void add_error(struct visit *v, const struct message_view *m, struct trace *trace) {
    struct differences *d = v->d;
    const enum sample_side side = sample_side_of(v->message);
    const bool has_trace = trace_parse(m->detail, trace) || trace_parse(m->error, trace);
    v->error = span_cut_utf8(m->error, ERROR_BYTES_MAX);
    v->error_class = m->error_class;
    v->trace = span_cut_utf8(m->detail, ERROR_BYTES_MAX);
    if (has_trace)
        v->root_error = span_cut_utf8(trace->chain[0].message, ERROR_BYTES_MAX);
    const bool is_searched = d->sample_sizes[side] <= ERRORS_MAX;
    if (is_searched) {
        words_add(v->error, &d->error_words[side]);
        words_add(v->root_error, &d->error_words[side]);
    }
    /* Only the root cause counts: a wrapper may list the exceptions that a method declares. */
    buf_clear(&d->scratch);
    words_add(v->root_error.n > 0 ? v->root_error : v->error, &d->scratch);
    words_add(has_trace ? trace->chain[0].type : m->error_class, &d->scratch);
    d->outage_balance[side] += words_describe_outage(buf_span(&d->scratch)) ? 1 : -1;
    if (side != SAMPLE_LETTERS)
        return;
    d->bad_data_balance += words_describe_bad_data(buf_span(&d->scratch)) ? 1 : -1;
    /* A helper's caller often has the field's name. */
    for (size_t i = 0; is_searched && has_trace && i < trace->count; i++)
        for (size_t k = 0; k < MIN(trace->chain[i].application.count, 2); k++)
            if (d->line_words.n < (size_t)ERRORS_MAX * ERROR_BYTES_MAX)
                words_add(
                    span_cut_utf8(trace->chain[i].application.items[k].statement, ERROR_BYTES_MAX),
                    &d->line_words);
}

static void add_optional(const struct visit *v, enum field_root root, struct span text) {
    struct sampled_field *f = begin_root(v, root);
    if (text.n > 0)
        add_string(v, f, text, false);
}

/* Successes are counted under the name in their claims. An error report may give the same worker another name, which is the one shown. */
static void add_consumer(const struct visit *v, enum field_root root, struct span claimed,
                         struct span reported) {
    const struct span shown = reported.n > 0 ? reported : claimed;
    const struct observation o = {.type = FIELD_STRING,
                                  .hashes[FACET_VALUE] = differences_hash_name(claimed)};
    if (claimed.n > 0 && span_is_utf8(shown))
        observe(v, begin_root(v, root), o, string_json(v, shown));
}

/* A failure can also replace a letter's key, or make up much of its size. */
static void exclude_changed_roots(const struct visit *v, struct message_reader *reader) {
    const struct dialect_letter *letter = &v->dialect->letter;
    const struct dialect_message restored = dialect_prepare(v->dialect);
    const size_t text_bytes = content_last(reader_content(reader))->text.n;
    const size_t removed = letter->value.n - MIN(letter->value.n, restored.value.n);
    v->d->roots[ROOT_KEY]->is_failure |= !span_equal(restored.key, letter->key);
    v->d->roots[ROOT_SIZE]->is_failure |= *v->failure_bytes > text_bytes / FAILURE_SHARE_DIVISOR ||
                                          removed > letter->value.n / FAILURE_SHARE_DIVISOR;
}

static void add_payload_and_headers(struct visit v, const struct message_view *m,
                                    const struct source_origin *origin,
                                    struct message_reader *reader) {
    struct buf list = {.max = SIZE_MAX};
    const struct dialect_letter letter = {
        .broker =
            v.is_collected ? DIALECT_KAFKA | DIALECT_RABBITMQ | DIALECT_SQS : DIALECT_RABBITMQ,
        .mapping = &v.d->mapping,
        .headers = json_is(reader_headers(reader), JSON_OBJECT)
                       ? header_list_from_json(m->headers, &list)
                       : (struct span){0},
        .key = m->key,
        .value = reader->source,
        .origin = origin};
    struct dialect_view view;
    size_t failure_bytes = 0;
    dialect_view_init(&view, &letter);
    v.dialect = &view;
    v.failure_bytes = &failure_bytes;
    add_payload(&v, m, reader);
    v.d->parsed_bytes[sample_side_of(v.message)] += m->headers.n;
    const bool is_retry = add_headers(&v, reader_headers(reader)) || dialect_has_retry_count(&view);
    if (sample_side_of(v.message) == SAMPLE_LETTERS) {
        exclude_changed_roots(&v, reader);
        if (is_retry)
            v.d->retried[v.d->retried_count++] = content_hash(m, reader);
    }
    dialect_view_release(&view);
    buf_release(&list);
}

static void add_content(const struct visit *v, const struct message_view *m,
                        const struct source_origin *origin, struct message_reader *reader) {
    add_payload_and_headers(*v, m, origin, reader);
    add_optional(v, ROOT_KEY, m->key);
    add_optional(v, ROOT_CONTENT_TYPE,
                 metadata_unpack(m->envelope).properties[STANDARD_CONTENT_TYPE]);
    /* The other baselines are chosen by their origin. */
    if (v->d->baseline != BASELINE_SUCCEEDED)
        return;
    if (origin->topic.n > 0)
        add_string(v, begin_root(v, ROOT_TOPIC), origin->topic, false);
    if (origin->partition >= 0)
        add_integer(v, begin_root(v, ROOT_PARTITION), origin->partition);
}

bool differences_wants_content(const struct differences *d, enum sample_side side) {
    return d->observation_count[side] < OBSERVATIONS_MAX &&
           d->parsed_bytes[side] < PARSED_BYTES_MAX;
}

static bool arrived_before(const struct differences *d, size_t a, size_t b) {
    return d->streams[a] != d->streams[b] ? d->streams[a] < d->streams[b] : d->ids[a] < d->ids[b];
}

/* Neighbors have no ids, so they and their letters are ordered by their offsets. */
static void note_arrival(struct differences *d, uint16_t message, uint64_t id,
                         const struct source_origin *origin) {
    const bool has_offset = d->baseline == BASELINE_NEIGHBORS && origin->offset >= 0;
    d->ids[message] = has_offset ? (uint64_t)origin->offset : id;
    d->streams[message] = has_offset ? hash64(origin->topic, (uint64_t)origin->partition) : 0;
    size_t i = d->sample_sizes[SAMPLE_LETTERS] + d->sample_sizes[SAMPLE_SUCCESSES] - 1;
    for (; i > 0 && !arrived_before(d, d->by_arrival[i - 1], message); i--)
        d->by_arrival[i] = d->by_arrival[i - 1];
    d->by_arrival[i] = message;
}

void differences_add(struct differences *d, enum sample_side side, const struct message_view *m,
                     size_t payload_bytes, struct message_reader *reader) {
    if (side == SAMPLE_SUCCESSES && reader != NULL && is_copy_of_letter(d, m, reader))
        return;
    const size_t index =
        d->sample_sizes[side]++ + (side == SAMPLE_SUCCESSES ? DIFFERENCES_LETTERS_MAX : 0);
    assert(index < SAMPLE_MAX && sample_side_of(index) == side);
    struct visit v = {.d = d, .message = (uint16_t)index, .is_masked = m->is_masked};
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    v.is_collected = source_origin_unpack(m->provenance, &origin) && !origin.is_live;
    note_arrival(d, v.message, m->id, &origin);
    d->cause_keys[index] = m->group_key;
    add_integer(&v, begin_root(&v, ROOT_SIZE), (int64_t)payload_bytes);
    if (side == SAMPLE_LETTERS) {
        if (!m->has_error || span_equal_str(m->error_class, "connection_lost"))
            d->abandoned_at[index] = m->failed_at;
        add_consumer(&v, ROOT_WORKER, m->holder, m->worker);
        add_consumer(&v, ROOT_VERSION, m->holder_version, m->worker_version);
    }
    if (reader != NULL && differences_wants_content(d, side)) {
        struct trace trace;
        add_error(&v, m, &trace);
        add_content(&v, m, &origin, reader);
    }
}

void differences_set_mapping(struct differences *d, const struct dialect_mapping *mapping) {
    d->mapping = *mapping;
}

void differences_set_baseline(struct differences *d, enum baseline baseline) {
    d->baseline = baseline;
}

enum baseline differences_baseline(const struct differences *d) {
    return d->baseline;
}

size_t differences_sample_size(const struct differences *d, enum sample_side side) {
    return d->sample_sizes[side];
}

/* -- workers --------------------------------------------------------------------------------- */

uint64_t differences_hash_name(struct span name) {
    return name.n > 0 ? hash64(name, 0) | 1 : 0;
}

static void add_tally(struct differences *d, enum field_root root, uint64_t hash, uint64_t count) {
    if (hash == 0)
        return;
    const struct observation o = {
        .hashes[FACET_VALUE] = hash, .weight = (uint32_t)count, .message = SAMPLE_TALLY};
    buf_add(&d->roots[root]->observations, &o, sizeof o);
    d->tallied[root] += o.weight;
}

void differences_add_worker(struct differences *d, struct worker_successes successes) {
    add_tally(d, ROOT_WORKER, successes.worker, successes.count);
    add_tally(d, ROOT_VERSION, successes.version, successes.count);
}
