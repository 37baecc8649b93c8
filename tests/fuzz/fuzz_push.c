/* Responses, the networks of push-allow, the proxy's settings, and push policies, whose masking must be reversible. */
#include "model/policy/push_policy.h"
#include "outbound/response.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_network(const char *text) {
    struct address_rules rules = {.level = ADDRESSES_STRICT, .allowed_count = 1};
    if (ip_network_parse(text, &rules.allowed[0]))
        assert(address_check(&rules, &rules.allowed[0].address, false) == ADDRESS_ALLOWED);
}

static void check_proxy(const char *text) {
    struct proxy p = {0};
    if (proxy_parse_url(&p, text) == NULL)
        assert(strchr(p.name, '@') == NULL && strpbrk(p.authorization, "\r\n") == NULL);
    struct url_origin target;
    bool is_valid =
        proxy_parse_url(&p, "proxy:1") == NULL && url_origin_parse("https://a.b", &target);
    assert(is_valid);
    if (proxy_parse_exceptions(&p, text) == NULL && !proxy_is_used_for(&p, &target))
        assert(strpbrk(text, "*bB") != NULL);
}

static void check_response(const uint8_t *data, size_t size, size_t step) {
    struct webhook_result result = {0};
    struct response_reader reader;
    buf_init(&result.body, WEBHOOK_RESPONSE_KEPT);
    response_reader_init(&reader, &result);
    enum response_state state = RESPONSE_INCOMPLETE;
    for (size_t i = 0; i < size && state == RESPONSE_INCOMPLETE; i += step)
        state = response_reader_feed(&reader, span_of(data + i, step));
    assert(state != RESPONSE_COMPLETE || result.status >= 200);
    assert((result.status >= 300) == (result.error_class[0] != '\0'));
    assert(span_is_utf8(span_str(result.error)) && result.retry_after_seconds >= 0);
    buf_release(&result.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_response(data, size, 1);
    check_response(data, size, size);
    struct buf storage[4];
    for (int i = 0; i < 4; i++)
        buf_init(&storage[i], SIZE_MAX);
    buf_add(&storage[0], data, size);
    buf_add_byte(&storage[0], '\0');
    check_network((const char *)storage[0].p);
    check_proxy((const char *)storage[0].p);

    struct json *document = json_parse(span_of(data, size), &(struct json_error){0});
    struct field_errors errors = {0};
    struct policy_texts texts;
    (void)policy_from_json(document, &errors, &storage[0], &texts);
    struct span stored = push_policy_unmask(texts.extensions, span_str(""), &storage[1], &errors);
    if (errors.count == 0) {
        struct span masked = push_policy_mask(stored, false, &storage[2]);
        struct span restored = push_policy_unmask(masked, stored, &storage[3], &errors);
        assert(errors.count == 0 && span_equal(restored, stored));
    }
    json_free(document);
    for (int i = 0; i < 4; i++)
        buf_release(&storage[i]);
    return 0;
}
