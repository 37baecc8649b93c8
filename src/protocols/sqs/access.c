#include "protocols/sqs/access.h"

#include "base/clock.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/settings.h"
#include "protocols/sqs/signature.h"

#define SKEW_MS (15 * 60 * 1000)

bool access_has_keys(const struct sqs *s) {
    return s->settings->key_count > 0;
}

/* -- who is it? ------------------------------------------------------------------------------------ */

static bool is_in_time(struct call *c, const struct signature *s) {
    const int64_t system_time = service_system_time(c->service);
    char now[TIME_TEXT_SIZE];
    time_format(system_time, now);
    if (s->at > system_time + SKEW_MS)
        return call_fail(c, FAULT_REQUEST_EXPIRED,
                         "Signature not yet current: %s is still later than %s UTC, the server's "
                         "time, + 15 min.",
                         s->stamp, now);
    if (s->at + (s->lives_ms > 0 ? s->lives_ms : SKEW_MS) < system_time)
        return call_fail(c, FAULT_REQUEST_EXPIRED,
                         "Signature expired: %s is now earlier than %s UTC, the server's time, - "
                         "%lld s.",
                         s->stamp, now,
                         (long long)(s->lives_ms > 0 ? s->lives_ms : SKEW_MS) / 1000);
    return true;
}

static const uint8_t *signing_key(struct access_key *key, struct span scope) {
    if (!span_equal(buf_span(&key->scope), scope)) {
        sign_key(key->secret, scope, key->signing);
        buf_clear(&key->scope);
        buf_add_span(&key->scope, scope);
    }
    return key->signing;
}

/* The text shows whose header was changed on the way, as AWS's does. */
static bool refuse(struct call *c, struct span canonical) {
    return call_fail(c, FAULT_SIGNATURE_DOES_NOT_MATCH,
                     "%s\n\nThe Canonical String for this request should have been\n'%.*s'",
                     fault_form(FAULT_SIGNATURE_DOES_NOT_MATCH)->text,
                     span_is_utf8(canonical) ? (int)canonical.n : 0, (const char *)canonical.p);
}

static bool is_right(struct call *c, const struct signature *s, struct access_key *key) {
    const struct request *r = c->request;
    struct span told = request_header(r, "X-Amz-Content-Sha256");
    struct hex_digest hash;
    if (!span_equal_str(told, "UNSIGNED-PAYLOAD")) {
        hash = sign_hash(r->body);
        told = span_of(hash.text, SIGN_HEX_BYTES);
    }
    struct buf canonical;
    buf_init(&canonical, SIZE_MAX);
    signature_canonical(r, s, told, &canonical);
    const struct hex_digest wanted =
        sign_request(signing_key(key, s->scope), s->stamp, s->scope, buf_span(&canonical));
    bool is_so = sign_is_same(s->hex, &wanted) || refuse(c, buf_span(&canonical));
    buf_release(&canonical);
    return is_so;
}

static bool check(struct call *c, const char *wrong, const struct signature *s) {
    if (wrong != NULL)
        return call_fail(c, FAULT_INCOMPLETE_SIGNATURE, "%s", wrong);
    if (s->key.n == 0)
        return call_fail(c, FAULT_MISSING_TOKEN, NULL);
    struct access_key *key = sqs_settings_key(c->sqs->settings, s->key);
    if (key == NULL)
        return call_fail(c, FAULT_INVALID_TOKEN, NULL);
    bool is_head = c->request->bytes == 0; /* the body is yet to come */
    if (!is_in_time(c, s) || (!is_head && !is_right(c, s, key)))
        return false;
    c->key = key;
    c->principal = (struct principal){.kind = PRINCIPAL_USER, .user = key->user};
    return true;
}

bool access_is_signed(struct call *c) {
    struct buf memory;
    struct signature s;
    buf_init(&memory, SIZE_MAX);
    const char *wrong = signature_read(c->request, &memory, &s);
    bool is_good = check(c, wrong, &s);
    buf_release(&memory);
    return is_good;
}

/* -- what may they do? --------------------------------------------------------------------------- */

bool access_allows(const struct call *c, enum action action, struct span queue) {
    return authorize(c->service, &c->principal, action, queue);
}

bool access_is_restricted(const struct call *c) {
    return !access_allows(c, ACTION_ROUTE_TO, WHOLE_SERVER);
}

static bool is_exclusive(const struct call *c, struct span queue) {
    struct queue_amqp_view view;
    return engine_queue_amqp(c->service->engine, queue, &view) == OK && view.exclusive;
}

bool access_require(struct call *c, enum action action, struct span queue) {
    if (!access_allows(c, action, queue))
        return call_fail(c, FAULT_ACCESS_DENIED,
                         "User: %.*s is not authorized to perform: sqs:%s on resource: %.*s",
                         SPAN_ARGS(call_user(c)), c->operation->name, SPAN_ARGS(queue));
    /* Any client may send to an exclusive queue: that is how replies reach its owner. */
    if (!(right_for(action) & RIGHT_WRITE) && is_exclusive(c, queue))
        return call_fail(c, FAULT_ACCESS_DENIED,
                         "The queue %.*s is exclusive to an AMQP connection.", SPAN_ARGS(queue));
    return true;
}

/* -- long polls ---------------------------------------------------------------------------------- */

void access_save(const struct call *c, struct credential *ret) {
    *ret = (struct credential){.principal = c->principal};
    if (c->key != NULL) {
        ret->secret_hash = hash64(c->key->secret, 0);
        memcpy(ret->key_id, c->key->id.p, c->key->id.n);
        ret->key_id_bytes = c->key->id.n;
    }
}

bool access_recheck(struct call *c, const struct credential *saved) {
    c->key = sqs_settings_key(c->sqs->settings, span_of(saved->key_id, saved->key_id_bytes));
    c->principal = saved->principal;
    if (c->principal.kind == PRINCIPAL_USER)
        c->principal.user = c->key != NULL ? c->key->user : span_of(NULL, 0);
    if (c->key != NULL
            ? hash64(c->key->secret, 0) != saved->secret_hash
            : !principal_is_valid(c->service, &c->principal, service_system_time(c->service)) ||
                  (access_has_keys(c->sqs) && c->principal.kind != PRINCIPAL_NAMED_TOKEN))
        return call_fail(c, FAULT_INVALID_TOKEN, NULL);
    return access_require(c, c->operation->action, c->queue_name);
}
