/* POST /tokens, GET /tokens and DELETE /tokens/{name}. */
#include "api/front.h"
#include "api/parameters.h"
#include "api/view.h"

#include "engine/tokens.h"

#include <stdlib.h>

static void put_members(const struct token *t, int64_t now, struct json_writer *w) {
    view_text(w, "name", t->name);
    json_name(w, "roles");
    json_begin(w, '[');
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (t->roles & 1U << role)
            json_put_str(w, role_name(role));
    json_end(w, ']');
    json_name(w, "queues");
    json_begin(w, '[');
    if (t->queues.n == 0)
        json_put_str(w, "*");
    for (struct span rest = t->queues, pattern; queue_patterns_next(&rest, &pattern);)
        json_put_string(w, pattern);
    json_end(w, ']');
    view_time(w, "created_at", t->created_at);
    view_text(w, "created_by", t->created_by);
    view_time_or_null(w, "expires_at", t->expires_at);
    view_flag(w, "expired", t->expires_at != 0 && t->expires_at <= now);
}

/* -- create ---------------------------------------------------------------------------------- */

/* The length of a non-empty array of strings. Anything else adds an error and counts as 0. */
static size_t count_strings(const struct json *v, const char *field, struct field_errors *errors) {
    size_t n = json_is(v, JSON_ARRAY) ? json_count(v) : 0;
    for (size_t i = 0; i < n; i++)
        if (!json_is(json_at(v, i), JSON_STRING))
            n = 0;
    if (n == 0)
        field_error_add(errors, "", field, v == NULL ? "required" : "wrong_type",
                        "must be a non-empty array of strings");
    return n;
}

static unsigned read_roles(const struct json *v, struct field_errors *errors) {
    unsigned roles = 0;
    for (size_t i = 0, n = count_strings(v, "roles", errors); i < n; i++) {
        int role = role_parse(json_string(json_at(v, i)));
        if (role >= 0)
            roles |= 1U << role;
        else
            field_error_add(errors, "", "roles", "out_of_range",
                            "must be monitor, read, produce, consume, report, operate or admin");
    }
    return roles;
}

static void read_patterns(const struct json *v, struct buf *out, struct field_errors *errors) {
    bool matches_all = false;
    for (size_t i = 0, n = v ? count_strings(v, "queues", errors) : 0; i < n; i++) {
        struct span pattern = json_string(json_at(v, i));
        if (pattern.n == 0 || memchr(pattern.p, '\0', pattern.n) != NULL) {
            field_error_add(errors, "", "queues", "out_of_range",
                            "must not contain an empty pattern or NUL");
            return;
        }
        if (pattern.n >= out->max - out->n) {
            field_error_add(errors, "", "queues", "too_long", "must be less than %d bytes in total",
                            LIMIT_TOKEN_PATTERNS);
            return;
        }
        matches_all |= span_equal_str(pattern, "*");
        buf_add_span(out, pattern);
        buf_add_byte(out, '\0');
    }
    if (matches_all)
        buf_clear(out);
}

static void reply_created(struct call *c, const struct token *t, const char *text) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_str(&w, "token", text);
    put_members(t, service_system_time(c->service), &w);
    json_end(&w, '}');
    c->reply.status = 201;
    reply_header(&c->reply, "Cache-Control", "no-store");
}

static void create(struct call *c, struct token *t, const struct act *act) {
    char text[TOKEN_TEXT_SIZE];
    token_generate(t, text);
    enum err e = engine_token_create(call_engine(c), c->now, t, act);
    if (e == OK)
        reply_created(c, engine_token(call_engine(c), t->id), text);
    else if (e == ERR_IN_USE)
        reply_problem(&c->reply, 409, "token exists",
                      "choose another name, or revoke that token first");
    else if (e == ERR_TOO_LARGE)
        reply_problem(&c->reply, 409, "too many tokens",
                      "the limit is %d, including expired tokens", LIMIT_TOKENS);
    else
        reply_error(&c->reply, e);
}

static bool is_reserved(const struct call *c, struct span name) {
    return span_equal_str(name, "token") || span_equal_str(name, "anonymous") ||
           span_equal_str(name, "system") ||
           span_equal_str(name, c->service->identities->token_name);
}

void handle_token_create(struct call *c) {
    static const char *const names[] = {"name",   "roles", "queues", "expires_seconds",
                                        "reason", NULL};
    if (c->service->identities->token == NULL) {
        reply_problem(&c->reply, 409, "no server token",
                      "a named token would restrict nothing, because this server accepts requests "
                      "without one; first set token-file, as nixie init does");
        return;
    }
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    struct token t = {.name = field_string(&f, "name", LIMIT_TOKEN_NAME)};
    if (f.errors->count == 0 && !token_name_is_valid(t.name))
        field_error_add(f.errors, "", "name", t.name.p ? "out_of_range" : "required",
                        "must start with a letter or digit, and contain only those and . _ - @");
    if (is_reserved(c, t.name))
        field_error_add(f.errors, "", "name", "not_allowed",
                        "is reserved: the audit log uses it for another actor");
    t.roles = read_roles(json_get(json, "roles"), f.errors);
    struct buf patterns;
    buf_init(&patterns, LIMIT_TOKEN_PATTERNS);
    read_patterns(json_get(json, "queues"), &patterns, f.errors);
    t.queues = buf_span(&patterns);
    int64_t seconds = field_int_or_null(&f, "expires_seconds", 1, LIMIT_TOKEN_SECONDS, 0);
    t.expires_at = seconds > 0 ? service_system_time(c->service) + 1000 * seconds : 0;
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (call_actor(c, &act.actor) && call_is_valid(c))
        create(c, &t, &act);
    buf_release(&patterns);
}

/* -- list and revoke ------------------------------------------------------------------------- */

static int compare_names(const void *a, const void *b) {
    const struct token *const *x = a, *const *y = b;
    return span_compare((*x)->name, (*y)->name);
}

void handle_tokens(struct call *c) {
    const struct token *tokens[LIMIT_TOKENS];
    size_t n = 0;
    while (n < LIMIT_TOKENS && (tokens[n] = engine_token_at(call_engine(c), n)) != NULL)
        n++;
    qsort(tokens, n, sizeof(const struct token *), compare_names);
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "tokens");
    json_begin(&w, '[');
    for (size_t i = 0; i < n; i++) {
        json_begin(&w, '{');
        put_members(tokens[i], service_system_time(c->service), &w);
        json_end(&w, '}');
    }
    json_end(&w, ']');
    view_number(&w, "count", n);
    json_end(&w, '}');
}

void handle_token_revoke(struct call *c) {
    static const char *const names[] = {"reason", NULL};
    struct span reason;
    query_read(c->request->query, names, &reason, &c->api->scratch, &c->api->errors);
    struct act act = {.reason =
                          parameter_text(reason, "reason", LIMIT_AUDIT_REASON, &c->api->errors)};
    if (!call_actor(c, &act.actor) || !call_is_valid(c))
        return;
    const struct token *t = engine_token_named(call_engine(c), c->key);
    if (t == NULL) {
        reply_problem(&c->reply, 404, "no such token", "there is no token of that name");
        return;
    }
    enum err e = engine_token_revoke(call_engine(c), c->now, t, &act);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    c->service->reauthorize_at = 0;
    c->reply.status = 204;
}
