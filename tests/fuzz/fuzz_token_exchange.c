/* Any text is a token reply, a discovery document, one of Google's credential files and a subject token. Whatever is
 * accepted is complete, and can be used in a request. */
#include "credentials/google.h"
#include "credentials/google_file.h"
#include "credentials/oauth2.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_url(const char *url) {
    assert(url == NULL || (strncmp(url, "http", 4) == 0 && strpbrk(url, " \r\n") == NULL));
}

static void check_file(struct credential_fetch *f, const struct json *json, struct span text) {
    struct google_file file;
    if (!google_file_read(f, "the file", json, &file))
        return;
    assert(file.token_url != NULL);
    check_url(file.token_url);
    check_url(file.impersonation_url);
    check_url(file.subject_url);
    for (size_t i = 0; i < CREDENTIAL_HEADERS_MAX; i++)
        assert(file.subject_headers[i] == NULL || strpbrk(file.subject_headers[i], "\r\n") == NULL);
    if (file.login == GOOGLE_SERVICE_ACCOUNT)
        (void)google_assertion(f, "the file", file.account, "scope");
    if (file.login == GOOGLE_EXTERNAL_ACCOUNT) {
        assert((file.subject_path == NULL) != (file.subject_url == NULL));
        (void)google_subject_token(f, &file, text);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct credential_config config = {.owner = "source orders", .url = "amqps://h"};
    struct credential_fetch f;
    credential_fetch_init(&f, &config, NULL);
    const struct json *json = credential_json(&f, span_of(data, size));
    if (oauth2_read_token(&f, "the server", json))
        assert(f.result.token.n > 0 && memchr(f.result.token.p, '\n', f.result.token.n) == NULL &&
               f.result.lifetime_ms >= 0 && f.result.lifetime_ms <= 86400000);
    if (google_read_impersonated_token(&f, json))
        assert(f.result.token.n > 0);
    check_url(oauth2_read_discovery(&f, json, true));
    check_file(&f, json, span_of(data, size));
    credential_fetch_release(&f);
    return 0;
}
