/* Records the types and values of every field in every sampled message.
 *
 * A limit must never make a field look missing or rare. So a field is either followed in all messages or in none, and
 * a message is either read completely or not at all. Only the items of a long array are cut off. */
#include "model/differences/internal.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/mem.h"
#include "model/content/path.h"
#include "model/dialect/dialect.h"
#include "model/metadata/metadata.h"
#include "model/source_record.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

enum {
    FIELDS_MAX = 1024,
    CHILDREN_MAX = 200, /* so that an object keyed by ids leaves room for other fields */
    DEPTH_MAX = 8,
    NAME_BYTES_MAX = 128,
    VALUE_BYTES_MAX = 256,
    OCCURRENCES_MAX = 32, /* of one field in one message */
    OBSERVATIONS_MAX = 250000,
    PARSED_BYTES_MAX = 16 * 1024 * 1024,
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

/* NULL if a limit excludes it. */
static struct sampled_field *child_of(struct differences *d, struct sampled_field *parent,
                                      struct span name, bool is_item) {
    for (struct sampled_field *f = parent->first_child; f != NULL; f = f->next_sibling)
        if (f->is_item == is_item && span_equal(span_of(f->name, f->name_bytes), name))
            return f;
    if (d->field_count == FIELDS_MAX || parent->child_count == CHILDREN_MAX ||
        parent->depth == DEPTH_MAX || name.n > NAME_BYTES_MAX)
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
    d->texts.max = d->scratch.max = SIZE_MAX;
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
};

static void note_type(const struct visit *v, struct sampled_field *f, enum field_type type) {
    f->occurrences[v->message]++;
    f->types[v->message] |= (uint8_t)(1U << type);
}

/* The value's JSON is in the scratch buffer. */
static void observe(const struct visit *v, struct sampled_field *f, uint64_t hash, double number) {
    struct differences *d = v->d;
    const struct observation o = {.hash = hash,
                                  .weight = 1,
                                  .number = number,
                                  .text = (uint32_t)d->texts.n,
                                  .text_bytes = (uint16_t)d->scratch.n,
                                  .message = v->message};
    if (sample_side_of(v->message) == SAMPLE_LETTERS)
        buf_add_span(&d->texts, buf_span(&d->scratch));
    buf_add(&f->observations, &o, sizeof o);
    d->observation_count++;
}

static void add_string(const struct visit *v, struct sampled_field *f, struct span text) {
    note_type(v, f, FIELD_STRING);
    f->is_masked |= v->is_masked && mask_has_placeholder(text);
    if (text.n > VALUE_BYTES_MAX || !span_is_utf8(text))
        return;
    struct json_writer w;
    buf_clear(&v->d->scratch);
    json_writer_init(&w, &v->d->scratch);
    json_put_string(&w, text);
    const bool is_name = f->root == ROOT_WORKER || f->root == ROOT_VERSION;
    observe(v, f, is_name ? differences_hash_name(text) : hash64(buf_span(&v->d->scratch), 0),
            (double)NAN);
}

static void add_integer(const struct visit *v, struct sampled_field *f, int64_t integer) {
    note_type(v, f, FIELD_NUMBER);
    buf_clear(&v->d->scratch);
    buf_add_i64(&v->d->scratch, integer);
    observe(v, f, hash64(buf_span(&v->d->scratch), 0), (double)integer);
}

/* A number, a boolean or an empty container. */
static void observe_json(const struct visit *v, struct sampled_field *f, const struct json *value,
                         double number) {
    buf_clear(&v->d->scratch);
    json_dump_exact(value, &v->d->scratch);
    if (v->d->scratch.n <= VALUE_BYTES_MAX)
        observe(v, f, hash64(buf_span(&v->d->scratch), 0), number);
}

static void add_json(const struct visit *v, struct sampled_field *f, const struct json *value);

static void add_children(const struct visit *v, struct sampled_field *f, const struct json *value) {
    const bool is_array = json_is(value, JSON_ARRAY);
    for (size_t i = 0; i < json_count(value); i++)
        add_json(v, child_of(v->d, f, is_array ? span_str("*") : json_name_at(value, i), is_array),
                 json_item(value, i));
}

/* `f` may be NULL. */
static void add_json(const struct visit *v, struct sampled_field *f, const struct json *value) {
    if (f == NULL || f->occurrences[v->message] >= OCCURRENCES_MAX)
        return;
    switch (json_kind_of(value)) {
    case JSON_NULL:
        note_type(v, f, FIELD_NULL);
        break;
    case JSON_BOOL:
        note_type(v, f, FIELD_BOOLEAN);
        observe_json(v, f, value, (double)NAN);
        break;
    case JSON_INTEGER:
    case JSON_REAL:
        note_type(v, f, FIELD_NUMBER);
        observe_json(v, f, value, json_number(value));
        break;
    case JSON_STRING: {
        /* It remains a string, so that encoding a member twice shows as another type. */
        struct json *embedded = json_parse_container(json_string(value));
        add_string(v, f, json_string(value));
        add_children(v, f, embedded);
        json_free(embedded);
        break;
    }
    case JSON_ARRAY:
    case JSON_OBJECT:
        note_type(v, f, json_is(value, JSON_ARRAY) ? FIELD_ARRAY : FIELD_OBJECT);
        if (json_count(value) == 0)
            observe_json(v, f, value, (double)NAN);
        add_children(v, f, value);
        break;
    }
}

/* -- the parts of a message ------------------------------------------------------------------ */

static struct sampled_field *begin_root(const struct visit *v, enum field_root root) {
    v->d->is_compared[root][v->message] = true;
    v->d->compared[root][sample_side_of(v->message)]++;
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
    v->d->parsed_bytes += content->cost_bytes + reader->source.n;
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
        "x-death",         "x-*-death-*",          "x-delivery-count", "x-error*",
        "x-exception*",    "x-original*",          "*DeadLetter*",     "kafka_dlt-*",
        "nixie-redrive",   "spring_*_correlation", "MT-Host-*",        "NServiceBus.Processing*",
        "$.diagnostics.*",
    };
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++)
        if (glob_match(span_str(patterns[i]), name))
            return true;
    return dialect_is_failure_header(DIALECT_RABBITMQ, &(struct dialect_mapping){0},
                                     (struct span){0}, name);
}

static void add_headers(const struct visit *v, const struct json *headers) {
    struct sampled_field *root = begin_root(v, ROOT_HEADER);
    for (size_t i = 0; json_is(headers, JSON_OBJECT) && i < json_count(headers); i++) {
        const struct span name = json_name_at(headers, i);
        if (!is_failure_header(name))
            add_json(v, child_of(v->d, root, name, false), json_member_at(headers, i));
    }
}

static void add_optional(const struct visit *v, enum field_root root, struct span text) {
    struct sampled_field *f = begin_root(v, root);
    if (text.n > 0)
        add_string(v, f, text);
}

static void add_if_known(const struct visit *v, enum field_root root, struct span text) {
    if (text.n > 0)
        add_string(v, begin_root(v, root), text);
}

static void add_content(const struct visit *v, const struct message_view *m,
                        struct message_reader *reader) {
    add_payload(v, m, reader);
    add_headers(v, reader_headers(reader));
    add_optional(v, ROOT_KEY, m->key);
    add_optional(v, ROOT_CONTENT_TYPE,
                 metadata_unpack(m->envelope).properties[STANDARD_CONTENT_TYPE]);
    struct source_origin origin;
    if (!source_origin_unpack(m->provenance, &origin))
        return;
    add_if_known(v, ROOT_TOPIC, origin.topic);
    if (origin.partition >= 0)
        add_integer(v, begin_root(v, ROOT_PARTITION), origin.partition);
}

bool differences_wants_content(const struct differences *d) {
    return d->observation_count < OBSERVATIONS_MAX && d->parsed_bytes < PARSED_BYTES_MAX;
}

void differences_add(struct differences *d, enum sample_side side, const struct message_view *m,
                     size_t payload_bytes, struct message_reader *reader) {
    const size_t index =
        d->sample_sizes[side]++ + (side == SAMPLE_SUCCESSES ? DIFFERENCES_LETTERS_MAX : 0);
    assert(index < SAMPLE_MAX && sample_side_of(index) == side);
    const struct visit v = {.d = d, .message = (uint16_t)index, .is_masked = m->is_masked};
    d->ids[index] = m->id;
    add_integer(&v, begin_root(&v, ROOT_SIZE), (int64_t)payload_bytes);
    if (side == SAMPLE_LETTERS) {
        add_if_known(&v, ROOT_WORKER, m->worker);
        add_if_known(&v, ROOT_VERSION, m->worker_version);
    }
    if (reader != NULL && differences_wants_content(d))
        add_content(&v, m, reader);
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
        .hash = hash, .weight = count, .number = (double)NAN, .message = SAMPLE_TALLY};
    buf_add(&d->roots[root]->observations, &o, sizeof o);
    d->compared[root][SAMPLE_SUCCESSES] += count;
}

void differences_add_worker(struct differences *d, struct worker_successes successes) {
    add_tally(d, ROOT_WORKER, successes.worker, successes.count);
    add_tally(d, ROOT_VERSION, successes.version, successes.count);
}
