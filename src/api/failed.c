#include "api/failed.h"

#include "api/front.h"

#include "api/problem.h"
#include "base/json.h"
#include "net/loop.h"
#include "net/refusals.h"
#include "service/failures.h"
#include "service/sso.h"

enum { WHY_BYTES = 400 };

static uint8_t add(char *out, size_t n, size_t size, struct span s) {
    s = span_cut_utf8(s, size - n);
    if (s.n > 0)
        memcpy(out + n, s.p, s.n);
    return (uint8_t)(n + s.n);
}

void asked_keep(struct asked *a, const struct api *api, const struct principal *p,
                const struct request *r) {
    const struct identities *who = api->service->identities;
    struct span user = r->headers[HEADER_ACTOR];
    if (principal_is_role_based(p) || p->kind == PRINCIPAL_USER)
        user = principal_name(api->service, p);
    else if (p->kind == PRINCIPAL_NONE && who->sso != NULL && bearer_token(r).n == 0 &&
             request_header(r, who->sso->user_header).n > 0)
        user = request_header(r, who->sso->user_header);
    else if (user.p == NULL)
        user = span_str(who->token != NULL ? who->token_name : "anonymous");
    a->user_bytes = add(a->user, 0, sizeof a->user, user);
    a->what_bytes = add(a->what, 0, sizeof a->what, span_str(method_name(r->method)));
    a->what_bytes = add(a->what, a->what_bytes, sizeof a->what, span_str(" "));
    a->what_bytes = add(a->what, a->what_bytes, sizeof a->what, r->path);
}

static struct span text_of(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? json_string(v) : span_str("");
}

/* Appends what is wrong with the fields, as far as there is room. */
static void add_fields(const struct json *errors, struct buf *why) {
    for (size_t i = 0; i < json_count(errors); i++) {
        struct span field = text_of(json_at(errors, i), "field");
        struct span message = text_of(json_at(errors, i), "message");
        if (why->n + field.n + message.n + 4 > why->max)
            return;
        buf_add_str(why, i > 0 ? "; " : ": ");
        buf_add_span(why, field);
        buf_add_str(why, ": ");
        buf_add_span(why, message);
    }
}

/* The handlers write these problems without knowing their client. */
static void note_refusal(struct loop *loop, const char *peer, struct span title) {
    static const enum err errors[] = {ERR_TOO_MANY_QUEUES, ERR_TOO_MANY_EXCHANGES,
                                      ERR_TOO_MANY_BINDINGS, ERR_TOO_MANY_JOBS};
    if (span_equal_str(title, "payload too large"))
        refusal_note(loop, SERVER_LIMIT_SIZE, peer);
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        if (span_equal_str(title, problem_of(errors[i]).title))
            refusal_note_error(loop, errors[i], peer);
    }
}

void asked_tell_failed(const struct api *api, const struct connection *k, const struct asked *asked,
                       const struct reply *r) {
    struct json_error error;
    struct json *problem = r->body->n > 0 ? json_parse(buf_span(r->body), &error) : NULL;
    struct buf why;
    buf_init(&why, WHY_BYTES);
    buf_add_span(&why, span_cut_utf8(text_of(problem, "detail"), WHY_BYTES));
    add_fields(json_get(problem, "errors"), &why);
    const struct failed_request f = {
        .protocol = "http",
        .peer = connection_peer(k),
        .user = asked != NULL ? span_of(asked->user, asked->user_bytes) : span_str(""),
        .what = asked != NULL ? span_of(asked->what, asked->what_bytes) : span_str(""),
        .why = buf_span(&why),
        .code = r->status,
        .is_warning = r->status >= 500,
    };
    failures_tell(api->service->failures, loop_now(api->service->loop), &f);
    note_refusal(api->service->loop, f.peer, text_of(problem, "title"));
    buf_release(&why);
    json_free(problem);
}
