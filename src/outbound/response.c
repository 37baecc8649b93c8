#include "outbound/response.h"

#include "base/clock.h"
#include "outbound/answer.h"

#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

#define RESPONSE_BYTES_MAX (64 * 1024)

static void append_printable(char *text, size_t size, const char *bytes, size_t count) {
    size_t n = strlen(text);
    for (size_t i = 0; i < count && n + 1 < size; i++)
        text[n++] = (char)(bytes[i] >= ' ' && bytes[i] <= '~' ? bytes[i] : '_');
    text[n] = '\0';
}

static int on_status(llhttp_t *parser) {
    struct webhook_result *result = ((struct response_reader *)parser)->result;
    if (parser->status_code >= 200)
        result->status = parser->status_code;
    if (result->status >= 300) {
        snprintf(result->error_class, sizeof result->error_class, "Http%d", result->status);
        snprintf(result->error, sizeof result->error, "the receiver answered %d", result->status);
    }
    return 0;
}

static int on_name(llhttp_t *parser, const char *bytes, size_t count) {
    struct response_reader *r = (struct response_reader *)parser;
    if (r->result->status >= 300)
        append_printable(r->name, sizeof r->name, bytes, count);
    return 0;
}

static int on_value(llhttp_t *parser, const char *bytes, size_t count) {
    struct response_reader *r = (struct response_reader *)parser;
    if (r->result->status >= 300)
        append_printable(r->value, sizeof r->value, bytes, count);
    return 0;
}

static int on_header(llhttp_t *parser) {
    struct response_reader *r = (struct response_reader *)parser;
    struct webhook_result *result = r->result;
    if (strcasecmp(r->name, "Retry-After") == 0)
        result->retry_after_seconds = answer_parse_retry_after_seconds(r->value, clock_now_ms());
    else if (result->status < 400 && strcasecmp(r->name, "Location") == 0)
        snprintf(result->error, sizeof result->error,
                 "the receiver answered %d; redirects are not followed (Location: %.*s)",
                 result->status, (int)strcspn(r->value, "?#"), r->value);
    proxy_evidence_add_header(&r->evidence, r->name, r->value);
    r->name[0] = r->value[0] = '\0';
    return 0;
}

/* Returning 1 tells the parser that no body follows, whatever the headers say. */
static int on_head(llhttp_t *parser) {
    return ((struct response_reader *)parser)->answers_connect || parser->status_code < 200 ||
           parser->status_code == 204 || parser->status_code == 304;
}

static int on_body(llhttp_t *parser, const char *bytes, size_t count) {
    struct buf *body = &((struct response_reader *)parser)->result->body;
    buf_add(body, bytes, MIN(count, WEBHOOK_RESPONSE_KEPT - body->n));
    return 0;
}

/* Pausing keeps surplus bytes from being read as a second response. */
static int on_complete(llhttp_t *parser) {
    struct response_reader *r = (struct response_reader *)parser;
    r->is_complete = r->result->status != 0;
    return r->is_complete ? HPE_PAUSED : HPE_OK;
}

void response_reader_init(struct response_reader *r, struct webhook_result *result) {
    static const llhttp_settings_t callbacks = {
        .on_status_complete = on_status,
        .on_header_field = on_name,
        .on_header_value = on_value,
        .on_header_value_complete = on_header,
        .on_headers_complete = on_head,
        .on_body = on_body,
        .on_message_complete = on_complete,
    };
    *r = (struct response_reader){.result = result};
    llhttp_init(&r->parser, HTTP_RESPONSE, &callbacks);
}

enum response_state response_reader_feed(struct response_reader *r, struct span bytes) {
    const char *text = (const char *)bytes.p;
    size_t n = MIN(bytes.n, RESPONSE_BYTES_MAX - r->bytes);
    r->bytes += n;
    llhttp_errno_t error = llhttp_execute(&r->parser, text, n);
    if (error == HPE_OK)
        return r->bytes < RESPONSE_BYTES_MAX ? RESPONSE_INCOMPLETE : RESPONSE_LAST;
    if (r->result->status == 0 && r->parser.status_code < 600)
        (void)on_status(&r->parser); /* the parser rejects bare line feeds, which scripts send */
    bool is_reusable = r->is_complete && llhttp_get_error_pos(&r->parser) == text + bytes.n &&
                       llhttp_should_keep_alive(&r->parser);
    return is_reusable ? RESPONSE_COMPLETE : RESPONSE_LAST;
}
