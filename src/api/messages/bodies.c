#include "api/messages/bodies.h"

#include "api/parameters.h"
#include "service/receipt.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { PREFIX_SIZE = 32 };

/* True when v is an object, or nothing where nothing will do. */
static bool check_object(const struct json *v, bool may_be_absent, const char *field,
                         struct field_errors *errors) {
    if (v == NULL ? may_be_absent : json_is(v, JSON_OBJECT))
        return true;
    field_error_add(errors, "", field, "wrong_type", "must be an object");
    return false;
}

/* -- enqueue --------------------------------------------------------------------------------- */

void enqueue_body_init(struct enqueue_body *b, size_t body_bytes_max) {
    buf_init(&b->bytes, content_bytes_max(body_bytes_max));
}

void enqueue_body_release(struct enqueue_body *b) {
    buf_release(&b->bytes);
}

static enum body_verdict read_batch(struct enqueue_body *b, const struct json *v,
                                    const struct enqueue_limits *limits,
                                    struct field_errors *errors) {
    b->is_batch = true;
    b->count = json_count(v);
    if (b->count < 1 || b->count > LIMIT_BATCH) {
        field_error_add(errors, "", "body", "out_of_range", "must contain 1 to %d messages",
                        LIMIT_BATCH);
        return BODY_INVALID;
    }
    if (limits->header_key.p != NULL)
        field_error_add(errors, "", "Idempotency-Key", "not_allowed",
                        "is not allowed for batches: give each item its idempotency_key");

    for (size_t i = 0; i < b->count; i++) {
        char prefix[PREFIX_SIZE];
        snprintf(prefix, sizeof prefix, "[%zu].", i);
        const struct json *item = json_at(v, i);
        if (!json_is(item, JSON_OBJECT)) {
            prefix[strlen(prefix) - 1] = '\0';
            field_error_add(errors, "", prefix, "wrong_type", "must be an object");
            continue;
        }
        struct fields f = {.object = item, .prefix = prefix, .errors = errors, .is_lenient = true};
        message_json_read(&b->items[i], &b->contents[i], &f,
                          (struct message_json_options){.is_for_topic = limits->is_for_topic},
                          &b->bytes);
        if (content_is_too_large(&b->contents[i], prefix, limits->payload_bytes_max, errors))
            return BODY_TOO_LARGE;
    }
    return errors->count == 0 ? BODY_GOOD : BODY_INVALID;
}

enum body_verdict enqueue_body_read(struct enqueue_body *b, const struct json *v,
                                    const struct enqueue_limits *limits,
                                    struct field_errors *errors) {
    buf_clear(&b->bytes);
    b->count = 0;
    enum body_verdict verdict;
    if (json_is(v, JSON_ARRAY)) {
        verdict = read_batch(b, v, limits, errors);
    } else {
        b->is_batch = false;
        if (!json_is(v, JSON_OBJECT)) {
            field_error_add(errors, "", "body", "wrong_type",
                            "must be an object, or an array of objects");
            return BODY_INVALID;
        }
        b->count = 1;
        struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
        message_json_read(&b->items[0], &b->contents[0], &f,
                          (struct message_json_options){.is_for_topic = limits->is_for_topic,
                                                        .header_key = limits->header_key},
                          &b->bytes);
        if (content_is_too_large(&b->contents[0], "", limits->payload_bytes_max, errors))
            return BODY_TOO_LARGE;
        verdict = errors->count == 0 ? BODY_GOOD : BODY_INVALID;
    }
    for (size_t i = 0; verdict == BODY_GOOD && i < b->count; i++)
        message_json_place(&b->items[i], &b->contents[i], &b->bytes);
    return verdict;
}

/* -- claim ----------------------------------------------------------------------------------- */

void claim_body_read(struct claim_body *b, const struct json *v, const char *prefix,
                     struct field_errors *errors) {
    static const char *const names[] = {"lease_seconds", "count",          "wait_seconds",
                                        "worker",        "worker_version", NULL};
    const struct fields f = {.object = v, .prefix = prefix, .errors = errors, .is_lenient = true};
    *b = (struct claim_body){
        .claim =
            {
                .count = (size_t)field_int(&f, "count", 1, LIMIT_BATCH, 1),
                .lease_ms = 1000 * field_int(&f, "lease_seconds", 1, LIMIT_LEASE_SECONDS, 0),
                .bytes_max = LIMIT_REPLY,
                .worker = field_string(&f, "worker", LIMIT_WORKER),
                .worker_version = field_string(&f, "worker_version", LIMIT_WORKER),
            },
        .has_count = field_get(&f, "count") != NULL,
        .wait_ms = 1000 * field_int(&f, "wait_seconds", 0, LIMIT_WAIT_SECONDS, 0),
    };
    fields_known(&f, names);
    if (*prefix == '\0')
        check_object(v, true, "body", errors);
}

/* -- settle ---------------------------------------------------------------------------------- */

/* What each action takes; the first two are for the items of a batch alone. */
static const char *const *names_of(enum settle_action action, bool is_item) {
    static const char *const succeed[] = {"id",     "action",         "lease",
                                          "result", "result_omitted", NULL};
    static const char *const fail[] = {"id",          "action",      "lease",
                                       "error",       "error_class", "detail",
                                       "fingerprint", "permanent",   "retry_after_seconds",
                                       NULL};
    static const char *const release[] = {"id",        "action",   "lease", "delay_seconds",
                                          "unstarted", "stopping", NULL};
    static const char *const extend[] = {"id",       "action", "lease", "lease_seconds",
                                         "stopping", NULL};
    size_t skipped = is_item ? 0 : 2;
    switch (action) {
    case SETTLE_SUCCEED:
        return succeed + skipped;
    case SETTLE_FAIL:
        return fail + skipped;
    case SETTLE_RELEASE:
        return release + skipped;
    case SETTLE_EXTEND:
        return extend + skipped;
    case SETTLE_RETURN:
    case SETTLE_DEFER:
    case SETTLE_REJECT:
        break; /* not over HTTP */
    }
    assert(false && "not an action");
    return succeed;
}

static struct job_result read_result(const struct fields *f) {
    const char *const omissions[] = {result_omission_name(RESULT_TOO_LARGE), NULL};
    const struct span text = field_string(f, "result", SIZE_MAX);
    if (field_choice(f, "result_omitted", omissions, -1) < 0)
        return (struct job_result){text.p != NULL ? RESULT_STORED : RESULT_NONE, text};
    if (text.p != NULL)
        field_error_add(f->errors, f->prefix, "result_omitted", "conflict",
                        "must not be given together with result");
    return (struct job_result){.kind = RESULT_TOO_LARGE};
}

static struct settle read_settle(const struct fields *f, enum settle_action action, uint64_t id,
                                 bool is_item) {
    struct settle s = {.action = action, .id = id, .delay_ms = -1};
    struct span lease = field_string(f, "lease", SIZE_MAX);
    s.has_token = lease.p != NULL;
    if (s.has_token)
        s.lease = receipt_read(lease, id, &s.origin);

    switch (action) {
    case SETTLE_SUCCEED:
        if (json_count(f->object) >
            (is_item ? 2U : 0U) + s.has_token) /* beside id, action and lease */
            s.result = read_result(f);
        break;
    case SETTLE_FAIL:
        s.error = field_string(f, "error", SIZE_MAX);
        s.error_class = field_string(f, "error_class", SIZE_MAX);
        s.detail = field_string(f, "detail", SIZE_MAX);
        s.fingerprint = field_string(f, "fingerprint", SIZE_MAX);
        s.permanent = field_bool(f, "permanent", false);
        s.delay_ms = field_seconds(f, "retry_after_seconds", 0, LIMIT_DELAY_SECONDS);
        break;
    case SETTLE_RELEASE:
        s.delay_ms = field_seconds(f, "delay_seconds", 0, LIMIT_DELAY_SECONDS);
        s.tried = field_bool(f, "unstarted", false) ? WAS_BUFFERED : WAS_TRIED;
        s.is_stopping = field_bool(f, "stopping", false);
        break;
    case SETTLE_EXTEND:
        s.lease_ms = 1000 * field_int(f, "lease_seconds", 1, LIMIT_LEASE_SECONDS, 0);
        s.is_stopping = field_bool(f, "stopping", false);
        break;
    case SETTLE_RETURN:
    case SETTLE_DEFER:
    case SETTLE_REJECT:
        break; /* not over HTTP */
    }
    fields_known(f, names_of(action, is_item));
    return s;
}

void settle_verb_read(struct settle *s, enum settle_action action, uint64_t id,
                      const struct json *v, struct field_errors *errors) {
    const struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
    *s = read_settle(&f, action, id, false);
    check_object(v, true, "body", errors);
}

static void read_settle_item(struct settle *s, size_t i, const struct json *v,
                             struct field_errors *errors) {
    static const char *const actions[] = {
        [SETTLE_SUCCEED] = "succeed",
        [SETTLE_FAIL] = "fail",
        [SETTLE_RELEASE] = "release",
        [SETTLE_EXTEND] = "extend",
        NULL,
    };
    char prefix[PREFIX_SIZE];
    snprintf(prefix, sizeof prefix, "items[%zu].", i);
    if (!json_is(v, JSON_OBJECT)) {
        prefix[strlen(prefix) - 1] = '\0';
        field_error_add(errors, "", prefix, "wrong_type", "must be an object");
        return;
    }

    const struct fields f = {.object = v, .prefix = prefix, .errors = errors, .is_lenient = true};
    if (field_get(&f, "id") == NULL)
        field_error_add(errors, prefix, "id", "required", "is required");
    uint64_t id = (uint64_t)field_int(&f, "id", 1, (int64_t)LIMIT_ID, 1);
    int action = field_choice(&f, "action", actions, -1);
    if (field_get(&f, "action") == NULL)
        field_error_add(errors, prefix, "action", "required", "is required");
    if (action >= 0)
        *s = read_settle(&f, (enum settle_action)action, id, true);
}

void settle_body_read(struct settle_body *b, const struct json *v, struct field_errors *errors) {
    static const char *const names[] = {"items", "claim", NULL};
    b->count = 0;
    b->has_claim = false;
    if (!check_object(v, false, "body", errors))
        return;
    const struct fields f = {.object = v, .prefix = "", .errors = errors, .is_lenient = true};
    fields_known(&f, names);

    const struct json *items = json_get(v, "items");
    if (items == NULL) {
        field_error_add(errors, "", "items", "required", "is required");
    } else if (!json_is(items, JSON_ARRAY)) {
        field_error_add(errors, "", "items", "wrong_type", "must be an array");
    } else if (json_count(items) > LIMIT_BATCH) {
        field_error_add(errors, "", "items", "out_of_range", "must contain at most %d items",
                        LIMIT_BATCH);
    } else {
        b->count = json_count(items);
        for (size_t i = 0; i < b->count; i++)
            read_settle_item(&b->items[i], i, json_at(items, i), errors);
    }

    const struct json *claim = field_get(&f, "claim");
    b->has_claim = claim != NULL;
    if (b->has_claim && check_object(claim, false, "claim", errors))
        claim_body_read(&b->claim, claim, "claim.", errors);
}
