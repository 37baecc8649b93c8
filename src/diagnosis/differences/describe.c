/* Puts a finding into words, and into the filter language. */
#include "diagnosis/differences/internal.h"

#include <ctype.h>
#include <math.h>

static const struct {
    const char *name, *description;
} TYPES[FIELD_TYPE_COUNT] = {
    [FIELD_NULL] = {"null", "is null"},
    [FIELD_BOOLEAN] = {"boolean", "is a boolean"},
    [FIELD_NUMBER] = {"number", "is a number"},
    [FIELD_STRING] = {"string", "is a string"},
    [FIELD_ARRAY] = {"array", "is an array"},
    [FIELD_OBJECT] = {"object", "is an object"},
    [FIELD_NOT_JSON] = {"not_json", "is not JSON"},
};

/* `redacted` replaces a description that has an operand. */
static const struct {
    const char *name, *verb, *redacted;
} KINDS[] = {
    [DIFFERENCE_TYPE] = {"type", NULL, NULL},
    [DIFFERENCE_VALUE] = {"value", "is ", "has one particular value"},
    [DIFFERENCE_MISSING] = {"missing", "is missing", NULL},
    [DIFFERENCE_PRESENT] = {"present", "is present", NULL},
    [DIFFERENCE_AT_LEAST] = {"at_least", "is at least ", "is larger than usual"},
    [DIFFERENCE_AT_MOST] = {"at_most", "is at most ", "is smaller than usual"},
    [DIFFERENCE_TRAIT] = {"trait", NULL, NULL},
    [DIFFERENCE_NO_TRAIT] = {"no_trait", NULL, NULL},
    [DIFFERENCE_FORMAT] = {"format", "is formatted like ", "has one particular format"},
    [DIFFERENCE_PREFIX] = {"prefix", "begins with ", "has one particular prefix"},
    [DIFFERENCE_SUFFIX] = {"suffix", "ends with ", "has one particular suffix"},
    [DIFFERENCE_LENGTH_AT_LEAST] = {"length_at_least", "has at least ", "is longer than usual"},
    [DIFFERENCE_LENGTH_AT_MOST] = {"length_at_most", "has at most ", "is shorter than usual"},
    [DIFFERENCE_UNSEEN_VALUE] = {"unseen_value", "has an unusual value such as ",
                                 "has an unusual value"},
    [DIFFERENCE_UNSEEN_FORMAT] = {"unseen_format", "has an unusual format such as ",
                                  "has an unusual format"},
    [DIFFERENCE_QUOTED] = {"quoted", "is quoted by the error", NULL},
};

const char *difference_kind_name(enum difference_kind kind) {
    return KINDS[kind].name;
}

static void add_quoted(struct span text, struct buf *out) {
    buf_add_byte(out, '"');
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == '"' || text.p[i] == '\\')
            buf_add_byte(out, '\\');
        if (text.p[i] < ' ' || text.p[i] == 0x7f)
            buf_printf(out, "\\x%02x", text.p[i]);
        else
            buf_add_byte(out, text.p[i]);
    }
    buf_add_byte(out, '"');
}

static bool field_name_is_plain(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (!isalnum(name.p[i]) && name.p[i] != '_' && name.p[i] != '-')
            return false;
    return name.n > 0;
}

static void add_name(const struct sampled_field *f, struct buf *out) {
    const struct span name = sampled_field_name(f);
    if (f->is_item || field_name_is_plain(name))
        buf_add_span(out, name);
    else
        add_quoted(name, out);
}

static void add_path(const struct sampled_field *f, struct buf *out) {
    if (f->parent != NULL) {
        add_path(f->parent, out);
        buf_add_byte(out, '.');
    }
    add_name(f, out);
}

static void add_redacted_path(const struct differences *d, const struct sampled_field *f,
                              struct buf *out) {
    if (f->parent != NULL) {
        add_redacted_path(d, f->parent, out);
        buf_add_byte(out, '.');
    }
    if (sampled_field_is_map_key(d, f))
        buf_add_byte(out, '*');
    else
        add_name(f, out);
}

static void put_affix(const struct finding *f, struct json_writer *w) {
    struct json *example = json_parse(f->value, &(struct json_error){0});
    const struct shape shape = shape_of(json_string(example));
    json_put_string(w, f->kind == DIFFERENCE_PREFIX ? shape.prefix : shape.suffix);
    json_free(example);
}

static void add_value(const struct finding *f, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    if (f->kind == DIFFERENCE_TYPE)
        json_put_str(&w, TYPES[f->type].name);
    else if (f->kind == DIFFERENCE_TRAIT || f->kind == DIFFERENCE_NO_TRAIT)
        json_put_string(&w, trait_name(f->trait));
    else if (f->kind == DIFFERENCE_PREFIX || f->kind == DIFFERENCE_SUFFIX)
        put_affix(f, &w);
    else if (f->value.n > 0)
        buf_add_span(out, f->value);
    else if (f->kind == DIFFERENCE_MISSING || f->kind == DIFFERENCE_PRESENT ||
             f->kind == DIFFERENCE_QUOTED)
        return;
    else if (ceil(f->bound) > f->bound)
        json_put_double(&w, f->bound);
    else
        json_put_i64(&w, (int64_t)f->bound);
}

static void add_description(const struct finding *f, struct buf *out) {
    static const char *const units[FIELD_TYPE_COUNT] = {
        [FIELD_STRING] = "character", [FIELD_ARRAY] = "item", [FIELD_OBJECT] = "member"};
    if (f->kind == DIFFERENCE_TYPE) {
        buf_add_str(out, TYPES[f->type].description);
    } else if (f->kind == DIFFERENCE_TRAIT || f->kind == DIFFERENCE_NO_TRAIT) {
        trait_describe(f->trait, f->kind == DIFFERENCE_TRAIT, out);
    } else {
        buf_add_str(out, KINDS[f->kind].verb);
        add_value(f, out);
    }
    if (f->kind == DIFFERENCE_LENGTH_AT_LEAST || f->kind == DIFFERENCE_LENGTH_AT_MOST)
        buf_printf(out, " %s%s", units[f->type], (int64_t)f->bound == 1 ? "" : "s");
    if (f->field->root == ROOT_SIZE)
        buf_add_str(out, " bytes");
}

/* The names of workers, versions, topics and partitions are not part of a message's content. */
static bool is_content(enum field_root root) {
    return root != ROOT_WORKER && root != ROOT_VERSION && root != ROOT_TOPIC &&
           root != ROOT_PARTITION;
}

static void add_redacted_description(const struct finding *f, struct buf *out) {
    if (f->kind == DIFFERENCE_TRAIT && f->trait >= TRAIT_PUNCTUATION)
        buf_add_str(out, "contains one particular character");
    else if (f->kind == DIFFERENCE_NO_TRAIT && f->trait >= TRAIT_PUNCTUATION)
        buf_add_str(out, "lacks one particular character");
    else if (KINDS[f->kind].redacted != NULL && is_content(f->field->root))
        buf_add_str(out, KINDS[f->kind].redacted);
    else
        add_description(f, out);
}

/* A filter compares scalars below the payload's root. Of types, it can only test for null. */
static bool has_filter(const struct finding *f) {
    const struct sampled_field *field = f->field;
    const unsigned containers = 1U << FIELD_ARRAY | 1U << FIELD_OBJECT;
    if (f->kind >= DIFFERENCE_TRAIT || (field->root == ROOT_PAYLOAD && field->parent == NULL))
        return false;
    if (f->kind == DIFFERENCE_MISSING || f->kind == DIFFERENCE_PRESENT)
        return field->parent != NULL && !field->is_repeated && !field->is_masked &&
               !(sampled_field_types(field) & containers);
    if (f->kind == DIFFERENCE_VALUE)
        return f->value.p[0] != '[' && f->value.p[0] != '{';
    return f->kind != DIFFERENCE_TYPE || f->type == FIELD_NULL;
}

static void add_filter(const struct finding *f, struct buf *out) {
    static const char *const operators[] = {
        [DIFFERENCE_TYPE] = ":null", [DIFFERENCE_VALUE] = ":",      [DIFFERENCE_MISSING] = ":*",
        [DIFFERENCE_PRESENT] = ":*", [DIFFERENCE_AT_LEAST] = ":>=", [DIFFERENCE_AT_MOST] = ":<="};
    if (f->kind == DIFFERENCE_MISSING)
        buf_add_byte(out, '-');
    add_path(f->field, out);
    buf_add_str(out, operators[f->kind]);
    if (f->kind == DIFFERENCE_VALUE && f->value.p[0] == '"') {
        struct json *string = json_parse(f->value, &(struct json_error){0});
        add_quoted(json_string(string), out);
        json_free(string);
    } else if (f->kind != DIFFERENCE_TYPE) {
        add_value(f, out);
    }
}

char *finding_describe(const struct differences *d, const struct finding *f,
                       struct difference *ret) {
    enum {
        FIELD,
        VALUE,
        DESCRIPTION,
        FILTER,
        AMONG,
        REDACTED_FIELD,
        REDACTED_DESCRIPTION,
        REDACTED_AMONG_FIELD,
        REDACTED_AMONG_DESCRIPTION,
        TEXT_COUNT
    };
    struct buf texts[TEXT_COUNT];
    struct span spans[TEXT_COUNT];
    for (size_t i = 0; i < TEXT_COUNT; i++)
        buf_init(&texts[i], SIZE_MAX);
    add_path(f->field, &texts[FIELD]);
    add_value(f, &texts[VALUE]);
    add_description(f, &texts[DESCRIPTION]);
    add_redacted_path(d, f->field, &texts[REDACTED_FIELD]);
    add_redacted_description(f, &texts[REDACTED_DESCRIPTION]);
    if (has_filter(f))
        add_filter(f, &texts[FILTER]);
    if (f->among != NULL) {
        add_path(f->among->field, &texts[AMONG]);
        buf_add_byte(&texts[AMONG], ' ');
        add_description(f->among, &texts[AMONG]);
        add_redacted_path(d, f->among->field, &texts[REDACTED_AMONG_FIELD]);
        add_redacted_description(f->among, &texts[REDACTED_AMONG_DESCRIPTION]);
    }
    for (size_t i = 0; i < TEXT_COUNT; i++)
        spans[i] = buf_span(&texts[i]);
    char *memory = spans_keep(spans, TEXT_COUNT);
    for (size_t i = 0; i < TEXT_COUNT; i++)
        buf_release(&texts[i]);
    *ret = (struct difference){
        .kind = f->kind,
        .field = spans[FIELD],
        .value = spans[VALUE],
        .description = spans[DESCRIPTION],
        .filter = spans[FILTER],
        .among = spans[AMONG],
        .redacted = {spans[REDACTED_FIELD], spans[REDACTED_DESCRIPTION]},
        .redacted_among = {spans[REDACTED_AMONG_FIELD], spans[REDACTED_AMONG_DESCRIPTION]},
        .is_named = f->is_named,
        .is_correlated = f->is_correlated};
    memcpy(ret->matching, f->matching, sizeof ret->matching);
    memcpy(ret->compared, f->compared, sizeof ret->compared);
    return memory;
}
