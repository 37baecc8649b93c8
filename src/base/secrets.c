#include "base/secrets.h"

#include "base/encoding.h"
#include "base/hash.h"
#include "base/mem.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static char directory[PATH_MAX];

void secrets_set_directory(const char *path) {
    pthread_mutex_lock(&mutex);
    snprintf(directory, sizeof directory, "%s", path != NULL ? path : "");
    pthread_mutex_unlock(&mutex);
}

bool secret_name_is_valid(struct span name) {
    if (name.n == 0 || name.n > SECRET_NAME_MAX || name.p[0] == '.')
        return false;
    for (size_t i = 0; i < name.n; i++) {
        uint8_t c = name.p[i];
        if (c > 127 || !(isalnum(c) || c == '.' || c == '_' || c == '-'))
            return false;
    }
    return true;
}

/* Returns an error message, or NULL. */
static const char *read_regular_file(int fd, struct buf *out) {
    struct stat st;
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        return "not a regular file";
    if (st.st_size > SECRET_BYTES_MAX)
        return "the file is larger than 64 KiB";
    ssize_t n = read(fd, buf_reserve(out, (size_t)st.st_size), (size_t)st.st_size);
    if (n < 0)
        return strerror(errno);
    out->n = (size_t)n;
    return NULL;
}

static const char *read_file(struct span name, struct buf *out) {
    char path[PATH_MAX + SECRET_NAME_MAX + 1];
    pthread_mutex_lock(&mutex);
    bool has_directory = directory[0] != '\0';
    snprintf(path, sizeof path, "%s/%.*s", directory, (int)name.n, (const char *)name.p);
    pthread_mutex_unlock(&mutex);
    if (!has_directory)
        return "the server has no secrets-dir";
    /* Kubernetes mounts secrets as symbolic links, so links are followed. Opening a FIFO must not block. */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT ? "no such file in secrets-dir" : strerror(errno);
    const char *error = read_regular_file(fd, out);
    close(fd);
    return error;
}

/* Returns NULL if nothing remains. */
static char *normalize(struct span text) {
    while (text.n > 0 && (text.p[text.n - 1] == '\n' || text.p[text.n - 1] == '\r'))
        text.n--;
    if (text.n == 0)
        return NULL;
    char *value = mem_alloc(text.n + 1);
    for (size_t i = 0, n = 0; i < text.n; i++) {
        if (text.p[i] != '\r' || text.p[i + 1] != '\n')
            value[n++] = (char)text.p[i];
    }
    return value;
}

char *secret_read(struct span name, struct secret_error *ret_error) {
    if (!secret_name_is_valid(name)) { /* not quoted: it may be a value given by mistake */
        snprintf(ret_error->reason, sizeof ret_error->reason, "invalid secret name");
        snprintf(ret_error->text, sizeof ret_error->text, "%s", ret_error->reason);
        return NULL;
    }
    struct buf text;
    buf_init(&text, SECRET_BYTES_MAX);
    const char *error = read_file(name, &text);
    const struct file_text file = encoding_read(buf_span(&text));
    char *value = error == NULL && file.error == NULL ? normalize(file.text) : NULL;
    if (file.error != NULL)
        snprintf(ret_error->reason, sizeof ret_error->reason, "%s", encoding_describe(file).words);
    else
        snprintf(ret_error->reason, sizeof ret_error->reason, "%s",
                 error != NULL ? error : "the file is empty");
    if (value == NULL)
        snprintf(ret_error->text, sizeof ret_error->text, "secret %.*s: %s", (int)name.n,
                 (const char *)name.p, ret_error->reason);
    if (text.n > 0)
        explicit_bzero(text.p, text.n);
    buf_release(&text);
    return value;
}

void secret_free(char *value) {
    if (value != NULL)
        explicit_bzero(value, strlen(value));
    free(value);
}

uint64_t secret_version(struct span name) {
    struct secret_error ignored;
    char *value = secret_read(name, &ignored);
    uint64_t version = value != NULL ? hash64(span_str(value), 0) | 1 : 0;
    secret_free(value);
    return version;
}
