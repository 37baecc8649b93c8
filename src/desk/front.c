#include "desk/desk.h"
#include "desk/files.h"
#include "http/origin.h"
#include "http/server.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

/* The page may load what it came with, and ask the server that it came from. */
#define POLICY                                                                                      \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
static const char lines_of_page[] =
    "\r\nContent-Security-Policy: " POLICY "\r\nReferrer-Policy: no-referrer"
    "\r\nX-Content-Type-Options: nosniff"
    "\r\nCache-Control: no-cache"
    "\r\nVary: Accept, Accept-Encoding";
static const char lines_of_file[] = "\r\nX-Content-Type-Options: nosniff"
                                    "\r\nCache-Control: public, max-age=31536000, immutable"
                                    "\r\nVary: Accept-Encoding";

/* Cuts the text off when it begins so. */
static bool cut(struct span *s, const char *text) {
    size_t n = strlen(text);
    if (s->n < n || memcmp(s->p, text, n) != 0)
        return false;
    *s = span_of(s->p + n, s->n - n);
    return true;
}

static bool names(const struct request *r, const char *header, const char *word) {
    struct span value = request_header(r, header);
    return value.n > 0 && memmem(value.p, value.n, word, strlen(word)) != NULL;
}

/* Browsers ask for a page, programs for the links of the API. */
static bool is_page(const struct request *r) {
    return span_equal_str(r->path, "/") && (r->method == METHOD_GET || r->method == METHOD_HEAD) &&
           names(r, "Accept", "text/html");
}

static bool is_its(const struct request *r) {
    struct span path = r->path;
    return cut(&path, "/desk/") || is_page(r);
}

static const struct desk_file *find(const struct request *r) {
    struct span path = r->path;
    bool is_file = cut(&path, "/desk/") && cut(&path, desk_hash) && cut(&path, "/") && path.n > 0;
    for (const struct desk_file *f = desk_files; f->path != NULL; f++) {
        if (is_file ? span_equal_str(path, f->path) : f->path[0] == '\0' && is_page(r))
            return f;
    }
    return NULL;
}

static void say(struct reply *reply, unsigned status, const char *text) {
    reply->status = status;
    reply->content_type = "text/plain; charset=utf-8";
    buf_clear(reply->body);
    buf_printf(reply->body, "%s\n", text);
}

static bool is_allowed(const struct service *s, const struct request *r, struct reply *reply) {
    /* There is nothing in the files that a page of somebody else could not know. */
    const struct origin_rules rules = {.asks_for_token = true, .names = s->names};
    struct request_failure failure;
    if (!origin_is_good(&rules, r, &failure)) {
        say(reply, failure.status, failure.detail);
        return false;
    }
    if (r->method != METHOD_GET && r->method != METHOD_HEAD) {
        say(reply, 405, "the files of the desk can only be read");
        reply->allowed = 1U << METHOD_GET | 1U << METHOD_HEAD;
        return false;
    }
    return true;
}

/* -- the connection's side ------------------------------------------------------------------- */

static void *opened(void *self, struct connection *k) {
    (void)k;
    return self;
}

static void closed(void *user) {
    (void)user;
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    return is_allowed(user, r, reply);
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    if (!is_allowed(user, r, reply))
        return OUTCOME_REPLY;
    const struct desk_file *f = find(r);
    if (f == NULL) {
        say(reply, 404, "the desk has no such file: after an upgrade, load the page again");
        return OUTCOME_REPLY;
    }
    bool is_zipped = names(r, "Accept-Encoding", "gzip");
    reply->content_type = f->type;
    reply->lines = f->path[0] == '\0' ? lines_of_page : lines_of_file;
    if (is_zipped)
        reply_header(reply, "Content-Encoding", "gzip");
    buf_add_span(reply->body, is_zipped ? f->zipped : f->plain);
    return OUTCOME_REPLY;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)k;
    (void)title;
    say(reply, status, detail);
}

static int64_t now(void *self) {
    return service_now(self);
}

static const struct http_handler handler = {
    .opened = opened,
    .closed = closed,
    .admits = admits,
    .handle = handle,
    .refuse = refuse,
    .now = now,
};

/* -- the server's side ----------------------------------------------------------------------- */

static const struct setting rows[] = {
    {.name = "desk-url",
     .value = "URL",
     .traits = SETTING_LIVE,
     .otherwise = "no links",
     .help = "public URL of the web console, for links in alerts"},
    {0},
};

struct desk_settings {
    struct span url;
};

static void *settings_new(struct identities *who) {
    (void)who;
    return mem_alloc(sizeof(struct desk_settings));
}

static bool set(void *settings, int id, const char *text, struct trouble *t) {
    (void)id;
    return value_url(text, true, &((struct desk_settings *)settings)->url, t);
}

static void reload(void *self, const void *settings) {
    ((struct service *)self)->desk_url = ((const struct desk_settings *)settings)->url;
}

static void *start(struct service *s, const void *settings) {
    reload(s, settings);
    const struct http_guest guest = {.handler = &handler, .self = s, .is_its = is_its};
    http_server_share(s->http, &guest);
    return s;
}

const struct front desk_front = {
    .name = "desk",
    .rows = rows,
    .settings_new = settings_new,
    .set = set,
    .settings_free = free,
    .start = start,
    .reload = reload,
};
