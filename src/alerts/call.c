#include "alerts/call.h"

#include "alerts/sign.h"
#include "base/json_member.h"
#include "base/redact.h"
#include "outbound/answer.h"
#include "outbound/webhook_client.h"
#include "service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CALL_TIMEOUT_MS 10000
#define KEY_BYTES_MIN 12 /* a shorter part of a URL is probably a word */
#define REFUSAL "the address is private: only a server with --alerts-private calls it"

bool alert_call_init(struct webhook_call *call, const struct alert *alert,
                     void (*done)(struct webhook_call *)) {
    struct url_origin origin;
    if (!url_origin_parse(alert->url, &origin))
        return false;
    webhook_call_init(call, alert->url, &origin);
    call->timeout_ms = CALL_TIMEOUT_MS;
    call->done = done;
    return true;
}

void alert_call_add_headers(struct service *s, struct webhook_call *call, const struct alert *alert,
                            uint64_t message_id) {
    char text[ALERT_SIGNATURE_SIZE];
    snprintf(text, sizeof text, "%" PRIu64, message_id);
    struct buf authorization;
    buf_init(&authorization, SIZE_MAX);
    url_add_authorization(alert->url, &authorization);
    if (authorization.n > 0)
        webhook_call_add_header(call, span_str("Authorization"), buf_span(&authorization));
    buf_release(&authorization);
    call->secret_header_bytes = call->headers.n;
    webhook_call_add_header(call, span_str("Content-Type"), span_str("application/json"));
    webhook_call_add_header(call, span_str("Nixie-Message"), span_str(text));
    if (alert->secret_bytes > 0) {
        int64_t wall_seconds = service_system_time(s) / 1000;
        alert_sign(span_of(alert->secret, alert->secret_bytes), wall_seconds, buf_span(&call->body),
                   text);
        webhook_call_add_header(call, span_str("Nixie-Signature"), span_str(text));
    }
}

const char *alert_call_error_class(const struct webhook_call *call) {
    return call->result.is_cancelled ? "Cancelled" : call->result.error_class;
}

/* A receiver may quote the request, as in "Cannot POST /hooks/KEY". */
static void add_url_parts(const char *url, struct redactor *secrets) {
    const char *authority = strstr(url, "//") + 2, *at = authority + strcspn(authority, "/?");
    redactor_add(secrets, span_str(at));
    for (size_t n; *at != '\0'; at += n) {
        n = strcspn(++at, "/?&=");
        if (n >= KEY_BYTES_MIN)
            redactor_add(secrets, span_of(at, n));
    }
}

void alert_call_describe_failure(const struct webhook_call *call,
                                 char ret[static ALERT_ERROR_SIZE]) {
    const struct webhook_result *r = &call->result;
    if (r->is_cancelled) {
        snprintf(ret, ALERT_ERROR_SIZE, "the server stopped or reloaded its settings");
        return;
    }
    struct json_error unused;
    struct json *reply = json_parse_lossy(buf_span(&r->body), &unused),
                *request = json_parse(buf_span(&call->body), &unused);
    snprintf(ret, ALERT_ERROR_SIZE, "%s%s", r->refusal != ADDRESS_ALLOWED ? REFUSAL : r->error,
             answer_quote(reply, buf_span(&r->body)).text);
    struct redactor secrets = {0};
    redactor_add(&secrets, member_text(request, "routing_key"));
    add_url_parts(call->url, &secrets);
    redactor_overwrite(&secrets, (uint8_t *)ret, strlen(ret));
    redactor_release(&secrets);
    json_free(request);
    json_free(reply);
}

void alert_call_finish(struct webhook_call *call, alerts_tested *done, void *ctx) {
    const char *error_class = alert_call_error_class(call);
    char error[ALERT_ERROR_SIZE] = "";
    if (error_class[0] != '\0')
        alert_call_describe_failure(call, error);
    done(ctx, call->result.status, error_class, error);
    webhook_call_release(call);
}
