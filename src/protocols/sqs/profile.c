#include "protocols/sqs/profile.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/policy/defaults.h"
#include "protocols/sqs/fifo.h"
#include "protocols/sqs/redrive.h"
#include "protocols/sqs/settings.h"

#define SECOND 1000
#define KMS_REUSE_SECONDS 300

/* -- reading ----------------------------------------------------------------------------------- */

void profile_begin(struct profile *p) {
    *p = (struct profile){.policy = policy_default(),
                          .message_bytes_max = SQS_MESSAGE_MAX,
                          .kms_reuse_s = KMS_REUSE_SECONDS};
    p->policy.lease_ms = 30 * SECOND;
    p->policy.delay_ms = 0;
    p->policy.ttl_ms = INT64_C(345600) * SECOND;
    /* What is not deleted in time is visible again at once, and only a RedrivePolicy says when that is too often. */
    p->policy.max_retries = LIMIT_POLICY_RETRIES;
    p->policy.backoff = (struct backoff){.kind = BACKOFF_FIXED};
    p->policy.is_fair = true;
    policy_declare(&p->policy, MEMBERS_ALL);
    buf_init(&p->allowed, SIZE_MAX);
    buf_init(&p->tag_texts, SIZE_MAX);
}

void profile_of(const struct call *c, struct profile *p) {
    const struct queue_view *q = &c->queue;
    struct span extras = q->protocols;
    profile_begin(p);
    p->policy = *q->policy;
    p->texts = *q->texts;
    p->extras = json_parse_stored(extras);
    const struct json *mine = json_get(p->extras, "sqs");
    if (mine == NULL)
        return;
    p->message_bytes_max = member_integer(mine, "message_bytes_max", SQS_MESSAGE_MAX);
    p->wait_s = member_integer(mine, "wait_seconds", 0);
    p->modified_at = member_integer(mine, "modified_at", 0);
    p->kms_reuse_s = member_integer(mine, "kms_reuse_seconds", KMS_REUSE_SECONDS);
    p->earlier_job = member_integer(mine, "earlier_job", 0);
    p->access = member_text(mine, "policy");
    p->kms_key = member_text(mine, "kms_key");
    p->target_arn = member_text(mine, "target_arn");
    p->allow_policy = member_text(mine, "allow_policy");
    p->is_never_hidden = json_get(mine, "never_hidden") != NULL;
    p->is_encrypted = json_get(mine, "managed_sse") != NULL;
    p->is_content_based = json_get(mine, "content_based") != NULL;
    p->is_known_by_group = json_get(mine, "known_by_group") != NULL;
    p->is_limited_by_group = json_get(mine, "limited_by_group") != NULL;
    const struct json *v = json_get(mine, "tags");
    if (v != NULL)
        json_dump(v, &p->tag_texts);
    p->tags = buf_span(&p->tag_texts);
}

bool profile_is_fifo(const struct profile *p) {
    return p->policy.order == ORDER_BATCH;
}

void profile_release(struct profile *p) {
    json_free(p->extras);
    for (unsigned i = 0; i < p->memory_count; i++)
        json_free(p->memory[i]);
    buf_release(&p->allowed);
    buf_release(&p->tag_texts);
}

/* -- attributes ------------------------------------------------------------------------------ */

enum attribute {
    DELAY_SECONDS,
    KMS_REUSE,
    KMS_KEY,
    MAXIMUM_MESSAGE_SIZE,
    MESSAGE_RETENTION_PERIOD,
    POLICY,
    RECEIVE_WAIT,
    REDRIVE_ALLOW_POLICY,
    REDRIVE_POLICY,
    MANAGED_SSE,
    VISIBILITY_TIMEOUT,
    ATTRIBUTES
};

static const struct {
    const char *name;
    int64_t low, high, otherwise; /* high 0: it is a text */
} attributes[ATTRIBUTES] = {
    [DELAY_SECONDS] = {"DelaySeconds", 0, 900, 0},
    [KMS_REUSE] = {"KmsDataKeyReusePeriodSeconds", 60, 86400, KMS_REUSE_SECONDS},
    [KMS_KEY] = {"KmsMasterKeyId", 0, 0, 0},
    [MAXIMUM_MESSAGE_SIZE] = {"MaximumMessageSize", SQS_MESSAGE_MAX_LEAST, SQS_MESSAGE_MAX,
                              SQS_MESSAGE_MAX},
    [MESSAGE_RETENTION_PERIOD] = {"MessageRetentionPeriod", 60, 1209600, 345600},
    [POLICY] = {"Policy", 0, 0, 0},
    [RECEIVE_WAIT] = {"ReceiveMessageWaitTimeSeconds", 0, 20, 0},
    [REDRIVE_ALLOW_POLICY] = {"RedriveAllowPolicy", 0, 0, 0},
    [REDRIVE_POLICY] = {"RedrivePolicy", 0, 0, 0},
    [MANAGED_SSE] = {"SqsManagedSseEnabled", 0, 0, 0},
    [VISIBILITY_TIMEOUT] = {"VisibilityTimeout", 0, 43200, 30},
};

const char *profile_name(size_t i) {
    return i < ATTRIBUTES ? attributes[i].name : fifo_attribute(i - ATTRIBUTES);
}

static enum attribute attribute_find(struct span name) {
    int i = 0;
    while (i < ATTRIBUTES && !span_equal_str(name, attributes[i].name))
        i++;
    return (enum attribute)i;
}

static void set_number(struct profile *p, enum attribute a, int64_t n) {
    switch (a) {
    case DELAY_SECONDS:
        p->policy.delay_ms = n * SECOND;
        break;
    case MAXIMUM_MESSAGE_SIZE:
        p->message_bytes_max = n;
        break;
    case MESSAGE_RETENTION_PERIOD:
        p->policy.ttl_ms = n * SECOND;
        break;
    case RECEIVE_WAIT:
        p->wait_s = n;
        break;
    case VISIBILITY_TIMEOUT:
        p->is_never_hidden = n == 0;
        p->policy.lease_ms = (n == 0 ? 30 : n) * SECOND;
        policy_declare(&p->policy, MEMBER_LEASE);
        break;
    case KMS_REUSE:
        p->kms_reuse_s = n;
        break;
    case KMS_KEY:
    case POLICY:
    case REDRIVE_ALLOW_POLICY:
    case REDRIVE_POLICY:
    case MANAGED_SSE:
    case ATTRIBUTES:
        break;
    }
}

static bool set_encrypted(struct call *c, struct profile *p, struct span text) {
    int truth = value_truth(text);
    p->is_encrypted = truth == 1;
    return truth >= 0 || text.n == 0 ||
           call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE,
                     "Invalid value for the parameter SqsManagedSseEnabled.");
}

static bool set_access(struct call *c, struct profile *p, struct span text) {
    struct json_error error;
    struct json *json = text.n > 0 ? json_parse_foreign(text, &error) : NULL;
    bool is_good = text.n == 0 || (json_is(json, JSON_OBJECT) && text.n <= SQS_POLICY_MAX);
    json_free(json);
    if (!is_good)
        return call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE,
                         "Invalid value for the parameter Policy.");
    p->access = text;
    return true;
}

static bool set_kms_key(struct call *c, struct profile *p, struct span text) {
    p->kms_key = text;
    return text.n == 0 || c->sqs->settings->ignores_kms ||
           call_fail(
               c, FAULT_UNSUPPORTED,
               "This server has no Key Management Service. The setting sqs-ignore-kms accepts the key without encrypting.");
}

bool profile_set(struct call *c, struct profile *p, struct span name, const struct json *v) {
    enum attribute a = attribute_find(name);
    if (a == ATTRIBUTES)
        return fifo_has_attribute(name) ? fifo_set(c, p, name, v)
                                        : call_fail(c, FAULT_INVALID_ATTRIBUTE_NAME,
                                                    "Unknown Attribute %.*s.", SPAN_ARGS(name));
    if (a == KMS_REUSE && !c->sqs->settings->ignores_kms)
        return true; /* tools send it even without a key */
    int64_t n = attributes[a].otherwise;
    if (attributes[a].high > 0) {
        if (v != NULL && (!value_whole(v, &n) || n < attributes[a].low || n > attributes[a].high))
            return call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE,
                             "Invalid value for the parameter %s.", attributes[a].name);
        set_number(p, a, n);
        return true;
    }
    if (v != NULL && !json_is(v, JSON_STRING))
        return call_fail(c, FAULT_INVALID_ATTRIBUTE_VALUE, "Invalid value for the parameter %s.",
                         attributes[a].name);
    struct span text = v != NULL ? json_string(v) : span_of(NULL, 0);
    return a == POLICY           ? set_access(c, p, text)
           : a == KMS_KEY        ? set_kms_key(c, p, text)
           : a == MANAGED_SSE    ? set_encrypted(c, p, text)
           : a == REDRIVE_POLICY ? redrive_policy_set(c, p, text)
                                 : redrive_allow_set(c, p, text);
}

static bool put_number(struct buf *out, int64_t n) {
    buf_add_i64(out, n);
    return true;
}

bool profile_get(const struct call *c, const struct profile *p, struct span name, struct buf *out) {
    switch (attribute_find(name)) {
    case DELAY_SECONDS:
        return put_number(out, p->policy.delay_ms / SECOND);
    case KMS_REUSE:
        return p->kms_key.n > 0 && put_number(out, p->kms_reuse_s);
    case KMS_KEY:
        buf_add_span(out, p->kms_key);
        return p->kms_key.n > 0;
    case MAXIMUM_MESSAGE_SIZE:
        return put_number(out, p->message_bytes_max);
    case MESSAGE_RETENTION_PERIOD: /* a queue made elsewhere may keep its messages for ever */
        return put_number(out, p->policy.ttl_ms > 0 ? p->policy.ttl_ms / SECOND : 1209600);
    case POLICY:
        buf_add_span(out, p->access);
        return p->access.n > 0;
    case RECEIVE_WAIT:
        return put_number(out, p->wait_s);
    case REDRIVE_ALLOW_POLICY:
        return redrive_allow_get(c, p, out);
    case REDRIVE_POLICY:
        return redrive_policy_get(c, p, out);
    case MANAGED_SSE:
        buf_add_str(out, p->is_encrypted ? "true" : "false");
        return true;
    case VISIBILITY_TIMEOUT:
        return put_number(out, p->is_never_hidden ? 0 : p->policy.lease_ms / SECOND);
    case ATTRIBUTES:
        break;
    }
    return fifo_get(p, name, out);
}

void profile_get_canonical(const struct call *c, const struct profile *p, struct span name,
                           struct buf *out) {
    enum attribute a = attribute_find(name);
    if (a == POLICY && p->access.n > 0) {
        struct json_error error;
        struct json *json = json_parse_foreign(p->access, &error);
        if (json != NULL)
            json_dump(json, out);
        json_free(json);
    } else if (a != MANAGED_SSE) { /* Amazon has another default for it, and it has no effect */
        struct profile by_names = *p;
        by_names.target_arn = by_names.allow_policy = span_of(NULL, 0);
        (void)profile_get(c, &by_names, name, out);
    }
}

/* -- writing ----------------------------------------------------------------------------------- */

static void store_number(struct json_writer *w, const char *name, int64_t n, int64_t otherwise) {
    if (n != otherwise) {
        json_name(w, name);
        json_put_i64(w, n);
    }
}

static void store_text(struct json_writer *w, const char *name, struct span text) {
    if (text.n > 0) {
        json_name(w, name);
        json_put_string(w, text);
    }
}

static void put_extras(const struct profile *p, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    buf_add_byte(out, '{');
    json_add_members_except(p->extras, "sqs", out);
    json_add_name(span_str("sqs"), out);
    json_begin(&w, '{');
    store_number(&w, "message_bytes_max", p->message_bytes_max, SQS_MESSAGE_MAX);
    store_number(&w, "wait_seconds", p->wait_s, 0);
    store_number(&w, "modified_at", p->modified_at, 0);
    store_number(&w, "kms_reuse_seconds", p->kms_reuse_s, KMS_REUSE_SECONDS);
    store_number(&w, "earlier_job", p->earlier_job, 0);
    store_text(&w, "policy", p->access);
    store_text(&w, "kms_key", p->kms_key);
    store_text(&w, "target_arn", p->target_arn);
    store_text(&w, "allow_policy", p->allow_policy);
    if (p->is_never_hidden) {
        json_name(&w, "never_hidden");
        json_put_bool(&w, true);
    }
    const struct {
        const char *name;
        bool is_so;
    } others[] = {{"managed_sse", p->is_encrypted},
                  {"content_based", p->is_content_based},
                  {"known_by_group", p->is_known_by_group},
                  {"limited_by_group", p->is_limited_by_group}};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (others[i].is_so) {
            json_name(&w, others[i].name);
            json_put_bool(&w, true);
        }
    }
    if (p->tags.n > 0) {
        json_name(&w, "tags");
        json_put_raw(&w, p->tags);
    }
    json_end(&w, '}');
    buf_add_byte(out, '}');
}

static bool update_backlog(struct call *c, struct span queue, const struct profile *p) {
    struct backlog_update *u = &c->progress->backlog;
    if (!call_check(c, engine_backlog_update(c->service->engine, c->now, queue, &p->policy, u)))
        return false;
    c->comes_again = !u->is_done;
    return u->is_done;
}

static bool configure(struct call *c, struct span queue, struct profile *p, bool is_dry_run) {
    struct buf extras;
    buf_init(&extras, SIZE_MAX);
    put_extras(p, &extras);
    struct engine *e = c->service->engine;
    const struct act act = call_act(c);
    const struct span protocols = buf_span(&extras);
    const struct queue_config config = {
        .policy = &p->policy, .texts = &p->texts, .protocols = &protocols};
    bool is_created;
    bool is_good = extras.n <= LIMIT_EXTRAS ||
                   call_fail(c, FAULT_OVER_LIMIT, "The queue's tags and policy are too long.");
    if (is_dry_run)
        is_good = is_good && call_check(c, engine_queue_plan(e, c->now, queue, &config,
                                                             &(struct queue_plan){0}));
    else
        is_good =
            is_good && update_backlog(c, queue, p) &&
            call_check(c, engine_queue_configure(e, c->now, queue, &config, &act, &is_created));
    buf_release(&extras);
    return is_good;
}

bool profile_put(struct call *c, struct span queue, struct profile *p) {
    return configure(c, queue, p, false);
}

bool profile_check(struct call *c, struct span queue, struct profile *p) {
    return configure(c, queue, p, true);
}
