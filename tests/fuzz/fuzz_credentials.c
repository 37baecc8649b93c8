/* Any text is safe as a reply of AWS, an error reply, a properties file, a list of extensions or hosts, and a URL. Nothing
 * here makes a request. */
#include "credentials/ambient.h"
#include "credentials/aws.h"
#include "credentials/cluster.h"
#include "credentials/kafka_properties.h"
#include "outbound/answer.h"

#include <assert.h>

#define SECRET "a-hidden-value"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_replies(struct credential_fetch *f, struct span body) {
    const struct credential_reply reply = {400, body, credential_json(f, body)};
    if (aws_read_sts_reply(f, body) || aws_read_metadata_reply(f, "the server", &reply))
        assert(f->result.key_id.n > 0 && f->result.secret.n > 0 && f->result.lifetime_ms > 0);
    credential_hide(f, span_str(SECRET));
    credential_fail_reply(f, "the server", &reply);
    assert(span_is_utf8(span_str(f->error)) && strchr(f->error, '\n') == NULL);
    assert(strstr(f->error, SECRET) == NULL);
    const struct answer_text quote = answer_quote(reply.json, body);
    assert(span_is_utf8(span_str(quote.text)) && strchr(quote.text, '\n') == NULL);
}

static void read_settings(const struct credential_config *config, const char *text) {
    char error[CREDENTIAL_ERROR_MAX];
    struct credential_provider *provider;
    if (cluster_credentials_read(text, "broker.example:9098", &provider, error))
        credential_provider_free(provider);
    struct kafka_extensions extensions;
    if (kafka_extensions_read(text, &extensions))
        assert(extensions.count > 0 && extensions.count % 2 == 0);
    (void)ambient_check_clouds(text, error);
    (void)ambient_check_hosts(text, error);
    (void)aws_container_url_is_allowed(text);
    (void)ambient_configure("aws", NULL);
    if (ambient_allows_url(&aws_method, config, text, error))
        assert(strcasestr(text, "sqs") || strcasestr(text, "queue.") || strcasestr(text, ".kafka"));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct credential_config config = {0};
    struct credential_fetch f;
    credential_fetch_init(&f, &config, NULL);
    const struct span text = credential_keep(&f, span_of(data, size));
    read_replies(&f, text);
    read_settings(&config, (const char *)text.p);
    credential_fetch_release(&f);
    return 0;
}
