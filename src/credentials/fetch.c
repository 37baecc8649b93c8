#include "credentials/fetch.h"

#include "base/clock.h"
#include "base/encoding.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "base/percent.h"
#include "base/redact.h"
#include "base/secrets.h"
#include "model/xsd.h"
#include "outbound/answer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { OPTION_NAME_MAX = 128, CODE_BYTES_MAX = 80, MESSAGE_BYTES_MAX = 300 };
enum { VALUE_BYTES_MAX = 32 * 1024 };

struct credential_block {
    struct credential_block *next;
    struct json *json; /* or NULL */
    bool is_hidden;
    size_t size;
    char bytes[];
};

void credential_fetch_init(struct credential_fetch *f, const struct credential_config *config,
                           const atomic_bool *stopping) {
    *f = (struct credential_fetch){
        .config = config, .stopping = stopping, .server_now = clock_now_ms()};
}

void credential_fetch_release(struct credential_fetch *f) {
    for (struct credential_block *b; (b = f->blocks) != NULL;) {
        f->blocks = b->next;
        json_free(b->json);
        explicit_bzero(b->bytes, b->size);
        free(b);
    }
}

/* Zeroed, with room for a NUL after `size` bytes. */
static struct credential_block *block_new(struct credential_fetch *f, size_t size) {
    struct credential_block *b = mem_alloc(sizeof *b + size + 1);
    b->next = f->blocks;
    b->size = size;
    f->blocks = b;
    return b;
}

struct span credential_keep(struct credential_fetch *f, struct span bytes) {
    char *copy = block_new(f, bytes.n)->bytes;
    if (bytes.n > 0)
        memcpy(copy, bytes.p, bytes.n);
    return span_of(copy, bytes.n);
}

const char *credential_keep_buffer(struct credential_fetch *f, struct buf *b) {
    const struct span copy = credential_keep(f, buf_span(b));
    if (b->n > 0)
        explicit_bzero(b->p, b->n);
    buf_release(b);
    return (const char *)copy.p;
}

/* -- errors ---------------------------------------------------------------------------------- */

void credential_hide(struct credential_fetch *f, struct span value) {
    (void)credential_keep(f, value);
    f->blocks->is_hidden = true;
}

bool credential_fail(struct credential_fetch *f, const char *format, ...) {
    char text[2 * CREDENTIAL_ERROR_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (char *c = text; *c != '\0'; c++)
        if ((uint8_t)*c < ' ' || *c == 0x7f)
            *c = ' ';
    struct buf utf8 = {.max = SIZE_MAX};
    encoding_repair(span_str(text), &utf8);
    const struct span cut = span_cut_utf8(buf_span(&utf8), sizeof f->error - 1);
    snprintf(f->error, sizeof f->error, "%.*s", (int)cut.n, cut.n > 0 ? (const char *)cut.p : "");
    buf_release(&utf8);
    return false;
}

/* The beginning of a text's first line, without the hidden values. After a signature error, AWS quotes the request in
 * further lines. */
static const char *quote(struct credential_fetch *f, struct span text, size_t bytes_max) {
    struct buf redacted = {.max = SIZE_MAX};
    struct redactor secrets = {0};
    for (const struct credential_block *b = f->blocks; b != NULL; b = b->next)
        if (b->is_hidden)
            redactor_add(&secrets, span_of(b->bytes, b->size));
    if (!redactor_replace(&secrets, text, "[redacted]", &redacted))
        buf_add_span(&redacted, text);
    redactor_release(&secrets);
    const char *line = credential_keep_buffer(f, &redacted);
    const struct span cut = span_cut_utf8(span_of(line, strcspn(line, "\r\n")), bytes_max);
    return (const char *)credential_keep(f, cut).p;
}

bool credential_fail_reply(struct credential_fetch *f, const char *server,
                           const struct credential_reply *reply) {
    struct arena arena = {0};
    const struct answer_error e = answer_error_read(reply->json, reply->body, &arena);
    credential_fail(f, "%s answered with HTTP status %ld%s%s%s%s", server, reply->status,
                    e.code.n > 0 ? ": " : "", quote(f, e.code, CODE_BYTES_MAX),
                    e.message.n > 0 ? ": " : "", quote(f, e.message, MESSAGE_BYTES_MAX));
    arena_release(&arena);
    return false;
}

static bool fits_header(struct span value) {
    for (size_t i = 0; i < value.n; i++)
        if (value.p[i] <= ' ' || value.p[i] > '~')
            return false;
    return value.n <= VALUE_BYTES_MAX;
}

bool credential_result_is_valid(struct credential_fetch *f) {
    if (f->result.token.n + f->result.key_id.n == 0)
        return credential_fail(f, "the provider returned no credential");
    return (fits_header(f->result.token) && fits_header(f->result.key_id) &&
            fits_header(f->result.quota_project)) ||
           credential_fail(f, "the credential must be at most 32 KiB of visible ASCII characters");
}

/* -- inputs ---------------------------------------------------------------------------------- */

static const char *prefix_of(const struct credential_config *config) {
    return config->prefix != NULL ? config->prefix : "";
}

const char *credential_option(const struct credential_config *config, const char *name) {
    char full[OPTION_NAME_MAX];
    snprintf(full, sizeof full, "%s%s", prefix_of(config), name);
    return (const char *)member_text(config->options, full).p;
}

struct span credential_env_text(const char *name) {
    return encoding_trim(encoding_skip_mark(span_str(getenv(name))));
}

const char *credential_env(struct credential_fetch *f, const char *name) {
    const struct span value = credential_env_text(name);
    return value.n > 0 ? (const char *)credential_keep(f, value).p : NULL;
}

static const char *keep_hidden(struct credential_fetch *f, struct span value) {
    credential_hide(f, value);
    return f->blocks->bytes;
}

const char *credential_secret(struct credential_fetch *f, const char *option) {
    const struct span name = span_str(credential_option(f->config, option));
    if (f->config->is_from_operator)
        return keep_hidden(f, name);
    struct secret_error error;
    char *value = secret_read(name, &error);
    if (value == NULL) { /* the name is not quoted: it may be a password given by mistake */
        credential_fail(f, "cannot read the secret that the option %s%s names: %s",
                        prefix_of(f->config), option, error.reason);
        return NULL;
    }
    const char *kept = keep_hidden(f, span_str(value));
    secret_free(value);
    return kept;
}

/* Returns an error message, or NULL. */
static const char *read_token(struct credential_fetch *f, int fd, struct span *ret) {
    struct stat st;
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        return "not a regular file";
    if (st.st_size > SECRET_BYTES_MAX)
        return "the file is larger than 64 KiB";
    char *bytes = block_new(f, (size_t)st.st_size)->bytes;
    const ssize_t n = read(fd, bytes, (size_t)st.st_size);
    if (n < 0)
        return strerror(errno);
    const struct file_text file = encoding_read(span_of(bytes, (size_t)n));
    if (file.error != NULL)
        return credential_printf(f, "%s", encoding_describe(file).words);
    *ret = encoding_trim(file.text);
    return ret->n == 0 ? "the file is empty" : NULL;
}

const char *credential_file(struct credential_fetch *f, const char *setting, const char *path) {
    struct span token = {0};
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a FIFO must not block */
    const char *error = fd < 0 ? strerror(errno) : read_token(f, fd, &token);
    if (fd >= 0)
        close(fd);
    if (error == NULL)
        return keep_hidden(f, token);
    credential_fail(f, "cannot read %s (%s): %s", path, setting, error);
    return NULL;
}

/* -- texts ----------------------------------------------------------------------------------- */

const char *credential_printf(struct credential_fetch *f, const char *format, ...) {
    va_list args;
    va_start(args, format);
    const size_t size = (size_t)vsnprintf(NULL, 0, format, args);
    va_end(args);
    char *text = block_new(f, size)->bytes;
    va_start(args, format);
    vsnprintf(text, size + 1, format, args);
    va_end(args);
    return text;
}

const char *credential_form(struct credential_fetch *f, const char *const *pairs) {
    struct buf form = {.max = SIZE_MAX};
    for (; pairs[0] != NULL; pairs += 2) {
        if (pairs[1] == NULL)
            continue;
        buf_printf(&form, "%s%s=", form.n > 0 ? "&" : "", pairs[0]);
        percent_encode(span_str(pairs[1]), &form);
    }
    return credential_keep_buffer(f, &form);
}

const struct json *credential_json(struct credential_fetch *f, struct span text) {
    struct json_error unused;
    struct credential_block *b = block_new(f, 0);
    b->json = json_parse_foreign(text, &unused);
    return b->json;
}

bool credential_time_left(const struct credential_fetch *f, struct span text, int64_t *ret_ms) {
    int64_t at;
    if (!xsd_time_parse(text, &at))
        return false;
    *ret_ms = at - f->server_now;
    return true;
}
