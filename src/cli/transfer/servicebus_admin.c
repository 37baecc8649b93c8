#include "cli/transfer/servicebus_admin.h"

#include "base/clock.h"
#include "base/encoding.h"
#include "base/percent.h"
#include "cli/text.h"
#include "wire/amqp1/sas.h"
#include "wire/atom/description.h"

#include <stdio.h>
#include <stdlib.h>

#define WHOLE_NAMESPACE "sb%3A%2F%2Flocalhost%2F" /* the server ignores the host */
#define SIGNATURE_SECONDS 3600

static struct span connection_field(struct span rest, const char *name) {
    while (rest.n > 0) {
        const uint8_t *end = memchr(rest.p, ';', rest.n);
        size_t n = end != NULL ? (size_t)(end - rest.p) + 1 : rest.n, skip = strlen(name);
        struct span field = encoding_trim(span_of(rest.p, n - (end != NULL)));
        if (field.n > skip && names_match(span_of(field.p, skip), span_str(name)))
            return span_of(field.p + skip, field.n - skip);
        rest = span_of(rest.p + n, rest.n - n);
    }
    return (struct span){0};
}

static void sign(struct span connection, struct buf *out) {
    struct span name = connection_field(connection, "SharedAccessKeyName="),
                key = connection_field(connection, "SharedAccessKey=");
    if (name.n == 0 || key.n == 0)
        return;
    char expiry[24];
    (void)snprintf(expiry, sizeof expiry, "%lld",
                   (long long)clock_now_ms() / 1000 + SIGNATURE_SECONDS);
    struct buf signature;
    buf_init(&signature, SIZE_MAX);
    sas_sign(key, span_str(WHOLE_NAMESPACE), span_str(expiry), &signature);
    buf_printf(out, "SharedAccessSignature sr=%s&se=%s&skn=", WHOLE_NAMESPACE, expiry);
    percent_encode(name, out);
    buf_add_str(out, "&sig=");
    percent_encode(buf_span(&signature), out);
    buf_add_byte(out, '\0');
    buf_release(&signature);
}

void admin_remote_init(struct admin_remote *a, const struct cli *cli) {
    *a = (struct admin_remote){0};
    buf_init(&a->signature, SIZE_MAX);
    if (cli->token == NULL)
        sign(span_str(getenv("SERVICEBUS_CONNECTION_STRING")), &a->signature);
    remote_init(&a->remote, cli);
}

void admin_remote_release(struct admin_remote *a) {
    remote_release(&a->remote);
    buf_release(&a->signature);
    arena_release(&a->arena);
}

void admin_remote_begin(struct admin_remote *a, struct span path, struct span rule) {
    struct remote *r = &a->remote;
    remote_begin(r);
    buf_add_byte(&r->path, '/');
    percent_encode(path, &r->path);
    if (rule.n > 0) {
        buf_add_str(&r->path, "/Rules/");
        percent_encode(rule, &r->path);
    }
    remote_query(r, "api-version", "2021-05");
    if (a->signature.n > 0)
        remote_header(r, "Authorization: ", (const char *)a->signature.p);
}

static void wrap_in_entry(struct buf *body) {
    struct buf description = *body;
    buf_init(body, description.max);
    buf_add_str(body, "<entry " ATOM_NAMESPACE ">" ATOM_CONTENT);
    buf_add_span(body, buf_span(&description));
    buf_add_str(body, "</content></entry>");
    buf_release(&description);
}

static bool is_forbidden_dry_run(const struct admin_remote *a) {
    return a->is_dry_run && a->remote.body.n > 0 && a->remote.status == 401;
}

bool admin_remote_is_success(const struct admin_remote *a) {
    return remote_is_success(&a->remote) || is_forbidden_dry_run(a);
}

int admin_remote_run(struct admin_remote *a) {
    struct remote *r = &a->remote;
    struct xml_error ignored = {0};
    if (r->body.n > 0)
        wrap_in_entry(&r->body);
    if (r->body.n > 0 && a->is_dry_run)
        remote_header(r, "Nixie-Dry-Run: ", "yes");
    remote_run(r, r->body.n == 0 ? "GET" : a->is_dry_run ? "POST" : "PUT", 0);
    a->is_unvalidated |= is_forbidden_dry_run(a);
    arena_release(&a->arena);
    a->reply = xml_parse(buf_span(&r->received), &a->arena, &ignored);
    if (a->reply == NULL) {
        int code = remote_check(r, "Service Bus admin API");
        if (code < 0)
            cli_error(r->cli, "the server does not have the Service Bus admin API");
        return code < 0 ? CLI_FAILED : code;
    }
    if (admin_remote_is_success(a) || r->status == 400 || r->status == 404 || r->status == 409)
        return -1;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(xml_child_text(a->reply, "Detail"), TEXT_ONE_LINE, &text);
    if (r->status == 401 && r->cli->token == NULL && a->signature.n == 0)
        buf_add_str(&text, " Give a token, or set SERVICEBUS_CONNECTION_STRING.");
    buf_add_byte(&text, '\0');
    cli_error(r->cli, "%ld: %s", r->status, (const char *)text.p);
    buf_release(&text);
    return remote_exit_code(r->status);
}
