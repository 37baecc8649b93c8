/* Named secrets, as editors and orchestrators write them. */
#include "check.h"

#include "base/secrets.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static char directory[] = "/tmp/nixie-secrets-XXXXXX";

static void write_key(struct span content) {
    FILE *f = fopen("key", "w");
    CHECK(f != NULL && fwrite(content.p, 1, content.n, f) == content.n && fclose(f) == 0);
}

static bool reads_as(const char *name, const char *expected) {
    struct secret_error error;
    char *value = secret_read(span_str(name), &error);
    bool is_equal = value != NULL && strcmp(value, expected) == 0;
    secret_free(value);
    return is_equal;
}

static bool fails_with(const char *name, const char *expected) {
    struct secret_error error;
    return secret_read(span_str(name), &error) == NULL && strstr(error.text, expected) != NULL &&
           secret_version(span_str(name)) == 0;
}

static void line_endings_and_byte_order_marks_are_ignored(void) {
    const char *const forms[] = {" s 3 ", " s 3 \n", " s 3 \r\n\r\n", "\xef\xbb\xbf s 3 \r\n"};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        write_key(span_str(forms[i]));
        CHECK(reads_as("key", " s 3 "));
    }
    write_key(span_str("a\r\nb\r\n"));
    CHECK(reads_as("key", "a\nb"));
}

static void a_change_applies_at_once_and_through_a_link(void) {
    write_key(span_str("one"));
    CHECK(symlink("key", "link") == 0);
    uint64_t version = secret_version(span_str("link"));
    write_key(span_str("one\n"));
    CHECK(secret_version(span_str("link")) == version);
    write_key(span_str("two"));
    CHECK(secret_version(span_str("link")) != version && reads_as("link", "two"));
    CHECK(unlink("link") == 0);
}

static void unusable_secrets_have_clear_errors(void) {
    static const char large[SECRET_BYTES_MAX + 1];
    CHECK(fails_with("missing", "secret missing: no such file"));
    CHECK(fails_with("./key", "invalid") && fails_with("a/key", "invalid") &&
          fails_with("", "invalid"));
    write_key(span_str("\r\n"));
    CHECK(fails_with("key", "empty"));
    write_key(span_str(""));
    CHECK(fails_with("key", "empty"));
    write_key(span_of("\xff\xfex", 4));
    CHECK(fails_with("key", "secret key: line 1 is not UTF-8; save the file as UTF-8"));
    write_key(span_of("a\nb\0", 4));
    CHECK(fails_with("key", "line 2 contains a NUL byte"));
    write_key(span_of(large, sizeof large));
    CHECK(fails_with("key", "larger"));
    CHECK(mkfifo("pipe", 0600) == 0 && fails_with("pipe", "regular") && unlink("pipe") == 0);
    secrets_set_directory(NULL);
    CHECK(fails_with("key", "no secrets-dir"));
}

int main(void) {
    if (mkdtemp(directory) == NULL || chdir(directory) != 0)
        return 1;
    secrets_set_directory(directory);
    RUN(line_endings_and_byte_order_marks_are_ignored);
    RUN(a_change_applies_at_once_and_through_a_link);
    RUN(unusable_secrets_have_clear_errors);
    CHECK(unlink("key") == 0 && rmdir(directory) == 0);
    return check_done();
}
