#include "sources/pubsub/credentials.h"

#include "base/clock.h"
#include "base/glob.h"
#include "base/json_member.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <sys/param.h>

#define SCOPE "https://www.googleapis.com/auth/pubsub"
#define MONITORING_SCOPE "https://www.googleapis.com/auth/monitoring.read"
#define GRANT "urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer"

enum { LIFETIME_SECONDS = 3600, SILENCE_SECONDS_MAX = 30, REPLY_BYTES_MAX = 64 * 1024 };

static void erase(struct buf *b) {
    if (b->n > 0)
        explicit_bzero(b->p, b->n);
    buf_release(b);
    buf_init(b, SIZE_MAX);
}

void access_token_release(struct access_token *t) {
    erase(&t->text);
}

/* -- the assertion, a JSON Web Token (RFC 7523) ---------------------------------------------- */

static void add_base64url(struct span bytes, struct buf *out) {
    size_t i = out->n;
    base64_encode(bytes, out);
    for (; i < out->n && out->p[i] != '='; i++)
        out->p[i] = out->p[i] == '+' ? '-' : out->p[i] == '/' ? '_' : out->p[i];
    out->n = i;
}

static void add_header_and_claims(const struct json *key, const char *scope, struct buf *out) {
    const uint64_t now = (uint64_t)clock_now_ms() / 1000;
    struct buf text;
    struct json_writer w;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_text(&w, "alg", span_str("RS256"));
    member_put_text(&w, "typ", span_str("JWT"));
    if (member_text(key, "private_key_id").n > 0)
        member_put_text(&w, "kid", member_text(key, "private_key_id"));
    json_end(&w, '}');
    add_base64url(buf_span(&text), out);
    buf_add_byte(out, '.');

    buf_clear(&text);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_text(&w, "iss", member_text(key, "client_email"));
    member_put_text(&w, "scope", span_str(scope));
    member_put_text(&w, "aud", member_text(key, "token_uri"));
    member_put_number(&w, "iat", now);
    member_put_number(&w, "exp", now + LIFETIME_SECONDS);
    json_end(&w, '}');
    add_base64url(buf_span(&text), out);
    buf_release(&text);
}

/* Signs the text of `out` from `start` on. False if `pem` is not an RSA key. */
static bool add_signature(struct span pem, size_t start, struct buf *out) {
    char passphrase[] = ""; /* with NULL, OpenSSL would prompt on the terminal */
    uint8_t signature[1024];
    size_t n = sizeof signature;
    BIO *input = BIO_new_mem_buf(pem.p, (int)pem.n);
    EVP_PKEY *key = input ? PEM_read_bio_PrivateKey(input, NULL, NULL, passphrase) : NULL;
    EVP_MD_CTX *digest = EVP_MD_CTX_new();
    bool ok = key != NULL && digest != NULL && EVP_PKEY_is_a(key, "RSA") &&
              EVP_DigestSignInit(digest, NULL, EVP_sha256(), NULL, key) == 1 &&
              EVP_DigestSign(digest, signature, &n, out->p + start, out->n - start) == 1;
    if (ok) {
        buf_add_byte(out, '.');
        add_base64url(span_of(signature, n), out);
    }
    EVP_MD_CTX_free(digest);
    EVP_PKEY_free(key);
    BIO_free(input);
    ERR_clear_error();
    return ok;
}

/* -- the exchange ---------------------------------------------------------------------------- */

static bool read_token(struct access_token *t, const struct rest_request *r) {
    struct source_context *context = r->client->context;
    if (r->status == 0) {
        transport_fail(context, r->code, r->error);
        return source_fail(context, "cannot get an access token: %s", context->error);
    }
    struct span token = member_text(r->reply, "access_token");
    if (r->status != 200 || token.n == 0 || !rest_is_visible_ascii(token)) {
        struct span reason = member_text(r->reply, "error_description");
        reason = reason.n > 0 ? reason : member_text(r->reply, "error");
        reason = reason.n > 0 ? span_cut_utf8(reason, 300) : span_str("no token in the reply");
        return source_fail(context, "cannot get an access token: HTTP status %ld: %.*s", r->status,
                           (int)reason.n, reason.p);
    }
    const struct json *lifetime = json_get(r->reply, "expires_in");
    int64_t seconds = json_is(lifetime, JSON_INTEGER) ? json_integer(lifetime) : LIFETIME_SECONDS;
    t->renew_at = clock_awake_ms() + MAX(MIN(seconds, LIFETIME_SECONDS), 0) * 1000 / 2;
    buf_add_span(&t->text, token);
    return true;
}

static bool exchange(struct access_token *t, struct rest_client *client, const struct json *key,
                     bool requires_tls) {
    struct source_context *context = client->context;
    const char *secret = source_option(context->config, "credentials");
    struct span uri = member_text(key, "token_uri");
    if (member_text(key, "client_email").n == 0 || uri.n == 0 || !rest_is_visible_ascii(uri))
        return source_fail(
            context,
            "the secret %s must be a service account's key file in UTF-8: JSON with client_email, private_key and token_uri",
            secret);
    if (requires_tls && !glob_match(span_str("https://*"), uri))
        return source_fail(context, "the token_uri of the secret %s must use HTTPS", secret);

    struct rest_request *r = rest_request_new(client, "the token request", REPLY_BYTES_MAX);
    buf_add_str(&r->body, "grant_type=" GRANT "&assertion=");
    size_t start = r->body.n;
    add_header_and_claims(key, t->includes_monitoring ? SCOPE " " MONITORING_SCOPE : SCOPE,
                          &r->body);
    bool ok =
        add_signature(member_text(key, "private_key"), start, &r->body) ||
        source_fail(context,
                    "the private_key of the secret %s is not an unencrypted RSA key in PEM format",
                    secret);
    if (ok) {
        rest_request_start(r, (const char *)uri.p, SILENCE_SECONDS_MAX);
        rest_request_wait(r);
        ok = read_token(t, r);
    }
    rest_request_free(r);
    return ok;
}

bool access_token_refresh(struct access_token *t, struct rest_client *client, bool requires_tls) {
    struct source_context *context = client->context;
    if (clock_awake_ms() < t->renew_at)
        return true;
    erase(&t->text);
    if (source_option(context->config, "credentials") == NULL)
        return source_secret(context, "token", &t->text) &&
               (rest_is_visible_ascii(buf_span(&t->text)) ||
                source_fail(context, "the secret %s must contain only an access token",
                            source_option(context->config, "token")));
    struct buf text;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    bool ok = source_secret(context, "credentials", &text);
    struct json *key = ok ? json_parse(buf_span(&text), &error) : NULL;
    ok = ok && exchange(t, client, key, requires_tls);
    json_free(key);
    erase(&text);
    return ok;
}
