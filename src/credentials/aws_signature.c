#include "credentials/aws_signature.h"

#include "base/percent.h"
#include "wire/sqs/sign.h"

#include <stdio.h>
#include <time.h>

struct scope {
    char stamp[20], text[160];
};

static struct scope scope_of(const struct aws_signer *signer) {
    struct scope s;
    struct tm tm;
    const time_t seconds = signer->now / 1000;
    if (gmtime_r(&seconds, &tm) == NULL ||
        strftime(s.stamp, sizeof s.stamp, "%Y%m%dT%H%M%SZ", &tm) == 0)
        s.stamp[0] = '\0';
    snprintf(s.text, sizeof s.text, "%.8s/%s/%s/aws4_request", s.stamp, signer->region,
             signer->service);
    return s;
}

/* Releases the canonical request. */
static struct hex_digest sign(const struct aws_signer *signer, const struct scope *scope,
                              struct buf *canonical) {
    uint8_t key[SIGN_KEY_BYTES];
    sign_key(signer->secret, span_str(scope->text), key);
    const struct hex_digest signature =
        sign_request(key, scope->stamp, span_str(scope->text), buf_span(canonical));
    explicit_bzero(key, sizeof key);
    buf_release(canonical);
    return signature;
}

void aws_sign_post(const struct aws_signer *signer, const struct aws_post *post, struct buf *out) {
    const struct scope scope = scope_of(signer);
    const struct {
        const char *name;
        struct span value;
    } headers[] = {{"content-type", span_str(post->content_type)},
                   {"host", post->host},
                   {"x-amz-date", span_str(scope.stamp)},
                   {"x-amz-security-token", signer->token},
                   {"x-amz-target", span_str(post->target)}};
    struct buf canonical = {.max = SIZE_MAX}, names = {.max = SIZE_MAX};
    buf_printf(&canonical, "POST\n%.*s\n\n", (int)post->path.n, post->path.p);
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        const struct span value = headers[i].value;
        if (value.n == 0)
            continue;
        buf_printf(&names, "%s%s", names.n > 0 ? ";" : "", headers[i].name);
        buf_printf(&canonical, "%s:%.*s\n", headers[i].name, (int)value.n, value.p);
        buf_printf(out, "%s:%.*s", headers[i].name, (int)value.n, value.p);
        buf_add_byte(out, '\0');
    }
    const struct hex_digest body = sign_hash(post->body);
    buf_printf(&canonical, "\n%.*s\n%s", (int)names.n, names.p, body.text);
    const struct hex_digest signature = sign(signer, &scope, &canonical);
    buf_printf(
        out, "authorization: AWS4-HMAC-SHA256 Credential=%.*s/%s, SignedHeaders=%.*s, Signature=%s",
        (int)signer->key_id.n, signer->key_id.p, scope.text, (int)names.n, names.p, signature.text);
    buf_add_byte(out, '\0');
    buf_release(&names);
}

void aws_msk_url(const struct aws_signer *signer, struct buf *url) {
    const struct scope scope = scope_of(signer);
    struct buf canonical = {.max = SIZE_MAX};
    buf_printf(url, "https://kafka.%s.amazonaws.com/?", signer->region);
    const size_t query = url->n; /* its parameters are in canonical order */
    buf_add_str(
        url, "Action=kafka-cluster%3AConnect&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=");
    percent_encode(signer->key_id, url);
    buf_add_str(url, "%2F");
    percent_encode(span_str(scope.text), url);
    buf_printf(url, "&X-Amz-Date=%s&X-Amz-Expires=%d", scope.stamp, MSK_TOKEN_LIFETIME_MS / 1000);
    if (signer->token.n > 0) {
        buf_add_str(url, "&X-Amz-Security-Token=");
        percent_encode(signer->token, url);
    }
    buf_add_str(url, "&X-Amz-SignedHeaders=host");
    const struct hex_digest empty = sign_hash(span_str(""));
    buf_printf(&canonical, "GET\n/\n%.*s\nhost:kafka.%s.amazonaws.com\n\nhost\n%s",
               (int)(url->n - query), url->p + query, signer->region, empty.text);
    const struct hex_digest signature = sign(signer, &scope, &canonical);
    buf_printf(url, "&X-Amz-Signature=%s&User-Agent=nixie%%2F" NIXIE_VERSION, signature.text);
}
