#include "credentials/google_file.h"

#include "base/base64.h"
#include "base/clock.h"
#include "base/encoding.h"
#include "base/json_member.h"
#include "credentials/oauth2.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

enum { ASSERTION_SECONDS = 3600 };
enum { LIFETIME_SECONDS_MIN = 600, LIFETIME_SECONDS_DEFAULT = 3600, LIFETIME_SECONDS_MAX = 43200 };

static const struct login_type {
    const char *name;
    const char *required[4];
    const char *url_member, *default_url;
} login_types[] = {
    [GOOGLE_SERVICE_ACCOUNT] = {"service_account",
                                {"client_email", "private_key", "token_uri"},
                                "token_uri",
                                NULL},
    [GOOGLE_AUTHORIZED_USER] = {"authorized_user",
                                {"client_id", "client_secret", "refresh_token"},
                                "token_uri",
                                "https://oauth2.googleapis.com/token"},
    [GOOGLE_EXTERNAL_ACCOUNT] = {"external_account",
                                 {"audience", "subject_token_type", "token_url"},
                                 "token_url",
                                 NULL},
};

/* NULL if the member is missing or empty. */
static const char *text_of(const struct json *object, const char *name) {
    const char *text = (const char *)member_text(object, name).p;
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static bool check_url(struct credential_fetch *f, const char *name, const char *member,
                      const char *url, bool requires_tls) {
    return oauth2_check_url(f, credential_printf(f, "the %s in %s", member, name), url,
                            requires_tls);
}

/* -- external accounts ----------------------------------------------------------------------- */

static bool read_headers(struct credential_fetch *f, const char *name, const struct json *headers,
                         struct google_file *file) {
    bool ok = headers == NULL ||
              (json_is(headers, JSON_OBJECT) && json_count(headers) <= CREDENTIAL_HEADERS_MAX);
    for (size_t i = 0; ok && i < json_count(headers); i++) {
        const struct json *value = json_member_at(headers, i);
        ok = json_is(value, JSON_STRING);
        if (!ok)
            break;
        file->subject_headers[i] =
            credential_printf(f, "%s: %s", (const char *)json_name_at(headers, i).p,
                              (const char *)json_string(value).p);
        credential_hide(f, json_string(value));
        ok = strpbrk(file->subject_headers[i], "\r\n") == NULL;
    }
    return ok || credential_fail(f, "credential_source.headers in %s must be at most %d strings",
                                 name, CREDENTIAL_HEADERS_MAX);
}

static bool read_subject_source(struct credential_fetch *f, const char *name,
                                struct google_file *file) {
    static const char *const unsupported[] = {"executable", "environment_id", "certificate"};
    const struct json *source = json_get(file->account, "credential_source"),
                      *format = json_get(source, "format");
    for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++)
        if (json_get(source, unsupported[i]) != NULL)
            return credential_fail(f,
                                   "credential_source.%s in %s is not supported; use file or url",
                                   unsupported[i], name);
    const struct span type = member_text(format, "type");
    if (span_equal_str(type, "json"))
        file->subject_member = text_of(format, "subject_token_field_name");
    if (file->subject_member == NULL && type.n > 0 && !span_equal_str(type, "text"))
        return credential_fail(
            f, "credential_source.format in %s must be text, or json with subject_token_field_name",
            name);
    file->subject_path = text_of(source, "file");
    file->subject_url = text_of(source, "url");
    if ((file->subject_path == NULL) == (file->subject_url == NULL))
        return credential_fail(f, "credential_source in %s must have either file or url", name);
    return file->subject_path != NULL ||
           (check_url(f, name, "credential_source.url", file->subject_url, false) &&
            read_headers(f, name, json_get(source, "headers"), file));
}

const char *google_subject_token(struct credential_fetch *f, const struct google_file *file,
                                 struct span content) {
    struct span token = encoding_trim(encoding_skip_mark(content));
    if (file->subject_member != NULL)
        token = member_text(credential_json(f, token), file->subject_member);
    if (token.n > 0) {
        token = credential_keep(f, token);
        credential_hide(f, token);
        return (const char *)token.p;
    }
    if (file->subject_member != NULL)
        credential_fail(f, "the credential_source is not JSON with the string %.100s",
                        file->subject_member);
    else
        credential_fail(f, "the credential_source is empty");
    return NULL;
}

/* -- the file -------------------------------------------------------------------------------- */

static bool read_login(struct credential_fetch *f, const char *name, struct google_file *file) {
    const struct login_type *type = NULL;
    for (size_t i = 0; i < sizeof login_types / sizeof login_types[0]; i++)
        if (span_equal_str(member_text(file->account, "type"), login_types[i].name))
            type = &login_types[i];
    if (type == NULL)
        return credential_fail(f,
                               "the type in %s must be service_account, authorized_user, "
                               "external_account or impersonated_service_account",
                               name);
    for (const char *const *member = type->required; *member != NULL; member++)
        if (text_of(file->account, *member) == NULL)
            return credential_fail(f, "%s lacks the string %s", name, *member);
    credential_hide(f, member_text(file->account, "client_secret"));
    credential_hide(f, member_text(file->account, "refresh_token"));
    const char *url = text_of(file->account, type->url_member);
    file->login = (enum google_login)(type - login_types);
    file->token_url = url != NULL ? url : type->default_url;
    return check_url(f, name, type->url_member, file->token_url, true) &&
           (file->login != GOOGLE_EXTERNAL_ACCOUNT || read_subject_source(f, name, file));
}

static bool read_lifetime(struct credential_fetch *f, const char *name, const struct json *json,
                          int64_t *ret_seconds) {
    const struct json *value =
        json_get(json_get(json, "service_account_impersonation"), "token_lifetime_seconds");
    *ret_seconds = json_is(value, JSON_INTEGER) ? json_integer(value) : LIFETIME_SECONDS_DEFAULT;
    return value == NULL ||
           (json_is(value, JSON_INTEGER) && *ret_seconds >= LIFETIME_SECONDS_MIN &&
            *ret_seconds <= LIFETIME_SECONDS_MAX) ||
           credential_fail(f, "token_lifetime_seconds in %s must be a number from %d to %d", name,
                           LIFETIME_SECONDS_MIN, LIFETIME_SECONDS_MAX);
}

bool google_file_read(struct credential_fetch *f, const char *name, const struct json *json,
                      struct google_file *ret) {
    if (!json_is(json, JSON_OBJECT))
        return credential_fail(f, "%s must be a JSON object in UTF-8", name);
    const char *url_member = "service_account_impersonation_url";
    struct google_file file = {.account = json,
                               .impersonation_url = text_of(json, url_member),
                               .delegates = member_array(json, "delegates"),
                               .quota_project = member_text(json, "quota_project_id")};
    if (span_equal_str(member_text(json, "type"), "impersonated_service_account")) {
        file.account = json_get(json, "source_credentials");
        if (file.impersonation_url == NULL || file.account == NULL)
            return credential_fail(f, "%s lacks %s or source_credentials", name, url_member);
        if (json_get(file.account, url_member) != NULL)
            return credential_fail(f, "%s impersonates twice; use delegates instead", name);
    }
    if (!read_login(f, name, &file) || !read_lifetime(f, name, json, &file.impersonation_seconds) ||
        (file.impersonation_url != NULL &&
         !check_url(f, name, url_member, file.impersonation_url, true)))
        return false;
    *ret = file;
    return true;
}

/* -- the assertion --------------------------------------------------------------------------- */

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
    base64_encode_url(buf_span(&text), out);
    buf_add_byte(out, '.');

    buf_clear(&text);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    member_put_text(&w, "iss", member_text(key, "client_email"));
    member_put_text(&w, "scope", span_str(scope));
    member_put_text(&w, "aud", member_text(key, "token_uri"));
    member_put_number(&w, "iat", now);
    member_put_number(&w, "exp", now + ASSERTION_SECONDS);
    json_end(&w, '}');
    base64_encode_url(buf_span(&text), out);
    buf_release(&text);
}

/* Signs the text of `out`. False if `pem` is not an RSA key. */
static bool add_signature(struct span pem, struct buf *out) {
    char passphrase[] = ""; /* with NULL, OpenSSL would prompt on the terminal */
    uint8_t signature[1024];
    size_t n = sizeof signature;
    BIO *input = BIO_new_mem_buf(pem.p, (int)pem.n);
    EVP_PKEY *key = input ? PEM_read_bio_PrivateKey(input, NULL, NULL, passphrase) : NULL;
    EVP_MD_CTX *digest = EVP_MD_CTX_new();
    bool ok = key != NULL && digest != NULL && EVP_PKEY_is_a(key, "RSA") &&
              EVP_DigestSignInit(digest, NULL, EVP_sha256(), NULL, key) == 1 &&
              EVP_DigestSign(digest, signature, &n, out->p, out->n) == 1;
    if (ok) {
        buf_add_byte(out, '.');
        base64_encode_url(span_of(signature, n), out);
    }
    EVP_MD_CTX_free(digest);
    EVP_PKEY_free(key);
    BIO_free(input);
    ERR_clear_error();
    return ok;
}

const char *google_assertion(struct credential_fetch *f, const char *name, const struct json *key,
                             const char *scope) {
    struct buf text = {.max = SIZE_MAX};
    add_header_and_claims(key, scope, &text);
    const bool is_signed = add_signature(span_str(text_of(key, "private_key")), &text);
    credential_hide(f, buf_span(&text));
    const char *assertion = credential_keep_buffer(f, &text);
    if (is_signed)
        return assertion;
    credential_fail(f, "the private_key of %s is not an unencrypted RSA key in PEM format", name);
    return NULL;
}
