#include "sources/postgres/connection.h"

#include "base/clock.h"
#include "base/mem.h"
#include "model/outbox/url.h"
#include "net/tls.h"
#include "sources/postgres/lookup.h"
#include "sources/transport.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* The server ends a statement before the client gives up, so that none stays behind a lock. A policy that would hide rows is an error. */
static const char transaction_settings[] =
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '15s'; "
    "SET LOCAL lock_timeout = '15s'; SET LOCAL row_security = off; ";
enum { SILENCE_MS = 20000, CONNECT_MS = 10000, WAIT_MS = 100 };

/* libpq ignores a file that does not exist, and then does not look into the user's home directory. */
#define NO_FILE "/dev/null/none"

/* libpq's messages have several lines. */
static bool fail_with(struct source_context *context, const char *message) {
    char text[SOURCE_TEXT_MAX] = "";
    size_t n = 0;
    for (const char *c = message; *c != '\0' && n < sizeof text; c++)
        if ((uint8_t)*c > ' ')
            text[n++] = *c;
        else if (n > 0 && text[n - 1] != ' ')
            text[n++] = ' ';
    n -= n > 0 && text[n - 1] == ' ';
    return source_fail(context, "%.*s", (int)n, text);
}

/* -- the URL ----------------------------------------------------------------------------------- */

static const char *parameter(const PQconninfoOption *url, const char *keyword) {
    while (url->keyword != NULL && strcmp(url->keyword, keyword) != 0)
        url++;
    return url->keyword != NULL ? url->val : NULL;
}

static bool is_one_of(const char *text, const char *const *list) {
    while (*list != NULL && strcmp(*list, text) != 0)
        list++;
    return *list != NULL;
}

static const char *ssl_mode(const struct source_config *config, const PQconninfoOption *url) {
    const char *mode = parameter(url, "sslmode");
    const bool has_tls_option =
        source_option(config, "tls-ca") || source_option(config, "tls-cert");
    return mode != NULL ? mode : has_tls_option ? "verify-full" : "prefer";
}

static bool check_parameters(struct source_context *context, const PQconninfoOption *url) {
    static const char *const accepted[] = {OUTBOX_URL_PARAMETERS, NULL};
    static const char *const without_tls[] = {"disable", "allow", "prefer", NULL};
    static const char *const with_tls[] = {"require", "verify-ca", "verify-full", NULL};
    for (const PQconninfoOption *o = url; o->keyword != NULL; o++)
        if (o->val != NULL && !is_one_of(o->keyword, accepted))
            return source_fail(
                context,
                "the URL must not have the parameter %s, only sslmode, channel_binding and "
                "target_session_attrs; a password or a certificate is an option that names a secret",
                o->keyword);
    if (!parameter(url, "user") || !parameter(url, "host") || !parameter(url, "dbname"))
        return source_fail(context,
                           "the URL must have the form postgres://USER@HOST[:PORT]/DATABASE");
    const char *mode = ssl_mode(context->config, url);
    if (!is_one_of(mode, with_tls) && !is_one_of(mode, without_tls))
        return source_fail(
            context, "sslmode must be disable, allow, prefer, require, verify-ca or verify-full");
    return transport_check(context, is_one_of(mode, with_tls));
}

/* NULL after source_fail(). */
static PQconninfoOption *parse_url(struct source_context *context) {
    char *error = NULL;
    PQconninfoOption *url = PQconninfoParse(context->config->url, &error);
    if (url == NULL) {
        (void)fail_with(context, error != NULL ? error : "out of memory");
        PQfreemem(error);
    } else if (!check_parameters(context, url)) {
        PQconninfoFree(url);
        url = NULL;
    }
    return url;
}

bool postgres_check(struct source_context *context) {
    PQconninfoOption *url = parse_url(context);
    const bool is_valid = url != NULL;
    PQconninfoFree(url);
    return is_valid;
}

/* -- connecting -------------------------------------------------------------------------------- */

enum { FILE_CA, FILE_CERTIFICATE, FILE_KEY, FILE_COUNT };

enum { FAILURES_MAX = 16 };

struct failure {
    char server[128], reason[SOURCE_TEXT_MAX];
};

/* The settings for libpq. Those of a server are added for each attempt. */
struct attempt {
    struct buf settings;
    int files[FILE_COUNT]; /* in memory; -1: none */
    struct failure failures[FAILURES_MAX];
    size_t failure_count;
};

/* A later value replaces an earlier one. */
static void add_setting(struct attempt *a, const char *keyword, struct span value) {
    buf_printf(&a->settings, " %s='", keyword);
    for (size_t i = 0; i < value.n; i++) {
        if (value.p[i] == '\'' || value.p[i] == '\\')
            buf_add_byte(&a->settings, '\\');
        buf_add_byte(&a->settings, value.p[i]);
    }
    buf_add_byte(&a->settings, '\'');
}

static void erase(struct buf *secret) {
    if (secret->p != NULL)
        explicit_bzero(secret->p, secret->cap);
    buf_release(secret);
}

/* libpq reads certificates only from files, and refuses a key that other users can read, as is usual for a mounted secret. */
static bool add_file(struct source_context *context, struct attempt *a, size_t file) {
    static const char *const options[FILE_COUNT] = {"tls-ca", "tls-cert", "tls-key"};
    static const char *const keywords[FILE_COUNT] = {"sslrootcert", "sslcert", "sslkey"};
    struct buf pem = {.max = SIZE_MAX};
    bool ok = source_secret(context, options[file], &pem);
    if (pem.n > 0) {
        const int fd = a->files[file] = memfd_create(options[file], MFD_CLOEXEC);
        if (fd < 0 || fchmod(fd, 0600) != 0 || write(fd, pem.p, pem.n) != (ssize_t)pem.n)
            ok = source_fail(context, "cannot pass the option %s to libpq: %s", options[file],
                             strerror(errno));
        char path[32];
        snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        add_setting(a, keywords[file], span_str(path));
    }
    erase(&pem);
    return ok;
}

/* Also sets everything that libpq would otherwise take from this process's environment or home directory to choose a server or to log in. */
static bool add_settings(struct source_context *context, const PQconninfoOption *url,
                         struct attempt *a) {
    buf_add_str(&a->settings,
                "application_name=nixie client_encoding=UTF8 options='' "
                "gssencmode=disable sslpassword=none passfile=" NO_FILE " sslrootcert=" NO_FILE
                " sslcert=" NO_FILE " sslkey=" NO_FILE " sslcrl=" NO_FILE);
    for (const PQconninfoOption *o = url; o->keyword != NULL; o++)
        if (o->val != NULL)
            add_setting(a, o->keyword, span_str(o->val));
    const char *mode = ssl_mode(context->config, url);
    add_setting(a, "sslmode", span_str(mode));
    if (strncmp(mode, "verify", strlen("verify")) == 0)
        add_setting(a, "sslrootcert", span_str(tls_system_ca_file()));
    for (size_t file = 0; file < FILE_COUNT; file++)
        if (!add_file(context, a, file))
            return false;
    struct buf password = {.max = SIZE_MAX};
    const bool ok = source_secret(context, "password", &password);
    add_setting(a, "password", buf_span(&password));
    erase(&password);
    return ok;
}

static bool await_connection(struct source_context *context, PGconn *pg, const char *host) {
    const int64_t deadline = clock_awake_ms() + CONNECT_MS;
    for (PostgresPollingStatusType status = PGRES_POLLING_WRITING; status != PGRES_POLLING_OK;) {
        if (PQstatus(pg) == CONNECTION_BAD)
            return fail_with(context, PQerrorMessage(pg));
        if (source_is_stopping(context) || clock_awake_ms() >= deadline)
            return source_fail(context, "the connection to %s timed out", host);
        struct pollfd socket = {.fd = PQsocket(pg),
                                .events = status == PGRES_POLLING_READING ? POLLIN : POLLOUT};
        if (poll(&socket, 1, WAIT_MS) > 0)
            status = PQconnectPoll(pg);
    }
    return true;
}

/* Keeps the current error, without libpq's long introduction. Addresses of a host that fail alike share an entry. */
static void note_failure(const struct source_context *context, struct attempt *a, const char *host,
                         const char *port) {
    const char *introduction_end = strstr(context->error, " failed: ");
    struct failure f;
    snprintf(f.server, sizeof f.server, "%s%s%s", host, port[0] != '\0' ? ":" : "", port);
    snprintf(f.reason, sizeof f.reason, "%s",
             introduction_end != NULL ? introduction_end + strlen(" failed: ") : context->error);
    for (size_t i = 0; i < a->failure_count; i++)
        if (strcmp(a->failures[i].server, f.server) == 0 &&
            strcmp(a->failures[i].reason, f.reason) == 0)
            return;
    if (a->failure_count < FAILURES_MAX)
        a->failures[a->failure_count++] = f;
}

/* Shortens the longest reasons until all servers fit. */
static void report_failures(struct source_context *context, const struct attempt *a) {
    struct buf text = {.max = SIZE_MAX};
    size_t reason_max = POSTGRES_ERROR_BYTES_MAX;
    do {
        buf_clear(&text);
        for (size_t i = 0; i < a->failure_count; i++) {
            buf_printf(&text, "%s%s: ", i > 0 ? "; " : "", a->failures[i].server);
            buf_add_span(&text, span_cut_utf8(span_str(a->failures[i].reason), reason_max));
        }
    } while (text.n > POSTGRES_ERROR_BYTES_MAX && reason_max-- > 0);
    (void)source_fail(context, "%.*s", (int)text.n, text.p);
    buf_release(&text);
}

/* Tries each address of the host, which may also be the folder of a Unix socket. NULL after source_fail(). */
static PGconn *connect_host(struct source_context *context, struct attempt *a, const char *host,
                            const char *port) {
    struct host_addresses addresses = {.count = 1};
    if (host[0] != '/' && !postgres_look_up(context, host, &addresses)) {
        note_failure(context, a, host, port);
        return NULL;
    }
    const size_t common_bytes = a->settings.n;
    for (size_t i = 0; i < addresses.count; i++) {
        add_setting(a, "host", span_str(host));
        add_setting(a, "hostaddr", span_str(addresses.items[i]));
        add_setting(a, "port", span_str(port));
        buf_add_byte(&a->settings, '\0');
        PGconn *pg = PQconnectStart((const char *)a->settings.p);
        a->settings.n = common_bytes;
        if (await_connection(context, pg, host))
            return pg;
        note_failure(context, a, host, port);
        PQfinish(pg);
    }
    return NULL;
}

/* libpq would try the hosts of a list itself, but has no time limit for each unless it blocks. A single port applies to all. */
static PGconn *connect_any_host(struct source_context *context, const PQconninfoOption *url,
                                struct attempt *a) {
    char *hosts = mem_strdup(parameter(url, "host")), *next_host = hosts;
    char *ports = mem_strdup(parameter(url, "port") ? parameter(url, "port") : ""),
         *next_port = ports;
    PGconn *pg = NULL;
    for (const char *port = ""; pg == NULL && next_host != NULL;) {
        port = next_port != NULL ? strsep(&next_port, ",") : port;
        pg = connect_host(context, a, strsep(&next_host, ","), port);
    }
    if (pg == NULL && a->failure_count > 1)
        report_failures(context, a);
    free(ports);
    free(hosts);
    return pg;
}

static void ignore_notice(void *argument, const char *message) {
    (void)argument, (void)message;
}

struct postgres *postgres_connect(struct source_context *context) {
    PQconninfoOption *url = parse_url(context);
    if (url == NULL)
        return NULL;
    struct attempt a = {.settings.max = SIZE_MAX, .files = {-1, -1, -1}};
    PGconn *pg = add_settings(context, url, &a) ? connect_any_host(context, url, &a) : NULL;
    const bool verifies_server = strcmp(ssl_mode(context->config, url), "verify-full") == 0;
    for (size_t i = 0; i < FILE_COUNT; i++)
        if (a.files[i] >= 0)
            close(a.files[i]);
    erase(&a.settings);
    PQconninfoFree(url);
    if (pg == NULL)
        return NULL;
    PQsetNoticeProcessor(pg, ignore_notice, NULL);
    (void)PQsetnonblocking(pg, 1);
    struct postgres *c = mem_alloc(sizeof *c);
    *c = (struct postgres){.context = context, .pg = pg, .verifies_server = verifies_server};
    return c;
}

void postgres_close(struct postgres *c) {
    PQfinish(c->pg);
    free(c);
}

/* -- statements -------------------------------------------------------------------------------- */

/* Sends and receives until PQgetResult would not block. */
static bool await_result(struct postgres *c) {
    for (int64_t deadline = clock_awake_ms() + SILENCE_MS;;) {
        const int unsent = PQflush(c->pg);
        if (unsent < 0)
            return fail_with(c->context, PQerrorMessage(c->pg));
        if (unsent == 0 && !PQisBusy(c->pg))
            return true;
        if (source_is_stopping(c->context))
            return source_fail(c->context, "interrupted during a statement");
        struct pollfd socket = {.fd = PQsocket(c->pg),
                                .events = unsent ? POLLIN | POLLOUT : POLLIN};
        if (poll(&socket, 1, WAIT_MS) > 0)
            deadline = clock_awake_ms() + SILENCE_MS;
        else if (clock_awake_ms() >= deadline)
            return source_fail(c->context, "the database has not answered for %d seconds",
                               SILENCE_MS / 1000);
        if (socket.revents != 0 && !PQconsumeInput(c->pg))
            return fail_with(c->context, PQerrorMessage(c->pg));
    }
}

static bool check_result(struct postgres *c, const PGresult *result) {
    if (PQresultStatus(result) == PGRES_TUPLES_OK || PQresultStatus(result) == PGRES_COMMAND_OK)
        return true;
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    snprintf(c->sqlstate, sizeof c->sqlstate, "%s", sqlstate != NULL ? sqlstate : "");
    return fail_with(c->context, message != NULL ? message : PQresultErrorMessage(result));
}

/* The statements travel as one message, so a connection that freezes cannot leave their transaction open. */
bool postgres_send(struct postgres *c, const char *comment, struct span statements) {
    struct buf text = {.max = SIZE_MAX};
    buf_add_str(&text, comment);
    buf_add_str(&text, transaction_settings);
    buf_add_span(&text, statements);
    buf_add_byte(&text, '\0');
    c->sqlstate[0] = '\0';
    const bool ok =
        PQsendQuery(c->pg, (const char *)text.p) || fail_with(c->context, PQerrorMessage(c->pg));
    buf_release(&text);
    return ok;
}

PGresult *postgres_receive(struct postgres *c) {
    bool ok = true;
    PGresult *last = NULL;
    for (PGresult *next; ok && (ok = await_result(c)) && (next = PQgetResult(c->pg)) != NULL;) {
        PQclear(last);
        last = next;
        ok = check_result(c, last);
    }
    if (ok)
        return last;
    PQclear(last);
    return NULL;
}

bool postgres_recover(struct postgres *c) {
    if (c->sqlstate[0] == '\0')
        return false;
    for (PGresult *next; await_result(c); PQclear(next))
        if ((next = PQgetResult(c->pg)) == NULL)
            return PQtransactionStatus(c->pg) == PQTRANS_IDLE;
    return false;
}

static void add_quoted(struct span text, uint8_t quote, bool escapes_backslash, struct buf *out) {
    buf_add_byte(out, quote);
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == quote || (escapes_backslash && text.p[i] == '\\'))
            buf_add_byte(out, text.p[i]);
        buf_add_byte(out, text.p[i]);
    }
    buf_add_byte(out, quote);
}

void postgres_add_identifier(struct span name, struct buf *out) {
    add_quoted(name, '"', false, out);
}

/* The form E'' means the same with either value of standard_conforming_strings. */
void postgres_add_literal(struct span text, struct buf *out) {
    buf_add_byte(out, 'E');
    add_quoted(text, '\'', true, out);
}
