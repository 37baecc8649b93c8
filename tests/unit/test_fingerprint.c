/* The keys of failures with a fingerprint, and the text of all keys. */
#include "check.h"
#include "diagnosis/fingerprint/fingerprint.h"

#define LENGTH(array) (sizeof(array) / sizeof *(array))
#define TEXT(s) span_str(s)
#define KEY(queue, fingerprint) fingerprint_key(TEXT(queue), TEXT(fingerprint))

static void keys_tell_causes_apart(void) {
    CHECK(KEY("orders", "payment-7") != KEY("orders", "payment-8"));
    CHECK(KEY("orders", "payment-7") != KEY("mails", "payment-7"));
    CHECK(KEY("ab", "c") != KEY("a", "bc"));
}

/* Another key would lose the links and notes of stored causes. */
static void keys_never_change(void) {
    CHECK(KEY("orders", "payment") == UINT64_C(0xdbebe1ff31f79152));
}

static void keys_as_text(void) {
    char text[GROUP_KEY_SIZE];
    group_key_write(UINT64_C(0x0123456789abcdef), text);
    CHECK(strcmp(text, "v1:0123456789abcdef") == 0);
    uint64_t key = 0;
    CHECK(group_key_parse(span_str(text), &key) && key == UINT64_C(0x0123456789abcdef));
    group_key_write(UINT64_MAX, text);
    CHECK(group_key_parse(span_str(text), &key) && key == UINT64_MAX);

    group_key_write(GROUP_KEY_V2_END - 1, text);
    CHECK(strcmp(text, "v2:fffffffffff") == 0);
    CHECK(group_key_parse(span_str(text), &key) && key == GROUP_KEY_V2_END - 1);
    /* One in a million of version 1 */
    CHECK(group_key_parse(TEXT("v1:00000fffffffffff"), &key) && key == GROUP_KEY_V2_END - 1);

    static const char *const bad[] = {"",
                                      "v1:",
                                      "v2:00000000000",
                                      "v2:0000000000000001",
                                      "v2:1234567890",
                                      "v1:0123456789abcde",
                                      "v1:0123456789abcdef0",
                                      "v2:0123456789abcdef",
                                      "v1:0123456789ABCDEF",
                                      "v1:0123456789abcdeg",
                                      "0123456789abcdef",
                                      "v1:0000000000000000"};
    for (size_t i = 0; i < LENGTH(bad); i++) {
        key = 7;
        CHECK(!group_key_parse(span_str(bad[i]), &key) && key == 7);
    }
}

int main(void) {
    RUN(keys_tell_causes_apart);
    RUN(keys_never_change);
    RUN(keys_as_text);
    return check_done();
}
