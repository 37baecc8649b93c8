#include "diagnosis/fingerprint/host.h"

#include "base/ascii.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "model/dialect/text.h"

static bool is_one_of(uint8_t c, const char *set) {
    return c != 0 && strchr(set, c) != NULL;
}

static bool is_name_byte(uint8_t c) {
    return is_letter(c) || is_digit(c) || c == '_' || c == '-' || c == '.';
}

static bool is_word_of(struct span word, const char *const *words) {
    for (; *words != NULL; words++)
        if (word.n == strlen(*words) && span_starts_with_nocase(word, *words))
            return true;
    return false;
}

static struct span leading_word(struct span text) {
    size_t n = 0;
    while (n < text.n && is_name_byte(text.p[n]))
        n++;
    return span_of(text.p, n);
}

/* A name, or an IPv6 address in brackets. Empty if a mask or an ellipsis hides a part of it. */
static struct span leading_host(struct span text) {
    struct span host = leading_word(text);
    if (span_starts_with(text, "[")) {
        size_t n = 1;
        while (n < text.n && (is_hex(text.p[n]) || text.p[n] == ':'))
            n++;
        host.n = n < text.n && text.p[n] == ']' ? n + 1 : 0;
    }
    if (span_starts_with(text_skip(text, host.n), "[") || text_contains(host, ".."))
        return (struct span){0};
    host.n -= span_ends_with(host, ".");
    return host.n <= HOST_BYTES_MAX ? host : (struct span){0};
}

/* False for the rest of an IPv6 address. */
static bool begins_with_port(struct span text) {
    size_t n = 1;
    while (n < text.n && is_digit(text.p[n]))
        n++;
    const size_t next = n + (n < text.n && text.p[n] == ':');
    return n > 1 && text.p[0] == ':' &&
           !(next < text.n && (is_hex(text.p[next]) || text.p[next] == ':'));
}

/* `url` begins after "://". A password can contain any character, so in "ann:12/3@shop.example" the host is uncertain. */
static struct span host_of_url(struct span url) {
    url = text_before(text_before(url, " "), "\n");
    const struct span authority = text_before(text_before(text_before(url, "/"), "?"), "#");
    const uint8_t *at = authority.n > 0 ? memrchr(authority.p, '@', authority.n) : NULL;
    if (text_contains(authority, ":") && text_contains(text_skip(url, authority.n), "@"))
        return (struct span){0};
    return leading_host(text_skip(authority, at != NULL ? (size_t)(at + 1 - authority.p) : 0));
}

/* The words before a position. */
struct context {
    struct span last, before_last;
};

/* In "url": "...", the error quotes some data. `word` is from a context, so more text follows it. */
static bool is_member_name(struct span word) {
    return word.n > 0 && is_one_of(word.p[word.n], "\"'\\");
}

/* for url: URL, Get "URL", request to URL, [GET] to [URL]. */
static bool introduces_url(struct context c) {
    static const char *const subjects[] = {"url", "uri",   "request", "connect", "get", "post",
                                           "put", "patch", "delete",  "head",    NULL};
    static const char *const links[] = {"to", "for", NULL};
    const struct span subject = is_word_of(c.last, links) ? c.before_last : c.last;
    return is_word_of(subject, subjects) && !is_member_name(subject);
}

/* host='NAME', host name "NAME", server at "NAME", connect to NAME:PORT, connect to host NAME:PORT. */
static bool introduces_name(struct context c, bool is_quoted, bool has_port) {
    static const char *const host[] = {"host", NULL}, *const links[] = {"to", NULL};
    if (is_word_of(c.last, host))
        return !is_member_name(c.last);
    if (is_word_of(c.last, links))
        return has_port && span_starts_with_nocase(c.before_last, "connect");
    return is_quoted && ((is_word_of(c.before_last, host) && span_equal_str(c.last, "name")) ||
                         (span_equal_str(c.before_last, "server") && span_equal_str(c.last, "at")));
}

struct span host_find(struct span message) {
    message = span_cut_utf8(message, FINGERPRINT_MESSAGE_MAX);
    struct context context = {0};
    for (size_t at = 0; at < message.n; at++) {
        if (!is_name_byte(message.p[at]))
            continue;
        const struct span rest = text_skip(message, at), word = leading_word(rest);
        const struct span after = text_skip(rest, word.n);
        if (span_starts_with(after, "://")) {
            if (introduces_url(context))
                return host_of_url(text_skip(after, strlen("://")));
        } else if (context.last.n > 0 && after.n > 0) {
            const bool is_quoted = after.p[0] == message.p[at - 1] && is_one_of(after.p[0], "\"'");
            const bool has_port = begins_with_port(after);
            if ((is_quoted || has_port) && introduces_name(context, is_quoted, has_port) &&
                leading_host(rest).n > 0)
                return leading_host(rest);
        }
        context = (struct context){word, context.last};
        at += word.n;
    }
    return (struct span){0};
}

struct span host_check(struct span text) {
    return leading_host(text).n == text.n ? text : (struct span){0};
}

bool host_is_in(struct span text, struct span host) {
    const uint8_t *start = text.p;
    for (const uint8_t *p; text.n > 0 && (p = memmem(text.p, text.n, host.p, host.n)) != NULL;) {
        text = text_skip(text, (size_t)(p - text.p));
        if ((p == start || !is_name_byte(p[-1])) && span_equal(leading_host(text), host))
            return true;
        text = text_skip(text, 1);
    }
    return false;
}
