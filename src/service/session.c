#include "service/session.h"

#include "base/hash.h"
#include "base/hmac.h"
#include "base/number.h"
#include "engine/tokens.h"
#include "service/identity.h"
#include "service/service.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

enum { SIGNATURE_BYTES = 16, NAME_BYTES = 4 };

static void sign(const struct identities *i, const char *text, unsigned bytes, char *ret_hex) {
    uint8_t digest[HMAC_BYTES];
    assert(bytes <= sizeof digest);
    hmac_sha256(span_str(i->token), (struct span[]){span_str(text)}, 1, digest);
    for (unsigned at = 0; at < bytes; at++)
        number_put_hex(digest[at], 2, ret_hex + (size_t)2 * at);
    ret_hex[(size_t)2 * bytes] = '\0';
}

/* "END.SIGNATURE", or "END.ID.SIGNATURE" for a named token. `end` is in seconds since the epoch. */
static struct session_cookie make(const struct identities *i, uint64_t end,
                                  const struct principal *p) {
    struct session_cookie c = {0};
    char id[24] = "", text[56], name[2 * NAME_BYTES + 1], hex[2 * SIGNATURE_BYTES + 1];
    sign(i, "name", NAME_BYTES, name);
    snprintf(c.name, sizeof c.name, "nixie-%s", name);
    if (p->kind == PRINCIPAL_NAMED_TOKEN)
        snprintf(id, sizeof id, ".%" PRIu64, p->credential);
    snprintf(text, sizeof text, "session %" PRIu64 "%s", end, id);
    sign(i, text, SIGNATURE_BYTES, hex);
    snprintf(c.value, sizeof c.value, "%" PRIu64 "%s.%s", end, id, hex);
    return c;
}

static uint64_t id_of(const struct session_cookie *c) {
    return hash64(span_str(c->value), 0);
}

struct session_cookie session_begin(const struct service *s, const struct principal *p,
                                    int64_t now) {
    /* A session that began and ended within this second had the same cookie. */
    for (uint64_t end = (uint64_t)(now / 1000) + SESSION_SECONDS;; end--) {
        const struct session_cookie c = make(s->identities, end, p);
        if (!engine_session_has_ended(s->engine, id_of(&c)))
            return c;
    }
}

/* The next "name=value" of the header. */
static bool next_cookie(struct span *rest, struct span *ret_name, struct span *ret_value) {
    while (rest->n > 0 && (*rest->p == ' ' || *rest->p == ';'))
        *rest = span_of(rest->p + 1, rest->n - 1);
    if (rest->n == 0)
        return false;
    const uint8_t *end = memchr(rest->p, ';', rest->n);
    struct span one = span_of(rest->p, end != NULL ? (size_t)(end - rest->p) : rest->n);
    const uint8_t *mark = memchr(one.p, '=', one.n);
    size_t name = mark != NULL ? (size_t)(mark - one.p) : one.n;
    *ret_name = span_of(one.p, name);
    *ret_value = mark != NULL ? span_of(mark + 1, one.n - name - 1) : span_of(NULL, 0);
    *rest = span_of(rest->p + one.n, rest->n - one.n);
    return true;
}

/* Removes a number and the period after it. */
static bool next_number(struct span *rest, uint64_t max, uint64_t *ret) {
    const uint8_t *period = rest->n > 0 ? memchr(rest->p, '.', rest->n) : NULL;
    if (period == NULL)
        return false;
    struct span digits = span_of(rest->p, (size_t)(period - rest->p));
    *rest = span_of(period + 1, rest->n - digits.n - 1);
    return number_parse(digits, max, ret);
}

static struct principal verify(struct service *s, struct span value, int64_t now) {
    const struct principal none = {0};
    struct span rest = value;
    uint64_t end, id;
    if (!next_number(&rest, INT64_MAX / 1000, &end) || end <= (uint64_t)(now / 1000))
        return none;
    struct principal p = authenticate_token(s, span_str(s->identities->token), now);
    if (next_number(&rest, UINT64_MAX, &id)) {
        const struct token *t = engine_token(s->engine, id);
        if (t == NULL)
            return none;
        p = (struct principal){
            .kind = PRINCIPAL_NAMED_TOKEN, .credential = id, .expires_at = t->expires_at};
    }
    if (p.expires_at == 0 || p.expires_at > (int64_t)end * 1000)
        p.expires_at = (int64_t)end * 1000;
    const struct session_cookie c = make(s->identities, end, &p);
    p.session = id_of(&c);
    bool is_signed = value.n == strlen(c.value) && CRYPTO_memcmp(value.p, c.value, value.n) == 0;
    return is_signed && principal_is_valid(s, &p, now) ? p : none;
}

struct principal session_authenticate(struct service *s, struct span cookies, int64_t now) {
    struct principal p = {0};
    struct span name, value;
    const struct session_cookie own = make(s->identities, 0, &p);
    while (p.kind == PRINCIPAL_NONE && next_cookie(&cookies, &name, &value)) {
        if (span_equal_str(name, own.name))
            p = verify(s, value, now);
    }
    return p;
}
