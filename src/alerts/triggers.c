#include "alerts/triggers.h"

#include "alerts/state.h"
#include "base/json_member.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/health.h"
#include "engine/letters.h"
#include "service/diagnosis.h"
#include "service/service.h"

static bool is_cause_list(const struct json *document, size_t i) {
    const struct span name = json_name_at(document, i);
    return json_is(json_member_at(document, i), JSON_ARRAY) &&
           (span_equal_str(name, "causes") || span_equal_str(name, "retrying_causes"));
}

/* The key of a listed cause of the queue, or 0. */
static uint64_t key_of(struct service *s, struct span queue, const struct json *cause) {
    uint64_t key;
    struct group_view g;
    if (queue.n == 0 || !group_key_parse(member_text(cause, "key"), &key) ||
        engine_group(s->engine, service_now(s), key, &g) != OK)
        return 0;
    return span_equal(g.source, queue) || span_equal(g.stored_in, queue) ? key : 0;
}

/* NULL unless it is an object. */
static struct json *parse_document(struct span text) {
    return span_starts_with(text, "{") ? json_parse_stored(text) : NULL;
}

bool triggers_prepare(struct service *s, struct span queue, struct span document) {
    struct json *root = parse_document(document);
    bool is_ready = true;
    for (size_t i = 0; i < json_count(root); i++) {
        const struct json *causes = is_cause_list(root, i) ? json_member_at(root, i) : NULL;
        for (size_t k = 0; k < json_count(causes) && k < ALERT_CAUSES_SHOWN; k++) {
            const uint64_t key = key_of(s, queue, json_at(causes, k));
            is_ready &= key == 0 || diagnosis_prepare(s, key);
        }
    }
    json_free(root);
    return is_ready;
}

static void copy_member(const struct json *object, size_t i, struct json_writer *w) {
    member_put_name(w, json_name_at(object, i));
    json_put_value(w, json_member_at(object, i));
}

/* A key usually stands for a tenant, and a decision about the whole cause would cover the next one too. */
static void put_trigger(struct span trigger, const struct json *cause, bool blames_key,
                        struct json_writer *w) {
    const struct span key = member_text(cause, "key");
    struct buf text = {.max = SIZE_MAX};
    buf_add_span(&text, trigger);
    if (blames_key && !span_starts_with(member_text(cause, "title"), "[key="))
        buf_printf(&text,
                   "; to acknowledge only one key, first run `nixie group %.*s --split-by key`",
                   (int)key.n, (const char *)key.p);
    member_put_text(w, "trigger", buf_span(&text));
    buf_release(&text);
}

/* Returns true if the cause has a trigger. */
static bool put_cause(struct service *s, struct span queue, const struct json *cause,
                      bool quotes_values, struct json_writer *w) {
    const uint64_t key = key_of(s, queue, cause);
    struct span trigger = {0};
    if (key != 0 && json_get(cause, "trigger") == NULL)
        trigger = diagnosis_trigger(s, key, quotes_values);
    /* The worker that fails fastest, or that was started last, has most of an outage's failures. */
    if (span_starts_with(trigger, "worker ") &&
        engine_health(s->engine, service_now(s), queue).all_fail)
        trigger.n = 0;
    if (trigger.n == 0) {
        json_put_value(w, cause);
        return false;
    }
    json_begin(w, '{');
    for (size_t i = 0; i < json_count(cause); i++)
        copy_member(cause, i, w);
    put_trigger(trigger, cause, diagnosis_blames_key(s, key), w);
    json_end(w, '}');
    return true;
}

void triggers_add(struct service *s, struct span queue, struct span document, bool quotes_values,
                  struct buf *out) {
    const size_t start = out->n;
    buf_add_span(out, document); /* the engine may own it, and is called below */
    struct json *root = parse_document(document);
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    bool has_trigger = false;
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    for (size_t i = 0; i < json_count(root); i++) {
        if (!is_cause_list(root, i)) {
            copy_member(root, i, &w);
            continue;
        }
        const struct json *causes = json_member_at(root, i);
        member_put_name(&w, json_name_at(root, i));
        json_begin(&w, '[');
        for (size_t k = 0; k < json_count(causes); k++)
            has_trigger |= put_cause(s, queue, json_at(causes, k), quotes_values, &w);
        json_end(&w, ']');
    }
    json_end(&w, '}');
    if (has_trigger) {
        out->n = start;
        buf_add_span(out, buf_span(&text));
    }
    buf_release(&text);
    json_free(root);
}
