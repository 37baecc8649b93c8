/* The networks of push-allow, and push policies, whose masking must be reversible. */
#include "model/policy/push_policy.h"
#include "outbound/address.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_network(const char *text) {
    struct address_rules rules = {.level = ADDRESSES_STRICT, .allowed_count = 1};
    if (ip_network_parse(text, &rules.allowed[0]))
        assert(address_check(&rules, &rules.allowed[0].address, false) == ADDRESS_ALLOWED);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct buf storage[4];
    for (int i = 0; i < 4; i++)
        buf_init(&storage[i], SIZE_MAX);
    buf_add(&storage[0], data, size);
    buf_add_byte(&storage[0], '\0');
    check_network((const char *)storage[0].p);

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
