#include "cli/remote.h"

#include "base/clock.h"
#include "base/guess.h"
#include "cli/options.h"
#include "cli/servers.h"
#include "cli/settings.h"
#include "cli/sleep.h"
#include "cli/suggested_command.h"
#include "cli/text.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CONNECT_TIMEOUT_S = 10,
    PROBE_MS = 1000, /* for one node of a list, in the first round */
    PROBE_PAUSE_MS = 100,
    IDLE_MAX_S = 118,     /* of a connection that is reused; libcurl's default */
    WRITE_IDLE_MAX_S = 1, /* a write fails if the server has closed its idle connection */
    PATH_BYTES_MAX = 32 * 1024,
    HEADER_BYTES_MAX = 64 * 1024 * 1024 /* a token's length is the user's */
};

static size_t on_body(char *p, size_t size, size_t n, void *ctx) {
    struct remote *r = ctx;
    size_t bytes = size * n;
    if (bytes > r->received.max - r->received.n) {
        r->is_too_long = true;
        return 0;
    }
    buf_add(&r->received, p, bytes);
    return bytes;
}

/* If a reused connection closes without a response, libcurl sends the request again on a new one. The server
 * may have executed the first copy. */
static int on_send(void *ctx, char *remote_ip, char *local_ip, int remote_port, int local_port) {
    struct remote *r = ctx;
    (void)remote_ip, (void)local_ip, (void)remote_port, (void)local_port;
    if (r->is_write && r->was_sent)
        return CURL_PREREQFUNC_ABORT;
    r->was_sent = true;
    return CURL_PREREQFUNC_OK;
}

/* A proxy of the environment is for the world outside: never ask it for this machine. */
static bool server_is_loopback(const char *server) {
    CURLU *url = curl_url();
    char *host = NULL;
    bool is_loopback = false;
    if (curl_url_set(url, CURLUPART_URL, server, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK)
        is_loopback = strcmp(host, "localhost") == 0 || strncmp(host, "127.", 4) == 0 ||
                      strcmp(host, "[::1]") == 0;
    curl_free(host);
    curl_url_cleanup(url);
    return is_loopback;
}

void remote_header(struct remote *r, const char *name, const char *value) {
    struct buf line;
    buf_init(&line, HEADER_BYTES_MAX);
    buf_printf(&line, "%s%s", name, value);
    buf_add_byte(&line, '\0');
    struct curl_slist *longer = curl_slist_append(r->headers, (const char *)line.p);
    assert(longer != NULL);
    r->headers = longer;
    buf_release(&line);
}

#define SET(option, value)                                                                         \
    do {                                                                                           \
        CURLcode set_result_ = curl_easy_setopt(r->easy, option, value);                           \
        assert(set_result_ == CURLE_OK);                                                           \
    } while (false)

void remote_init(struct remote *r, const struct cli *cli) {
    *r = (struct remote){.cli = cli, .server = cli->server, .easy = curl_easy_init()};
    assert(r->easy != NULL);
    buf_init(&r->path, PATH_BYTES_MAX);
    buf_init(&r->body, SIZE_MAX); /* each input has its own limit */
    buf_init(&r->received, REMOTE_REPLY_MAX);

    remote_header(r, "Content-Type: ", "application/json");
    remote_header(r, "Expect:", "");
    if (cli->actor != NULL)
        remote_header(r, "Nixie-Actor: ", cli->actor);
    r->common = r->headers;
    while (r->common->next != NULL)
        r->common = r->common->next;
    SET(CURLOPT_HTTPHEADER, r->headers);
    SET(CURLOPT_USERAGENT, "nixie/" NIXIE_VERSION);
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    SET(CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(CURLOPT_PATH_AS_IS, 1L);
    SET(CURLOPT_TCP_NODELAY, 1L);
    SET(CURLOPT_TCP_KEEPALIVE, 1L);
    SET(CURLOPT_CONNECTTIMEOUT, (long)CONNECT_TIMEOUT_S);
    SET(CURLOPT_ERRORBUFFER, r->trouble);
    SET(CURLOPT_WRITEFUNCTION, on_body);
    SET(CURLOPT_WRITEDATA, r);
    SET(CURLOPT_PREREQFUNCTION, on_send);
    SET(CURLOPT_PREREQDATA, r);
    if (cli->token != NULL) {
        SET(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        SET(CURLOPT_XOAUTH2_BEARER, cli->token);
    }
    if (cli->cacert != NULL)
        SET(CURLOPT_CAINFO, cli->cacert);
}

void remote_release(struct remote *r) {
    json_free(r->reply);
    curl_easy_cleanup(r->easy);
    curl_slist_free_all(r->headers);
    free(r->token);
    buf_release(&r->path);
    buf_release(&r->body);
    buf_release(&r->received);
}

static void clear_reply(struct remote *r) {
    json_free(r->reply);
    r->reply = NULL;
    r->status = 0;
    r->is_too_long = r->was_sent = false;
    r->trouble[0] = '\0';
    buf_clear(&r->received);
}

void remote_begin(struct remote *r) {
    r->spelling = SPELLING_NONE;
    clear_reply(r);
    r->queue[0] = '\0';
    curl_slist_free_all(r->common->next);
    r->common->next = NULL;
    buf_clear(&r->path);
    buf_clear(&r->body);
}

void remote_set_queue(struct remote *r, const char *queue) {
    (void)snprintf(r->queue, sizeof r->queue, "%s", strlen(queue) < sizeof r->queue ? queue : "");
}

void remote_begin_topic(struct remote *r, const char *topic) {
    remote_begin(r);
    buf_add_str(&r->path, "/topics/");
    text_add_segment(topic, &r->path);
}

void remote_begin_queue(struct remote *r, const char *queue) {
    remote_begin(r);
    remote_set_queue(r, queue);
    buf_add_str(&r->path, "/queues/");
    text_add_segment(queue, &r->path);
}

static void begin_query(struct remote *r, const char *name) {
    bool is_first = r->path.n == 0 || memchr(r->path.p, '?', r->path.n) == NULL;
    buf_printf(&r->path, "%c%s=", is_first ? '?' : '&', name);
}

void remote_query(struct remote *r, const char *name, const char *value) {
    if (value == NULL)
        return;
    begin_query(r, name);
    text_add_segment(value, &r->path);
}

void remote_query_number(struct remote *r, const char *name, int64_t value) {
    begin_query(r, name);
    buf_add_i64(&r->path, value);
}

static void set_url(struct remote *r) {
    const struct servers *servers = r->cli->servers;
    struct buf url;
    r->server = servers->urls[servers->current];
    buf_init(&url, SIZE_MAX);
    buf_add_str(&url, r->server);
    buf_add_span(&url, buf_span(&r->path));
    buf_add_byte(&url, '\0');
    SET(CURLOPT_URL, (const char *)url.p);
    SET(CURLOPT_NOPROXY, server_is_loopback(r->server) ? "*" : NULL);
    buf_release(&url);
}

static bool is_read(const char *method) {
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
}

void remote_prepare(struct remote *r, const char *method, int64_t wait_s) {
    if (!r->cli->servers->is_probed)
        (void)remote_select_server(r->cli);
    set_url(r);
    r->is_write = !is_read(method) && !r->repeats_writes;
    r->was_sent = false;
    SET(CURLOPT_MAXAGE_CONN, (long)(r->is_write ? WRITE_IDLE_MAX_S : IDLE_MAX_S));
    SET(CURLOPT_TIMEOUT_MS, (long)(r->cli->timeout_s + wait_s) * 1000L);
    SET(CURLOPT_CUSTOMREQUEST, NULL);
    SET(CURLOPT_HTTPGET, 1L);
    if (r->body.n > 0 || strcmp(method, "POST") == 0) {
        SET(CURLOPT_POST, 1L);
        SET(CURLOPT_POSTFIELDS, r->body.n > 0 ? (const char *)r->body.p : "");
        SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body.n);
    }
    SET(CURLOPT_CUSTOMREQUEST, method);
    if (strcmp(method, "HEAD") == 0)
        SET(CURLOPT_NOBODY, 1L); /* until the next one is prepared */
}

/* Why there is no connection, in fewer words than libcurl's. 0: it does not know. */
static long os_errno(const struct remote *r) {
    long why = 0;
    (void)curl_easy_getinfo(r->easy, CURLINFO_OS_ERRNO, &why);
    return why;
}

static bool is_unavailable(const struct remote *r) {
    return (r->status == 0 && !r->is_too_long) || r->status == 503;
}

void remote_complete(struct remote *r, CURLcode result) {
    r->status = 0;
    r->result = result;
    if (r->is_too_long) {
        (void)snprintf(r->trouble, sizeof r->trouble, "the reply is longer than %zu bytes",
                       REMOTE_REPLY_MAX);
    } else if (result == CURLE_ABORTED_BY_CALLBACK && r->is_write) {
        (void)snprintf(r->trouble, sizeof r->trouble, "the connection was closed");
    } else if (result == CURLE_COULDNT_CONNECT && os_errno(r) != 0) {
        (void)snprintf(r->trouble, sizeof r->trouble, "%s", strerror((int)os_errno(r)));
        r->trouble[0] = (char)tolower((unsigned char)r->trouble[0]); /* it goes on a sentence */
    } else if (result != CURLE_OK) {
        if (r->trouble[0] == '\0')
            (void)snprintf(r->trouble, sizeof r->trouble, "%s", curl_easy_strerror(result));
    } else {
        (void)curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &r->status);
    }
    const char *type = NULL;
    (void)curl_easy_getinfo(r->easy, CURLINFO_CONTENT_TYPE, &type);
    if (r->status != 0 && r->received.n > 0 && type != NULL && strstr(type, "json") != NULL) {
        struct json_error ignored;
        r->reply = json_parse_foreign(buf_span(&r->received), &ignored);
    }
    if (is_unavailable(r))
        servers_skip(r->cli->servers, r->server);
}

static bool is_connect_error(CURLcode result) {
    return result == CURLE_COULDNT_CONNECT || result == CURLE_COULDNT_RESOLVE_HOST ||
           result == CURLE_PEER_FAILED_VERIFICATION;
}

static bool probe(struct remote *r, long timeout_ms) {
    clear_reply(r);
    set_url(r);
    SET(CURLOPT_TIMEOUT_MS, timeout_ms);
    remote_complete(r, curl_easy_perform(r->easy));
    return !is_unavailable(r);
}

/* A frozen node still accepts connections, and a write that was sent to it cannot be repeated safely. So nodes
 * are tried with a harmless request. */
bool remote_select_server(const struct cli *cli) {
    struct servers *servers = cli->servers;
    servers->is_probed = true;
    if (servers->count == 1)
        return false;
    int64_t limit_s = cli->timeout_s < CONNECT_TIMEOUT_S ? cli->timeout_s : CONNECT_TIMEOUT_S;
    int64_t deadline_us = clock_monotonic_us() + limit_s * 1000000;
    unsigned fallback = servers->current; /* preferably a node that can explain the outage */
    bool is_found = false, may_recover = true;
    struct remote r;
    remote_init(&r, cli);
    buf_add_str(&r.path, "/healthz");
    for (long round = 1; !is_found && may_recover && clock_monotonic_us() < deadline_us; round++) {
        if (round > 1)
            sleep_ms(PROBE_PAUSE_MS);
        may_recover = false;
        for (unsigned i = 0; i < servers->count && !is_found; i++) {
            unsigned node = servers->current;
            is_found = probe(&r, round == 1 ? PROBE_MS : 2 * PROBE_MS);
            may_recover |= r.status == 0 && !is_connect_error(r.result);
            fallback = r.status != 0 ? node : fallback;
        }
    }
    servers->current = fallback;
    remote_release(&r);
    return is_found;
}

bool remote_refresh_token(struct remote *r) {
    char *token = r->status == 401 ? client_reread_token(r->cli) : NULL;
    if (token == NULL || strcmp(token, r->token != NULL ? r->token : r->cli->token) == 0) {
        free(token);
        return false;
    }
    free(r->token);
    r->token = token;
    SET(CURLOPT_XOAUTH2_BEARER, token);
    clear_reply(r);
    return true;
}

bool remote_fail_over(struct remote *r, const char *method, unsigned attempt) {
    if (remote_refresh_token(r))
        return true;
    struct span title = reply_text(r->reply, "title");
    bool had_no_effect = is_read(method) || !r->was_sent || span_equal_str(title, "draining") ||
                         span_equal_str(title, "no leader");
    if (!is_unavailable(r) || !had_no_effect || attempt > r->cli->servers->count ||
        !remote_select_server(r->cli))
        return false;
    clear_reply(r);
    return true;
}

void remote_run(struct remote *r, const char *method, int64_t wait_s) {
    unsigned attempt = 0;
    do {
        remote_prepare(r, method, wait_s);
        remote_complete(r, curl_easy_perform(r->easy));
    } while (remote_fail_over(r, method, ++attempt));
}

bool remote_finds_queue(struct remote *r, const char *queue, bool otherwise) {
    remote_begin_queue(r, queue);
    remote_run(r, "HEAD", 0);
    return r->status == 200 || (r->status != 404 && otherwise);
}

int remote_check_queue(struct remote *r, const char *queue) {
    if (queue == NULL || remote_finds_queue(r, queue, true))
        return -1;
    remote_begin_queue(r, queue);
    return remote_call(r, "GET", queue); /* its reply has the reason */
}

void body_put_text(struct json_writer *w, const char *name, const char *utf8) {
    if (utf8 != NULL) {
        json_name(w, name);
        json_put_str(w, utf8);
    }
}

void body_put_number(struct json_writer *w, const char *name, int64_t v) {
    if (v != OPTION_NOT_GIVEN) {
        json_name(w, name);
        json_put_i64(w, v);
    }
}

void body_put_flag(struct json_writer *w, const char *name, bool is_set) {
    if (!is_set)
        return;
    json_name(w, name);
    json_put_bool(w, true);
}

struct span reply_text(const struct json *v, const char *name) {
    const struct json *member = json_get(v, name);
    return json_is(member, JSON_STRING) ? json_string(member) : span_str("");
}

bool reply_is_incomplete(const struct json *v) {
    const struct json *complete = json_get(v, "complete");
    return json_is(complete, JSON_BOOL) && !json_bool(complete);
}

int64_t reply_number(const struct json *v, const char *name, int64_t otherwise) {
    const struct json *member = json_get(v, name);
    return json_is(member, JSON_INTEGER) ? json_integer(member) : otherwise;
}

uint64_t reply_count(const struct json *v, const char *name) {
    const int64_t count = reply_number(v, name, 0);
    return count > 0 ? (uint64_t)count : 0;
}

/* -- failures -------------------------------------------------------------------------------- */

int remote_exit_code(long status) {
    switch (status) {
    case 0:
        return CLI_UNREACHABLE;
    case 401:
    case 403:
        return CLI_DENIED;
    case 404:
        return CLI_NOT_FOUND;
    case 409:
    case 412:
        return CLI_CONFLICT;
    default:
        return CLI_FAILED;
    }
}

/* The server tells what its API takes; here that is an option. */
static void add_in_our_words(struct span text, struct buf *out) {
    static const struct {
        const char *api, *ours;
    } words[] = {{"; discard=true discards them", "; --discard discards them"},
                 {"; force sends it all the same", "; --force sends it all the same"}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        const uint8_t *at = memmem(text.p, text.n, words[i].api, strlen(words[i].api));
        if (at == NULL)
            continue;
        text_escape(span_of(text.p, (size_t)(at - text.p)), TEXT_ONE_LINE, out);
        buf_add_str(out, words[i].ours);
        text = span_of(at + strlen(words[i].api),
                       text.n - (size_t)(at - text.p) - strlen(words[i].api));
    }
    text_escape(text, TEXT_ONE_LINE, out);
}

static void add_member(const struct json *v, const char *name, const char *before,
                       struct buf *out) {
    struct span text = reply_text(v, name);
    if (text.n == 0)
        return;
    buf_add_str(out, before);
    add_in_our_words(text, out);
}

/* "no such queue", and then "there is no queue of that name". */
static bool title_says_all(const struct json *problem) {
    struct span title = reply_text(problem, "title"), detail = reply_text(problem, "detail");
    return span_starts_with(title, "no such ") && span_starts_with(detail, "there is no ");
}

static void add_field_error(const struct json *error, const char *before,
                            const struct json *request, enum value_spelling spelling,
                            struct buf *out) {
    add_member(error, "field", before, out);
    add_member(error, "message", " ", out);
    /* A NUL follows each. */
    const struct span field = reply_text(error, "field"), message = reply_text(error, "message");
    if (field.n > 0 && message.n > 0)
        buf_add_str(
            out, value_advice_in(request, (const char *)field.p, (const char *)message.p, spelling)
                     .text);
}

static void explain_problem(const struct json *problem, const struct json *request,
                            enum value_spelling spelling, struct buf *out) {
    const struct json *status = json_get(problem, "status"), *errors = json_get(problem, "errors");
    size_t start = out->n;
    add_member(problem, "title", "", out);
    if (out->n == start)
        buf_add_str(out, "refused");
    if (json_is(status, JSON_INTEGER))
        buf_printf(out, " (%lld)", (long long)json_integer(status));
    /* The detail of "invalid fields" only repeats the title. */
    if (!title_says_all(problem) &&
        !(span_equal_str(reply_text(problem, "title"), "invalid fields") && json_count(errors) > 0))
        add_member(problem, "detail", ": ", out);
    for (size_t i = 0; json_is(errors, JSON_ARRAY) && i < json_count(errors); i++)
        add_field_error(json_at(errors, i), i == 0 ? ": " : "; ", request, spelling, out);
}

void remote_explain_problem(const struct json *problem, struct buf *out) {
    explain_problem(problem, NULL, SPELLING_NONE, out);
}

static bool is_memory_full(const struct remote *r) {
    return span_equal_str(reply_text(r->reply, "title"), "memory full");
}

/* What the user can do about it. */
static const char *advice(const struct remote *r) {
    switch (r->status) {
    case 401:
        return "; pass a valid token with --token-file, or in NIXIE_TOKEN";
    case 413:
        return "; check the server's --payload-max and --body-max, and the queue's limits";
    case 429:
        return span_equal_str(reply_text(r->reply, "title"), "too many jobs")
                   ? "; list them with nixie jobs, and cancel some"
                   : "";
    case 503:
        return "; try again in a moment";
    case 507:
        return is_memory_full(r) ? "" : "; free disk space on the server";
    default:
        return "";
    }
}

/* The same when there was no reply. */
static const char *advice_unreached(const struct remote *r) {
    bool is_https = span_starts_with(span_str(r->server), "https:");
    if (r->result == CURLE_PEER_FAILED_VERIFICATION)
        return " (--cacert or NIXIE_CACERT names certificates to trust)";
    if (r->result == CURLE_GOT_NOTHING && !is_https)
        return " (a server with a certificate requires https://)";
    if (r->result == CURLE_SSL_CONNECT_ERROR)
        return " (a server without a certificate requires http://)";
    return " (is it running? --server or NIXIE_SERVER sets the address)";
}

/* 502 and 504 come from a proxy that got no response itself. libcurl takes a response that was cut off within its
 * headers for one without a body. */
bool remote_outcome_is_unknown(const struct remote *r) {
    bool is_cut_off = remote_is_success(r) && r->received.n == 0;
    return r->is_write && r->was_sent && !r->is_too_long &&
           (r->status == 0 || is_cut_off || r->status == 502 || r->status == 504);
}

static void explain_unknown_outcome(const struct remote *r, struct buf *out) {
    if (r->status == 0) {
        buf_printf(out, "no response from %s: ", r->server);
        text_escape(span_str(r->trouble), TEXT_ONE_LINE, out);
    } else {
        buf_printf(out, "%s answered %ld%s", r->server, r->status,
                   remote_is_success(r) ? " without a body" : "");
    }
    buf_add_str(out, "; the request may have taken effect, so check before you repeat it");
    if (r->result == CURLE_GOT_NOTHING && span_starts_with(span_str(r->server), "http:"))
        buf_add_str(out, advice_unreached(r));
}

void remote_explain(const struct remote *r, struct buf *out) {
    if (remote_outcome_is_unknown(r)) {
        explain_unknown_outcome(r, out);
        return;
    }
    if (r->status == 0 && r->is_too_long) {
        buf_add_str(out, r->trouble);
        return;
    }
    if (r->status == 0) {
        buf_printf(out, "cannot reach %s: ", r->server);
        text_escape(span_str(r->trouble), TEXT_ONE_LINE, out);
        buf_add_str(out, advice_unreached(r));
        return;
    }
    if (remote_is_success(r)) {
        buf_printf(out, "%s answered %ld without JSON: is that a Nixie server?", r->server,
                   r->status);
        return;
    }
    struct json *request = r->spelling != SPELLING_NONE
                               ? json_parse(buf_span(&r->body), &(struct json_error){0})
                               : NULL;
    if (json_is(r->reply, JSON_OBJECT))
        explain_problem(r->reply, request, r->spelling, out);
    else
        buf_printf(out, "%s answered %ld: is that a Nixie server?", r->server, r->status);
    json_free(request);
    buf_add_str(out, advice(r));
}

/* What there is instead of a queue that is not there. Returns true if there is a similar name. */
static bool add_near_queue(const struct cli *cli, const char *queue, struct buf *out) {
    struct remote r;
    struct guess guess;
    remote_init(&r, cli);
    remote_begin(&r);
    buf_add_str(&r.path, "/queues");
    remote_query_number(&r, "limit", LIMIT_BATCH);
    remote_run(&r, "GET", 0);
    const struct json *queues = json_get(r.reply, "queues");
    guess_begin(&guess, queue);
    for (size_t i = 0; json_is(queues, JSON_ARRAY) && i < json_count(queues); i++) {
        struct span name = reply_text(json_at(queues, i), "queue");
        if (name.n > 0 && memchr(name.p, '\0', name.n) == NULL)
            guess_add(&guess, (const char *)name.p); /* a NUL follows it */
    }
    const char *best = guess_best(&guess);
    if (best != NULL) {
        buf_add_str(out, "; did you mean ");
        text_escape(span_str(best), TEXT_ONE_LINE, out);
        buf_add_byte(out, '?');
    } else {
        buf_add_str(out, "; nixie queues lists the existing queues");
    }
    const bool is_found = best != NULL;
    remote_release(&r);
    return is_found;
}

int remote_check(const struct remote *r, const char *what) {
    if (remote_is_success(r) && (r->reply != NULL || r->status == 204))
        return -1;
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    remote_explain(r, &text);
    const bool is_missing =
        r->queue[0] != '\0' && span_equal_str(reply_text(r->reply, "title"), "no such queue");
    const bool is_misspelled = is_missing && add_near_queue(r->cli, r->queue, &text);
    cli_error(r->cli, "%s%s%.*s", what != NULL ? what : "", what != NULL ? ": " : "", (int)text.n,
              (const char *)text.p);
    buf_release(&text);
    if (is_missing && !is_misspelled && r->may_name_new_queue)
        command_suggest_creating(r->cli, r->queue);
    return remote_is_success(r) || r->is_too_long ? CLI_FAILED : remote_exit_code(r->status);
}

int remote_call(struct remote *r, const char *method, const char *what) {
    remote_run(r, method, 0);
    return remote_check(r, what);
}

int remote_take(struct remote *r, const char *method, const char *what, struct json **ret_reply) {
    int code = remote_call(r, method, what);
    if (code < 0) {
        *ret_reply = r->reply;
        r->reply = NULL;
    }
    return code;
}
