#include "protocols/sqs/tags.h"

#include "base/json_member.h"
#include "protocols/sqs/operations.h"

#include <stdlib.h>

static bool is_named(const struct json *names, struct span key) {
    for (size_t i = 0; i < json_count(names); i++) {
        if (json_is(names, JSON_OBJECT) ? span_equal(json_name_at(names, i), key)
                                        : json_is(json_at(names, i), JSON_STRING) &&
                                              span_equal(json_string(json_at(names, i)), key))
            return true;
    }
    return false;
}

static size_t put(struct json_writer *w, const struct json *tags, const struct json *without) {
    size_t n = 0;
    for (size_t i = 0; i < json_count(tags); i++) {
        struct span key = json_name_at(tags, i);
        if (is_named(without, key))
            continue;
        json_put_string(w, key);
        buf_add_byte(w->out, ':');
        w->after_name = true;
        json_put_string(w, json_string(json_member_at(tags, i)));
        n++;
    }
    return n;
}

/* The tags that are there, without some, and with new ones. Returns how many. */
static size_t change(struct profile *p, const struct json *without, const struct json *added) {
    struct json *old = json_parse_stored(p->tags);
    struct json_writer w;
    buf_clear(&p->tag_texts);
    json_writer_init(&w, &p->tag_texts);
    json_begin(&w, '{');
    size_t n = put(&w, old, without) + put(&w, added, NULL);
    json_end(&w, '}');
    json_free(old);
    p->tags = n > 0 ? buf_span(&p->tag_texts) : span_of(NULL, 0);
    return n;
}

static bool check(struct call *c, const struct json *tags) {
    for (size_t i = 0; i < json_count(tags); i++) {
        struct span key = json_name_at(tags, i);
        const struct json *v = json_member_at(tags, i);
        if (key.n == 0 || key.n > SQS_TAG_KEY_MAX)
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "Tag keys must be between 1 and 128 characters in length.");
        if (!json_is(v, JSON_STRING) || json_string(v).n > SQS_TAG_VALUE_MAX)
            return call_fail(c, FAULT_INVALID_PARAMETER,
                             "Tag values must be between 0 and 256 characters in length.");
    }
    return true;
}

bool tags_add(struct call *c, struct profile *p, const struct json *tags) {
    if (tags == NULL)
        return true;
    return check(c, tags) &&
           (change(p, tags, tags) <= SQS_TAGS_MAX ||
            call_fail(c, FAULT_INVALID_PARAMETER, "Too many tags added for queue %.*s.",
                      SPAN_ARGS(c->queue_name)));
}

void tag_queue(struct call *c) {
    const struct json *tags = member(c->in, "Tags");
    if (!json_is(tags, JSON_OBJECT) || json_count(tags) == 0) {
        call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.", "Tags");
        return;
    }
    struct profile p;
    profile_of(c, &p);
    if (tags_add(c, &p, tags))
        (void)profile_put(c, c->queue_name, &p);
    profile_release(&p);
}

void untag_queue(struct call *c) {
    const struct json *keys;
    if (!member_list(c, c->in, "TagKeys", &keys))
        return;
    if (json_count(keys) == 0) {
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Tag keys must be between 1 and 128 characters in length.");
        return;
    }
    struct profile p;
    profile_of(c, &p);
    (void)change(&p, keys, NULL);
    (void)profile_put(c, c->queue_name, &p);
    profile_release(&p);
}

void list_queue_tags(struct call *c) {
    struct profile p;
    profile_of(c, &p);
    struct json *tags = json_parse_stored(p.tags);
    if (json_count(tags) > 0) {
        answer_map(&c->out, "Tags", "Tag");
        for (size_t i = 0; i < json_count(tags); i++)
            answer_entry_text(&c->out, json_name_at(tags, i), json_string(json_member_at(tags, i)));
        answer_close(&c->out);
    }
    json_free(tags);
    profile_release(&p);
}
