/* Quotations of secret values. tests/matrix/test_markers.py covers the encodings that workers use. */
#include "check.h"

#include "base/redact.h"

static bool gives(const char *value, const char *text, const char *expected) {
    struct redactor r = {0};
    struct buf out = {.max = SIZE_MAX};
    redactor_add(&r, span_str(value));
    if (!redactor_replace(&r, span_str(text), "#", &out))
        buf_add_str(&out, text);
    const bool is_equal = span_equal_str(buf_span(&out), expected);
    buf_release(&out);
    redactor_release(&r);
    return is_equal;
}

static void short_values_do_not_blank_a_text(void) {
    CHECK(gives("123", "line 123", "line 123"));
    CHECK(gives("open", "reopened: open, OPEN", "reopened: #, #"));
    CHECK(gives("secret", "topsecrets", "top#s"));
}

static void encodings_are_replaced_with_their_escapes(void) {
    CHECK(gives("M\xc3\xbcller", "a M\\u00fcller b M\\xfcller c M%C3%BCller", "a # b # c #"));
    CHECK(gives("\xf0\x9f\x98\x80 ok", "<\\ud83d\\ude00 ok>", "<#>"));
    CHECK(gives("a \"b\"", "'a \\\\\\\"b\\\\\\\"' a+%22b%22", "'#' #"));
    CHECK(gives("Zoe\xcc\x88 Lee", "<Zoe\\u{308} Lee>", "<#>"));
    CHECK(gives("secret", "\\u{} \\u{110000} \\u{1234567} \\u{12",
                "\\u{} \\u{110000} \\u{1234567} \\u{12"));
    CHECK(gives("secret", "x eHNlY3JldA== 0736563726574 y", "x #== # y"));
    CHECK(gives("secret", "\\u12 \\U99999999 %4 \\", "\\u12 \\U99999999 %4 \\"));
}

static void a_cut_value_is_replaced_but_not_found(void) {
    CHECK(gives("DE0212030000", "DE021203... DE021203 DE02120", "#... DE021203 #"));
    CHECK(gives("secret\xc3\xbc", "secret\xc3\xa4", "secret\xc3\xa4"));
    struct redactor r = {0};
    redactor_add(&r, span_str("DE0212030000"));
    CHECK(!redactor_finds(&r, span_str("DE021203")));
    CHECK(redactor_finds(&r, span_str("DE0212030000")));
    redactor_release(&r);
}

static void a_cut_may_be_padded_or_unmarked(void) {
    static const char note[] = "a history of hepatitis and asthma";
    CHECK(gives(note, "('a history ... (13 characters truncated) ... and asthma')",
                "('#... (13 characters truncated) ... #')"));
    CHECK(gives(note, "a histo [...] asthma, 'a histo'... 26 more", "# [...] #, '#'... 26 more"));
    CHECK(gives(note, "'a history of hepa'\n... 23 more", "'#'\n... 23 more"));
}

static void latin_letters_match_in_any_case(void) {
    CHECK(gives("M\xc3\xbcller", "no M\xc3\x9cLLER", "no #"));
}

static void a_text_that_would_take_too_long_is_hidden_whole(void) {
    static char value[4000], text[4000];
    memset(value, 'a', sizeof value - 1);
    value[2000] = 'b';
    memset(text, 'a', sizeof text - 2);
    text[sizeof text - 2] = '!';
    CHECK(gives(value, text, "#"));
}

int main(void) {
    RUN(short_values_do_not_blank_a_text);
    RUN(encodings_are_replaced_with_their_escapes);
    RUN(a_cut_value_is_replaced_but_not_found);
    RUN(a_cut_may_be_padded_or_unmarked);
    RUN(latin_letters_match_in_any_case);
    RUN(a_text_that_would_take_too_long_is_hidden_whole);
    return check_done();
}
