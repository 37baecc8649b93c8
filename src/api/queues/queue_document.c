#include "api/queues/queue_document.h"

#include "api/view.h"
#include "base/hash.h"
#include "base/json_merge.h"
#include "model/policy/defaults.h"
#include "model/policy/inherited_attempts.h"
#include "model/policy/protocol_settings.h"
#include "model/policy/push_policy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

static void add_protocols(const struct queue_view *q, const struct queue_amqp_view *amqp,
                          struct buf *out) {
    buf_add_byte(out, '{');
    /* The declaration of a temporary queue belongs to its client, not to the configuration. */
    if (amqp && amqp->is_declared && amqp->durable && !amqp->exclusive && !amqp->auto_delete) {
        buf_add_str(out, "\"amqp\":{\"arguments\":");
        buf_add_span(out, amqp->arguments.n > 0 ? amqp->arguments : span_str("{}"));
        buf_add_byte(out, '}');
    }
    protocol_settings_export(q->protocols, out);
    buf_add_byte(out, '}');
}

/* Fills `out` with the policy followed by the protocols, and returns the policy's length. The tag
 * covers only the masked text, so it reveals nothing about secrets. */
static size_t render(const struct queue_view *q, const struct queue_amqp_view *amqp,
                     struct buf *out, char ret_etag[static ETAG_BYTES]) {
    struct json_writer w;
    buf_init(out, SIZE_MAX);
    json_writer_init(&w, out);
    policy_to_masked_json(q->policy, q->texts, &w);
    size_t policy_bytes = out->n;
    add_protocols(q, amqp, out);
    snprintf(ret_etag, ETAG_BYTES, "%016" PRIx64, hash64(buf_span(out), 0));
    return policy_bytes;
}

void queue_etag(const struct queue_view *q, const struct queue_amqp_view *amqp,
                char ret[static ETAG_BYTES]) {
    struct buf text;
    (void)render(q, amqp, &text, ret);
    buf_release(&text);
}

void view_queue_settings(const struct queue_view *q, const struct queue_amqp_view *amqp,
                         struct json_writer *w) {
    struct buf text;
    char etag[ETAG_BYTES];
    size_t n = render(q, amqp, &text, etag);
    struct span protocols = span_of(text.p + n, text.n - n);
    json_name(w, "policy");
    json_put_raw(w, span_of(text.p, n));
    const struct policy defaults = defaults_for_queue(q->effective);
    if (q->policy->declared != 0 || defaults.declared != 0) {
        json_name(w, "declared");
        policy_members_write(q->policy->declared, w);
    }
    if (defaults.declared != 0) {
        json_name(w, "server_defaults");
        policy_defaults_write(&defaults, w);
    }
    if (!span_equal_str(protocols, "{}")) {
        json_name(w, "protocols");
        json_put_raw(w, protocols);
    }
    view_str(w, "etag", etag);
    buf_release(&text);
}

/* Closes the open object, parses it and empties the buffer. */
static struct json *finish_object(struct buf *text) {
    struct json_error error;
    buf_add_byte(text, '}');
    struct json *v = json_parse(buf_span(text), &error);
    assert(v != NULL);
    buf_clear(text);
    return v;
}

/* The push secrets are masked, so that a patch of the URL cannot take them to another host. */
static void add_patch_base(const struct policy *p, struct policy_texts texts, struct buf *out) {
    struct json_writer w;
    struct buf storage;
    buf_init(&storage, SIZE_MAX);
    texts.extensions = push_policy_mask(texts.extensions, false, &storage);
    json_writer_init(&w, out);
    policy_to_json(p, &texts, &w);
    buf_release(&storage);
}

struct json *queue_document_patch(const struct queue_view *q, const struct json *patch) {
    /* A new backoff kind keeps only the members that apply to it. */
    struct policy policy = policy_own(q->policy);
    const struct json *backoff = json_get(patch, "backoff");
    if (json_get(backoff, "kind") != NULL) {
        struct backoff given = policy.backoff;
        backoff_from_json(backoff, "", &(struct field_errors){0}, &given);
        if (policy.backoff.kind != BACKOFF_EXPONENTIAL) { /* protocols leave these at 0 */
            policy.backoff.factor_milli = policy_default().backoff.factor_milli;
            policy.backoff.cap_ms = policy_default().backoff.cap_ms;
        }
        policy.backoff.kind = given.kind;
    }
    if (!q->effective->is_push)
        push_policy_apply_defaults(patch, &policy);
    struct buf text;
    buf_init(&text, SIZE_MAX);
    add_patch_base(&policy, *q->texts, &text);
    json_reopen(&text);
    if (json_is(json_get(patch, "protocols"), JSON_OBJECT)) {
        json_add_name(span_str("protocols"), &text);
        add_protocols(q, NULL, &text);
    }
    struct json *current = finish_object(&text);
    json_merge(current, patch, &text);
    json_reopen(&text);
    /* A null that removed nothing stays, so that validation reports a misspelled name. So does a null
     * breaker, because a push queue has one by default. */
    for (size_t i = 0; i < json_count(patch); i++) {
        struct span name = json_name_at(patch, i);
        if (json_is(json_member_at(patch, i), JSON_NULL) &&
            (json_get(current, (const char *)name.p) == NULL || span_equal_str(name, "breaker"))) {
            json_add_name(name, &text);
            buf_add_str(&text, "null");
        }
    }
    struct json *merged = finish_object(&text);
    json_free(current);
    buf_release(&text);
    return merged;
}
