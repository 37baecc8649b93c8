/* Keys and titles of version 3. tests/api/dead_letters/causes/test_causes.py covers learning. */
#include "check.h"
#include "diagnosis/fingerprint/cause.h"

#define LENGTH(array) (sizeof(array) / sizeof *(array))
#define FACTS(...) (&(struct failure_facts){.reason = REASON_MAX_RETRIES, __VA_ARGS__})
#define TEXT(s) span_str(s)

static uint64_t key_of(const struct failure_facts *f) {
    struct failure_cause c;
    cause_read(f, &c);
    return c.key;
}

static void check_pairs(const char *const (*pairs)[2], size_t count, bool are_traces,
                        bool is_same) {
    for (size_t i = 0; i < count; i++) {
        uint64_t keys[2];
        for (size_t k = 0; k < 2; k++)
            keys[k] = key_of(are_traces ? FACTS(.detail = TEXT(pairs[i][k]))
                                        : FACTS(.error = TEXT(pairs[i][k])));
        if ((keys[0] == keys[1]) != is_same)
            printf("# %s | %s\n", pairs[i][0], pairs[i][1]);
        CHECK((keys[0] == keys[1]) == is_same);
    }
}

static void values_do_not_split_a_cause(void) {
    static const char *const pairs[][2] = {
        {"balance -12.50 is too low", "balance 3 is too low"},
        {"cannot reach db.internal", "cannot reach 10.0.0.1:5432"},
        {"cannot connect to redis:6379", "cannot connect to cache-2.eu.example.com:6380"},
        {"file of 900 KB took 3 seconds", "file of 1.2 GB took 250ms"},
        {"closed on Friday, March 3rd", "closed on 12 Sept 2025"},
        {"unknown user alice", "unknown user bob2"},
        {"no customer cus_NffrFeUfNV2Hib", "no customer cus_thSdddxHxjMTFa"},
        {"order 404 is late", "order 503 is late"},
        {"zip code 101 is wrong", "zip code 80331 is wrong"},
        {"unknown currency 'XAU'", "unknown currency 'BTC'"},
        {"cannot process {\"id\": 1}", "cannot process {\"id\": 2, \"tags\": {\"a\": true}}"},
        {"Failing row contains (1, alice, null).", "Failing row contains (2, bob, null)."},
        {"For input string: \"abc\"", "For input string: \"not a number\""},
        {"cannot open in/march.pdf", "cannot open scan.png"},
        {"Unexpected character ('<' (code 60))", "Unexpected character ('B' (code 66))"},
        {"ids [1, 2, 3] are locked", "ids [4] are locked"},
        {"Key (email)=(a@b.org) already exists", "Key (email)=(c d) already exists"},
    };
    check_pairs(pairs, LENGTH(pairs), false, true);
}

static void codes_and_names_do(void) {
    static const char *const pairs[][2] = {
        {"404 Client Error: x", "410 Client Error: x"},
        {"Request failed with status code 404", "Request failed with status code 503"},
        {"the server responded with 429", "the server responded with 500"},
        {"got 404 from the API", "got 503 from the API"},
        {"GET /orders/7: 404", "GET /orders/7: 500"},
        {"550 5.1.1 mailbox", "450 4.1.1 mailbox"},
        {"HTTP/1.1 502", "HTTP/1.1 504"},
        {"exit status 1", "exit status 137"},
        {"Error 1062: x", "Error 1213: x"},
        {"ORA-00942: x", "ORA-01017: x"},
        {"missing field `vat`", "missing field `iban`"},
        {"missing field address_line1", "missing field address_line2"},
        {"'vat' is a required property", "'iban' is a required property"},
        {"KeyError: 'vat'", "KeyError: 'iban'"},
        {"bad value for 'amount'", "bad value for 'customer_id'"},
        {"{\"error\": \"card_declined\"}", "{\"error\": \"expired_card\"}"},
        {"{\"status\": 404}", "{\"status\": 503}"},
        {"reply: \"rate limit exceeded\"", "reply: \"token is invalid\""},
        {"user disabled", "user deleted"},
        {"invalid user id", "invalid user email"},
        {"must be > 0", "must be < 100"},
    };
    check_pairs(pairs, LENGTH(pairs), false, false);
}

static void builds_do_not_split_a_cause(void) {
    static const char *const pairs[][2] = {
        {"E\n\tat a.B.lambda$run$0(B.java:1)", "E\n\tat a.B.lambda$run$12(B.java:7)"},
        {"E\n\tat a.B.c(B.java:1)\n\tat a.B_$$_jvst8a3_1.c(B.java)",
         "E\n\tat a.B.c(B.java:1)\n\tat a.B_$$_jvstf01_22.c(B.java)"},
        {"E\n at A.<Run>d__5.MoveNext()", "E\n at A.<Run>d__12.MoveNext()"},
        {"E\n at f (/r/1/main.3f2a9c1e.js:1:1)", "E\n at f (/r/2/main.abcdefab.js:9:9)"},
        {"main.run.func1()\n\t/a/m.go:1", "main.run.func2()\n\t/b/m.go:2"},
    };
    check_pairs(pairs, LENGTH(pairs), true, true);
}

static void functions_and_root_causes_do(void) {
    static const char *const pairs[][2] = {
        {"E\n\tat a.B.step1(B.java:1)", "E\n\tat a.B.step2(B.java:1)"},
        {"E\n at run (/app/a.js:1:1)", "E\n at run (/app/b.js:1:1)"},
        {"E\n\tat a.B.c(B.java:1)\nCaused by: a.X", "E\n\tat a.B.c(B.java:1)\nCaused by: a.Y"},
        {"E\n\tat org.apache.A.b(A.java:1)", "E\n\tat org.apache.A.c(A.java:1)"},
    };
    check_pairs(pairs, LENGTH(pairs), true, false);
}

#define PYTHON(line, statement, error)                                                             \
    "  File \"/app/a.py\", line " #line ", in f\n    " statement "\n" error

static void statements_separate_errors_that_do_not_name_them(void) {
    static const char *const different[][2] = {
        {PYTHON(1, "assert paid", "AssertionError"), PYTHON(2, "assert sent", "AssertionError")},
        {PYTHON(1, "a[0]", "IndexError: out of range"),
         PYTHON(2, "b[0]", "IndexError: out of range")},
    };
    static const char *const same[][2] = {
        {PYTHON(1, "assert a=='x'", "AssertionError"),
         PYTHON(9, "assert a == \"x\"", "AssertionError")},
        {PYTHON(1, "load()", "TimeoutError"), PYTHON(2, "save()", "TimeoutError")},
    };
    check_pairs(different, LENGTH(different), true, false);
    check_pairs(same, LENGTH(same), true, true);
}

static void keys_never_change(void) {
    char text[GROUP_KEY_SIZE];
    uint64_t parsed = 0;
    const uint64_t key = key_of(
        FACTS(.queue = TEXT("orders"), .error_class = TEXT("exit 1"),
              .detail = TEXT("Error: HTTP 503 for field 'vat' of 7\n    at pay (/app/a.js:1:1)")));
    group_key_write(key, text);
    CHECK(strcmp(text, "v3:a87376ea748") == 0);
    CHECK(group_key_parse(span_str(text), &parsed) && parsed == key);
    const struct failure_facts *own = FACTS(.fingerprint = TEXT("own"), .error = TEXT("x"));
    CHECK(key_of(own) == fingerprint_key(own->queue, own->fingerprint));
}

/* The title of a group with a letter of `first`, and one of `second` unless that is NULL. */
static bool has_title(const struct failure_facts *first, const char *second, const char *expected) {
    struct buf title = {.max = FINGERPRINT_TITLE_MAX}, merged = {.max = FINGERPRINT_TITLE_MAX};
    struct failure_facts other = *first;
    struct failure_cause c;
    cause_read(first, &c);
    cause_title(&c, false, &title);
    other.error = second != NULL ? TEXT(second) : first->error;
    cause_read(&other, &c);
    cause_title_merge(&c, buf_span(&title), false, &merged);
    const bool is_equal = span_equal_str(buf_span(&merged), expected);
    if (!is_equal)
        printf("# got %.*s\n", (int)merged.n, (const char *)merged.p);
    buf_release(&title);
    buf_release(&merged);
    return is_equal;
}

static void titles_keep_shared_values(void) {
    const struct failure_facts *f =
        FACTS(.error_class = TEXT("Timeout"), .error = TEXT("sqlite3 at 10.0.0.1:80\n\ttook 7 ms"));
    CHECK(has_title(f, NULL, "Timeout: sqlite3 at 10.0.0.1:80 took 7 ms"));
    CHECK(has_title(f, "sqlite3 at 10.0.0.1:80 took 9 ms",
                    "Timeout: sqlite3 at 10.0.0.1:80 took <n> ms"));
    CHECK(has_title(f, "sqlite3 at db.internal took 7 s",
                    "Timeout: sqlite3 at <addr> took 7 <unit>"));
    CHECK(has_title(FACTS(.error = TEXT("ids 1, 2, 3 are locked")), "ids 1 are locked",
                    "ids 1, <n>, <n> are locked"));
}

static void a_timeout_is_not_titled_as_a_cancellation(void) {
    CHECK(has_title(
        FACTS(.detail =
                  TEXT("File \"a.py\", line 1, in f\nasyncio.exceptions.CancelledError\n\n"
                       "The above exception was the direct cause of the following exception:\n\n"
                       "File \"a.py\", line 2, in g\nTimeoutError\n")),
        NULL, "TimeoutError"));
}

static void a_wrapper_does_not_replace_a_type_that_ends_with_its_name(void) {
    CHECK(has_title(FACTS(.error_class = TEXT("Error"), .error = TEXT("cannot ship"),
                          .detail = TEXT("Error: cannot ship\n    at ship (/app/a.js:3:7) {\n"
                                         "  [cause]: TypeError: no zip\n"
                                         "      at zip (/app/a.js:2:5)\n}\n")),
                    NULL, "TypeError: no zip"));
}

static void titles_hide_sensitive_values(void) {
    CHECK(has_title(FACTS(.error = TEXT("interface {} is nil")), NULL, "interface {} is nil"));
    CHECK(has_title(FACTS(.error = TEXT("ann@example.com at https://a.example/?token=x, card "
                                        "4111111111111111, password=hunter, {\"name\": \"Ann\"}")),
                    NULL, "<email> at <url>, card <n>, password=<s>, <s>"));
}

static void titles_without_a_message(void) {
    CHECK(has_title(FACTS(.error_class = TEXT("Timeout"), .fingerprint = TEXT("f")), NULL,
                    "Timeout"));
    CHECK(has_title(FACTS(.error_class = TEXT("KeyError"), .error = TEXT("KeyError: 'a'")), NULL,
                    "KeyError: 'a'"));
    CHECK(has_title(FACTS(.error_class = TEXT("a.\x1b[1mB\n")), NULL, "a. [1mB"));
    CHECK(has_title(FACTS(.fingerprint = TEXT("pay\x7f: \xc2\x9b-7")), NULL, "pay : -7"));
    CHECK(has_title(FACTS(.fingerprint = TEXT("\n")), NULL, "unknown error"));
    CHECK(has_title(&(struct failure_facts){.reason = REASON_EXPIRED}, NULL, "expired"));
}

static void titles_are_cut_at_a_character(void) {
    char text[1000];
    for (size_t i = 0; i + 3 < sizeof text; i += 3)
        memcpy(text + i, "\xe2\x82\xac", 4);
    struct buf out = {.max = FINGERPRINT_TITLE_MAX};
    for (size_t i = 0; i < 3; i++) {
        struct failure_cause c;
        cause_read(FACTS(.error_class = span_of("ABC", i), .error = TEXT(text)), &c);
        cause_title(&c, false, &out);
        CHECK(out.n > FINGERPRINT_TITLE_MAX - 3 && span_is_utf8(buf_span(&out)));
    }
    buf_release(&out);
}

int main(void) {
    RUN(values_do_not_split_a_cause);
    RUN(codes_and_names_do);
    RUN(builds_do_not_split_a_cause);
    RUN(functions_and_root_causes_do);
    RUN(statements_separate_errors_that_do_not_name_them);
    RUN(keys_never_change);
    RUN(titles_keep_shared_values);
    RUN(a_timeout_is_not_titled_as_a_cancellation);
    RUN(a_wrapper_does_not_replace_a_type_that_ends_with_its_name);
    RUN(titles_hide_sensitive_values);
    RUN(titles_without_a_message);
    RUN(titles_are_cut_at_a_character);
    return check_done();
}
