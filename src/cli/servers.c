#include "cli/servers.h"

#include "base/encoding.h"
#include "base/mem.h"
#include "cli/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* HOST:PORT, [V6]:PORT. */
static bool is_address(struct span text) {
    const uint8_t *colon = text.n > 0 ? memrchr(text.p, ':', text.n) : NULL;
    int64_t port;
    if (colon == NULL || colon == text.p || memchr(text.p, '/', text.n) != NULL ||
        memchr(text.p, '@', text.n) != NULL)
        return false;
    size_t host_n = (size_t)(colon - text.p);
    bool is_one_colon = memchr(text.p, ':', host_n) == NULL,
         is_v6 = text.p[0] == '[' && colon[-1] == ']';
    return (is_one_colon || is_v6) &&
           text_number(span_of(colon + 1, text.n - host_n - 1), 1, UINT16_MAX, &port) == OK;
}

static bool is_url(struct span text) {
    return (text.n > 7 && memcmp(text.p, "http://", 7) == 0) ||
           (text.n > 8 && memcmp(text.p, "https://", 8) == 0);
}

static struct span trim(const char *text, size_t n) {
    struct span entry = encoding_trim(span_of(text, n));
    while (entry.n > 0 && entry.p[entry.n - 1] == '/')
        entry.n--;
    return entry;
}

/* A URL may have commas in its password or path, so it ends only at a comma that another entry follows. */
static size_t entry_length(const char *text) {
    size_t n = strcspn(text, ",");
    bool may_have_commas = is_url(trim(text, n));
    while (may_have_commas && text[n] == ',') {
        size_t next_bytes = strcspn(text + n + 1, ",");
        struct span next = trim(text + n + 1, next_bytes);
        if (is_url(next) || is_address(next))
            break;
        n += 1 + next_bytes;
    }
    return n;
}

static bool add(struct servers *s, struct span entry) {
    if (s->count == SERVERS_MAX || !(is_url(entry) || is_address(entry)))
        return false;
    const char *scheme = is_url(entry) ? "" : "http://";
    size_t bytes = strlen(scheme) + entry.n + 1;
    char *url = s->urls[s->count++] = mem_alloc(bytes);
    (void)snprintf(url, bytes, "%s%.*s", scheme, (int)entry.n, (const char *)entry.p);
    return true;
}

struct servers *servers_parse(const char *text) {
    struct servers *s = mem_alloc(sizeof *s);
    for (;;) {
        size_t n = entry_length(text);
        if (!add(s, trim(text, n))) {
            servers_free(s);
            return NULL;
        }
        if (text[n] == '\0')
            return s;
        text += n + 1;
    }
}

void servers_free(struct servers *s) {
    for (unsigned i = 0; s != NULL && i < s->count; i++)
        free(s->urls[i]);
    free(s);
}

void servers_skip(struct servers *s, const char *failed) {
    if (s->urls[s->current] == failed)
        s->current = (s->current + 1) % s->count;
}
