#include "protocols/amqp/equivalence.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void fail(struct channel *c, const struct declared *d, const char *name,
                 const char *received, const char *current) {
    channel_fail(c, CODE_PRECONDITION_FAILED, d->method,
                 "inequivalent arg '%s' for %s '%.*s' in vhost '%.*s': received %s but current is "
                 "%s",
                 name, d->kind, TEXT(d->place->plain), TEXT(session_vhost(c->session)), received,
                 current);
}

enum { WORDS = 128 };

static void quote(struct span text, char out[static WORDS]) {
    snprintf(out, WORDS, "'%.*s'", TEXT(span_cut_utf8(text, 64)));
}

bool is_same_text(struct channel *c, const struct declared *d, const char *name,
                  struct span received, struct span current) {
    if (span_equal(received, current))
        return true;
    char words[2][WORDS];
    quote(received, words[0]);
    quote(current, words[1]);
    fail(c, d, name, words[0], words[1]);
    return false;
}

static struct span truth(bool v) {
    return span_str(v ? "true" : "false");
}

bool is_same_flag(struct channel *c, const struct declared *d, const char *name, bool received,
                  bool current) {
    return is_same_text(c, d, name, truth(received), truth(current));
}

/* A value, or that there is none; alone: with its type, for there is no other to compare it with. */
static void describe(const struct json *v, bool is_alone, char out[static WORDS]) {
    const char *type = "table";
    char value[WORDS / 2 + 8] = "'...'";
    if (v == NULL) {
        snprintf(out, WORDS, "none");
        return;
    }
    if (json_is(v, JSON_STRING)) {
        type = "longstr";
        snprintf(value, sizeof value, "'%.*s'", TEXT(span_cut_utf8(json_string(v), 64)));
    } else if (json_is(v, JSON_INTEGER)) {
        type = json_integer(v) == (int32_t)json_integer(v) ? "signedint" : "long";
        snprintf(value, sizeof value, "'%" PRId64 "'", json_integer(v));
    } else if (json_is(v, JSON_BOOL)) {
        type = "bool";
        snprintf(value, sizeof value, "'%s'", json_bool(v) ? "true" : "false");
    }
    if (is_alone)
        snprintf(out, WORDS, "the value %s of type '%s'", value, type);
    else
        snprintf(out, WORDS, "%s", value);
}

bool are_same_arguments(struct channel *c, const struct declared *d, struct span received,
                        struct span current) {
    char name[64], words[2][WORDS];
    if (!arguments_difference(received, current, name))
        return true;
    const struct span texts[2] = {received, current};
    struct json_error error;
    struct json *sides[2];
    const struct json *values[2];
    for (int i = 0; i < 2; i++) {
        sides[i] = texts[i].n > 0 ? json_parse(texts[i], &error) : NULL;
        values[i] = json_get(sides[i], name);
    }
    bool is_type = strcmp(name, "x-queue-type") == 0; /* none is classic */
    bool is_alone = !is_type && (values[0] == NULL || values[1] == NULL);
    for (int i = 0; i < 2; i++) {
        if (is_type && values[i] == NULL)
            quote(span_str("classic"), words[i]);
        else
            describe(values[i], is_alone, words[i]);
    }
    json_free(sides[0]);
    json_free(sides[1]);
    fail(c, d, name, words[0], words[1]);
    return false;
}
