#include "check.h"

#include "base/encoding.h"
#include "base/setting.h"

#include <string.h>

static void switches(void) {
    static const char *const yes[] = {"true", "True", "TRUE", "yes", "on", "1", " on\r\n"};
    static const char *const no[] = {"false", "False", "FALSE", "no", "No", "off", "0", "off "};
    static const char *const neither[] = {"", "2", "01", "y", "tru", "truee", "enabled", "-1"};
    for (size_t i = 0; i < sizeof yes / sizeof yes[0]; i++)
        CHECK_EQ(setting_switch(span_str(yes[i])), 1);
    for (size_t i = 0; i < sizeof no / sizeof no[0]; i++)
        CHECK_EQ(setting_switch(span_str(no[i])), 0);
    for (size_t i = 0; i < sizeof neither / sizeof neither[0]; i++)
        CHECK_EQ(setting_switch(span_str(neither[i])), -1);
}

static bool is_token(struct span text, const char *token) {
    struct span got = {0};
    return setting_token(text, &got) == NULL && span_equal_str(got, token);
}

static bool is_refused(struct span text, const char *cause) {
    struct span got = {0};
    const char *trouble = setting_token(text, &got);
    return trouble != NULL && strstr(trouble, cause) != NULL && got.p == NULL;
}

static void tokens(void) {
    CHECK(is_token(span_str("s3cret"), "s3cret"));
    CHECK(is_token(span_str("\xef\xbb\xbf  s3cret\t\r\n\r\n"), "s3cret"));
    CHECK(is_refused(span_str(" \r\n"), "empty"));
    CHECK(is_refused(span_str(""), "empty"));
    CHECK(is_refused(span_str("one\ntwo"), "line"));
    CHECK(is_refused(span_str("one\rtwo"), "line"));
    CHECK(is_refused(span_str("one two"), "space"));
    CHECK(is_refused(span_str("one\ttwo"), "control"));
    CHECK(is_refused(span_str("g\xc3\xbcnstig"), "ASCII"));
    CHECK(is_refused(span_of("\xff\xfes\0e\0", 6), "save the file as UTF-8"));
    CHECK(is_refused(span_of("\xfe\xff\0s\0e", 6), "save the file as UTF-8"));
    CHECK(is_refused(span_of("s\0e\0\r\0\n\0", 8), "save the file as UTF-8"));
    CHECK(is_refused(span_of("s\0", 2), "NUL"));
    char text[SETTING_TOKEN_BYTES + 1];
    memset(text, 'x', sizeof text);
    struct span got;
    CHECK(setting_token(span_of(text, sizeof text - 1), &got) == NULL);
    CHECK(is_refused(span_of(text, sizeof text), "long"));
}

static int64_t duration(const char *text) {
    int64_t ms;
    return setting_duration(span_str(text), &ms) == OK ? ms : -1;
}

static void durations(void) {
    const int64_t hour = 3600 * 1000;
    CHECK_EQ(duration("0"), 0);
    CHECK_EQ(duration("90"), 90000);
    CHECK_EQ(duration("350ms"), 350);
    CHECK_EQ(duration("2.5s"), 2500);
    CHECK_EQ(duration("2.5"), 2500);
    CHECK_EQ(duration("1.5h"), hour * 3 / 2);
    CHECK_EQ(duration("5m02s"), 302000);
    CHECK_EQ(duration("1h30m"), hour * 3 / 2);
    CHECK_EQ(duration("12d04h"), (12 * 24 + 4) * hour);
    CHECK_EQ(duration("1w"), 7 * 24 * hour);
    CHECK_EQ(duration("1w2d3h4m5s6ms"), (9 * 24 + 3) * hour + 245006);
    static const char *const wrong[] = {"",
                                        "h",
                                        "1x",
                                        "1h30",
                                        "30m1h",
                                        "1h1h",
                                        "1.s",
                                        ".5s",
                                        "1 h",
                                        "-1s",
                                        "+1s",
                                        "1.5h30m",
                                        "1e3",
                                        "1mss",
                                        "1.0000001s",
                                        "9223372036854775807",
                                        "99999999999999999999",
                                        "15250284453w"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        CHECK_EQ(duration(wrong[i]), -1);
}

static void check_refused_text(struct span bytes, size_t line, const char *error) {
    const struct file_text file = encoding_read(bytes);
    CHECK_EQ(file.line, line);
    CHECK(file.error != NULL && span_starts_with(span_str(file.error), error) &&
          strstr(file.error, "; save the file as UTF-8") != NULL);
}

static void encodings(void) {
    const struct file_text file = encoding_read(span_str("\xef\xbb\xbfGr\u00f6\u00dfe\r\n"));
    CHECK(file.error == NULL && span_equal_str(file.text, "Gr\u00f6\u00dfe\r\n"));
    CHECK(encoding_read((struct span){0}).error == NULL);
    check_refused_text(span_str("\xef\xbb"), 1, "is not UTF-8");
    check_refused_text(span_str("a\r\n\nGr\xf6\xdf\n\xff"), 3, "is not UTF-8");
    check_refused_text(span_str("a\n\xc3"), 2, "is not UTF-8");
    check_refused_text(span_of("a\nb\0", 4), 2, "contains a NUL byte");
    check_refused_text(span_of("\xff\xfe\x61\0", 4), 1, "is not UTF-8");
    check_refused_text(span_of("\0a\0b", 4), 1, "contains a NUL byte");
    CHECK_EQ(encoding_trim(span_str(" \n\t")).n, 0);
}

int main(void) {
    RUN(switches);
    RUN(tokens);
    RUN(durations);
    RUN(encodings);
    return check_done();
}
