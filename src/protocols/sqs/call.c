#include "protocols/sqs/call.h"

#include "base/number.h"
#include "base/percent.h"
#include "http/query.h"
#include "net/refusals.h"
#include "protocols/sqs/settings.h"
#include "service/identity.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

/* -- what goes wrong ------------------------------------------------------------------------- */

bool call_fail(struct call *c, enum fault f, const char *format, ...) {
    c->fault = f;
    struct buf *out = &c->sqs->message;
    buf_clear(out);
    if (format == NULL)
        return false;
    va_list args;
    va_start(args, format);
    int n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    assert(n >= 0);
    char *p = (char *)buf_reserve(out, (size_t)n + 1);
    va_start(args, format);
    vsnprintf(p, (size_t)n + 1, format, args);
    va_end(args);
    out->n += (size_t)n;
    return false;
}

bool call_check(struct call *c, enum err e) {
    if (e != OK && c->connection != NULL)
        refusal_note_error(c->service->loop, e, connection_peer(c->connection));
    if (e == ERR_UNCACHED)
        c->comes_again = true;
    else if (fault_of(e) == FAULT_UNAVAILABLE)
        call_fail(c, FAULT_UNAVAILABLE, "The request has failed because %s.", err_text(e));
    else if (e != OK)
        call_fail(c, fault_of(e), fault_form(fault_of(e))->text == NULL ? "%s" : NULL, err_text(e));
    return e == OK;
}

struct act call_act(const struct call *c) {
    return (struct act){.actor = principal_name(c->service, &c->principal)};
}

struct span call_user(const struct call *c) {
    bool has_name =
        c->principal.kind == PRINCIPAL_USER || c->principal.kind == PRINCIPAL_NAMED_TOKEN;
    return has_name ? principal_name(c->service, &c->principal) : span_of(NULL, 0);
}

/* -- members --------------------------------------------------------------------------------- */

const struct json *member(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_NULL) ? NULL : v;
}

bool member_string(struct call *c, const struct json *object, const char *name, struct span *ret) {
    const struct json *v = member(object, name);
    *ret = span_of(NULL, 0);
    if (v == NULL)
        return true;
    if (!json_is(v, JSON_STRING))
        return call_fail(c, FAULT_SERIALIZATION, "%s",
                         json_is(v, JSON_ARRAY) || json_is(v, JSON_OBJECT)
                             ? "Start of structure or map found where not expected."
                             : "A number or a boolean can not be converted to a String");
    *ret = json_string(v);
    if (ret->p == NULL)
        *ret = span_str("");
    return true;
}

bool member_needed(struct call *c, const struct json *object, const char *name, struct span *ret) {
    if (!member_string(c, object, name, ret))
        return false;
    return ret->n > 0 || call_fail(c, FAULT_MISSING_PARAMETER,
                                   "The request must contain the parameter %s.", name);
}

bool member_list(struct call *c, const struct json *object, const char *name,
                 const struct json **ret) {
    *ret = member(object, name);
    return *ret == NULL || json_is(*ret, JSON_ARRAY) ||
           call_fail(c, FAULT_SERIALIZATION, "%s is not a list.", name);
}

bool member_map(struct call *c, const struct json *object, const char *name,
                const struct json **ret) {
    *ret = member(object, name);
    return *ret == NULL || json_is(*ret, JSON_OBJECT) ||
           call_fail(c, FAULT_SERIALIZATION, "%s",
                     "Start of structure or map found where not expected.");
}

bool value_whole(const struct json *v, int64_t *ret) {
    if (json_is(v, JSON_INTEGER)) {
        *ret = json_integer(v);
        return true;
    }
    if (!json_is(v, JSON_STRING))
        return false;
    struct span text = json_string(v);
    bool is_negative = text.n > 1 && text.p[0] == '-';
    uint64_t n;
    if (!number_parse(is_negative ? span_of(text.p + 1, text.n - 1) : text, INT64_MAX, &n))
        return false;
    *ret = is_negative ? -(int64_t)n : (int64_t)n;
    return true;
}

int value_truth(struct span text) {
    return text.n == 4 && strncasecmp((const char *)text.p, "true", 4) == 0    ? 1
           : text.n == 5 && strncasecmp((const char *)text.p, "false", 5) == 0 ? 0
                                                                               : -1;
}

bool names_ask_for(const struct json *names, const char *name) {
    for (size_t i = 0; i < json_count(names); i++) {
        const struct json *v = json_at(names, i);
        if (json_is(v, JSON_STRING) &&
            (span_equal_str(json_string(v), name) || span_equal_str(json_string(v), "All")))
            return true;
    }
    return false;
}

bool queue_is_fifo(const struct queue_view *q) {
    return q->policy != NULL && q->policy->order == ORDER_BATCH;
}

bool member_id(struct call *c, const struct json *object, const char *name, struct span *ret) {
    if (!member_string(c, object, name, ret))
        return false;
    bool is_good = ret->p == NULL || (ret->n > 0 && ret->n <= 128);
    for (size_t i = 0; i < ret->n && is_good; i++)
        is_good = ret->p[i] > ' ' && ret->p[i] <= '~';
    return is_good || call_fail(c, FAULT_INVALID_PARAMETER,
                                "Value %.*s for parameter %s is invalid. Reason: %s can only "
                                "include alphanumeric and punctuation characters. 1 to 128 in "
                                "length.",
                                SPAN_ARGS(*ret), name, name);
}

bool member_number(struct call *c, const struct json *object, const char *name, int64_t low,
                   int64_t high, int64_t otherwise, const char *reason, int64_t *ret) {
    const struct json *v = member(object, name);
    int64_t n = otherwise;
    if (v != NULL && !value_whole(v, &n))
        return call_fail(c, FAULT_SERIALIZATION, "%s",
                         "STRING_VALUE can not be converted to an Integer");
    if (v != NULL && (n < low || n > high))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Value %lld for parameter %s is invalid. Reason: %s", (long long)n, name,
                         reason);
    *ret = n;
    return true;
}

/* -- names ----------------------------------------------------------------------------------- */

bool name_is_plain(struct span name) {
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
              c == '-' || c == '_'))
            return false;
    }
    return name.n > 0 && name.n <= SQS_NAME_MAX;
}

bool queue_of_url(struct span url, struct buf *memory) {
    while (url.n > 0 && url.p[url.n - 1] == '/')
        url.n--;
    const uint8_t *slash = url.n > 0 ? memrchr(url.p, '/', url.n) : NULL;
    if (slash != NULL)
        url = span_of(slash + 1, url.n - (size_t)(slash + 1 - url.p));
    buf_clear(memory);
    return percent_decode(url, false, memory) && memory->n > 0 && memory->n <= LIMIT_QUEUE_NAME &&
           span_is_utf8(buf_span(memory));
}

/* What the client called the server. */
static void put_asked_url(const struct call *c, struct buf *out) {
    /* A proxy that speaks TLS says so. */
    struct span scheme = request_header(c->request, "X-Forwarded-Proto");
    bool is_tls =
        span_equal_str(scheme, "https") || (scheme.p == NULL && connection_is_tls(c->connection));
    buf_add_str(out, is_tls ? "https://" : "http://");
    buf_add_span(out, c->request->host.n > 0 ? c->request->host : span_str("localhost"));
}

void put_queue_url(const struct call *c, struct span name, struct buf *out) {
    const struct sqs_settings *s = c->sqs->settings;
    if (s->url.n > 0)
        buf_add_span(out, s->url);
    else
        put_asked_url(c, out);
    buf_printf(out, "/%s/", s->account);
    percent_encode(name, out);
}

void put_arn(const struct call *c, struct span name, struct buf *out) {
    buf_add_str(out, "arn:aws:sqs:");
    buf_add_span(out, c->region);
    buf_printf(out, ":%s:", c->sqs->settings->account);
    buf_add_span(out, name);
}
