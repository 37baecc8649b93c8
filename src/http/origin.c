#include "http/origin.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

static bool is_same(struct span a, struct span b) {
    if (a.n != b.n || a.n == 0)
        return a.n == b.n;
    assert(a.p != NULL && b.p != NULL);
    return strncasecmp((const char *)a.p, (const char *)b.p, a.n) == 0;
}

static bool is_word(struct span text, const char *word) {
    return is_same(text, span_str(word));
}

/* Characters, a bit for each: those below 64, and the others of ASCII. */
struct characters {
    uint64_t low, high;
};
#define BIT(c) (UINT64_C(1) << ((c)&63))
#define DIGITS (UINT64_C(0x3ff) << '0')
#define LETTERS (UINT64_C(0x3ffffff) * (BIT('A') | BIT('a')))

static const struct characters of_names = {
    .low = DIGITS | BIT('-') | BIT('.') | BIT('%') | BIT('!') | BIT('$') | BIT('&') | BIT('\'') |
           BIT('(') | BIT(')') | BIT('*') | BIT('+') | BIT(',') | BIT(';') | BIT('='),
    .high = LETTERS | BIT('_') | BIT('~'),
};
static const struct characters of_brackets = {.low = DIGITS | BIT(':') | BIT('.'), .high = LETTERS};

static bool is_of(struct span text, struct characters wanted) {
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (((c < 64 ? wanted.low : wanted.high) & BIT(c)) == 0 || c >= 128)
            return false;
    }
    return true;
}

/* Splits NAME[:PORT] (RFC 3986: host and port of an authority); false when it is none. A name in
 * brackets keeps them. */
static bool split_host(struct span host, struct span *ret_name) {
    struct span name = host;
    const uint8_t *end = host.n > 0 && host.p[0] == '[' ? memchr(host.p, ']', host.n) : NULL;
    if (end != NULL)
        name.n = (size_t)(end - host.p) + 1;
    else
        for (name.n = 0; name.n < host.n && host.p[name.n] != ':';)
            name.n++;
    struct span port = span_of(host.p + name.n, host.n - name.n);
    for (size_t i = 0; i < port.n; i++) {
        if (i == 0 ? port.p[i] != ':' : port.p[i] < '0' || port.p[i] > '9')
            return false;
    }
    *ret_name = name;
    if (end != NULL)
        return name.n > 2 && is_of(span_of(name.p + 1, name.n - 2), of_brackets);
    return name.n > 0 && is_of(name, of_names);
}

/* -- whom it asks ---------------------------------------------------------------------------- */

static bool ends_with(struct span text, const char *end) {
    size_t n = strlen(end);
    return text.n >= n && is_word(span_of(text.p + text.n - n, n), end);
}

/* 127.0.0.0/8 in its usual form: 127.0.0.1.example.org is somebody's name. */
static bool is_loopback_address(struct span name) {
    size_t dots = 0;
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] != '.' && (name.p[i] < '0' || name.p[i] > '9'))
            return false;
        dots += name.p[i] == '.';
    }
    return dots == 3 && name.n > 4 && memcmp(name.p, "127.", 4) == 0;
}

/* This machine's, or one without a dot, which is looked up nearby (a hosts file, a container's
 * network): nobody can register it and have it lead here. */
static bool is_near(struct span name) {
    if (name.n > 1 && name.p[name.n - 1] == '.')
        name.n--; /* as a whole name is written */
    if (name.p[0] == '[')
        return is_word(name, "[::1]");
    return memchr(name.p, '.', name.n) == NULL || is_loopback_address(name) ||
           ends_with(name, ".localhost");
}

static bool is_listed(struct span name, const char *names) {
    while (*names != '\0') {
        struct span one = span_of(names, strcspn(names, ","));
        names += one.n + (names[one.n] == ',');
        if (is_same(name, one))
            return true;
    }
    return false;
}

/* -- whose page asks ------------------------------------------------------------------------- */

/* A page of this server's own, or one that is served under a name of its. */
static bool is_own(const struct origin_rules *rules, struct span origin, struct span host) {
    static const char *const schemes[] = {"http://", "https://"};
    for (size_t i = 0; i < 2; i++) {
        size_t n = strlen(schemes[i]);
        if (origin.n < n || !is_word(span_of(origin.p, n), schemes[i]))
            continue;
        struct span from = span_of(origin.p + n, origin.n - n), name;
        return is_same(from, host) ||
               (rules->names != NULL && split_host(from, &name) && is_listed(name, rules->names));
    }
    return false;
}

/* Sent by a browser for a page of another origin. Following a link is none of that page's business:
 * it sees nothing of the reply. */
static bool is_foreign(const struct origin_rules *rules, const struct request *r) {
    bool is_read = r->method == METHOD_GET || r->method == METHOD_HEAD;
    if (is_read && is_word(r->fetch_mode, "navigate"))
        return false;
    if (r->fetch_site.p != NULL)
        return !is_word(r->fetch_site, "same-origin") && !is_word(r->fetch_site, "none");
    return r->origin.p != NULL && !is_own(rules, r->origin, r->host);
}

bool origin_is_good(const struct origin_rules *rules, const struct request *r,
                    struct request_failure *ret_failure) {
    struct span name = {0};
    *ret_failure = (struct request_failure){.status = 400};
    if (r->host.p == NULL && !r->is_http_1_0) {
        ret_failure->detail = "HTTP/1.1 requires the Host header";
        return false;
    }
    if (r->host.p != NULL && !split_host(r->host, &name)) {
        ret_failure->detail = "the header Host is not NAME or NAME:PORT";
        return false;
    }
    ret_failure->status = 403;
    if (name.n > 0 && rules->names != NULL && !is_near(name) && !is_listed(name, rules->names)) {
        ret_failure->detail =
            "the Host header is not allowed: use localhost, 127.0.0.1, [::1] or a name listed in --http-names";
        return false;
    }
    if (!rules->asks_for_token && is_foreign(rules, r)) {
        ret_failure->detail =
            "cross-origin requests are refused because the server has no token: set --token-file";
        return false;
    }
    return true;
}
