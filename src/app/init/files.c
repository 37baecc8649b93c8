#include "app/init/files.h"

#include "backup/files.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

bool init_fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fflush(stdout);
    fputs("nixie init: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return false;
}

static bool fail_with_errno(const char *path) {
    return init_fail("%s: %s", path, strerror(errno));
}

/* -- paths ----------------------------------------------------------------------------------- */

bool path_exists(const char *path) {
    struct stat st;
    return lstat(path, &st) == 0;
}

bool path_join(const char *directory, const char *name, char ret[static PATH_MAX]) {
    const char *separator = span_ends_with(span_str(directory), "/") ? "" : "/";
    return snprintf(ret, PATH_MAX, "%s%s%s", directory, separator, name) < PATH_MAX ||
           init_fail("%.100s...: the path is too long", ret);
}

bool path_make_absolute(const char *path, char ret[static PATH_MAX]) {
    if (path[0] == '/')
        return path_join("/", path + 1, ret);
    if (strcmp(path, ".") == 0)
        return getcwd(ret, PATH_MAX) != NULL || fail_with_errno("the current directory");
    char *for_parent = mem_strdup(path), *for_name = mem_strdup(path), parent[PATH_MAX];
    const char *relative_parent = dirname(for_parent);
    const bool ok = (realpath(relative_parent, parent) != NULL ||
                     path_make_absolute(relative_parent, parent)) &&
                    path_join(parent, basename(for_name), ret);
    free(for_parent);
    free(for_name);
    return ok;
}

static int append_piece(void *out, struct span piece) {
    buf_add_span(out, piece);
    return 0;
}

bool path_read(const char *path, struct buf *out) {
    struct stat st;
    if (stat(path, &st) != 0)
        return fail_with_errno(path);
    if (!S_ISREG(st.st_mode))
        return init_fail("%s: is not a file", path);
    const int e = file_read_pieces(AT_FDCWD, path, (uint64_t)st.st_size, append_piece, out);
    return e >= 0 || init_fail("%s: %s", path, strerror(-e));
}

bool path_set_access(const char *path, struct file_access access) {
    return (chown(path, access.uid, access.gid) == 0 && chmod(path, access.mode) == 0) ||
           fail_with_errno(path);
}

/* -- changes --------------------------------------------------------------------------------- */

void changes_record(struct changes *c, const char *path) {
    c->paths = mem_grow(c->paths, (c->count + 1) * sizeof *c->paths);
    c->paths[c->count++] = mem_strdup(path);
}

static bool add_parent(struct changes *c, const char *path) {
    char *copy = mem_strdup(path);
    const bool ok = changes_add_directory(c, dirname(copy), FILE_ACCESS(0755));
    free(copy);
    return ok;
}

static void sync_parent(const char *path) {
    char *copy = mem_strdup(path);
    const int parent = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent >= 0) {
        (void)fsync(parent);
        close(parent);
    }
    free(copy);
}

bool changes_add_directory(struct changes *c, const char *path, struct file_access access) {
    struct stat st;
    if (stat(path, &st) == 0)
        return S_ISDIR(st.st_mode) || init_fail("%s: is not a directory", path);
    if (!add_parent(c, path))
        return false;
    if (mkdir(path, 0700) != 0)
        return fail_with_errno(path);
    changes_record(c, path);
    sync_parent(path);
    return path_set_access(path, access);
}

/* Returns 0 or -errno. */
static int fill(int fd, struct span content, struct file_access access) {
    const int e = file_write(&fd, content);
    if (e < 0)
        return e;
    return fchown(fd, access.uid, access.gid) == 0 && fchmod(fd, access.mode) == 0 && fsync(fd) == 0
               ? 0
               : -errno;
}

bool changes_put_file(struct changes *c, const char *path, struct span content,
                      struct file_access access) {
    if (!add_parent(c, path))
        return false;
    const bool is_new = !path_exists(path);
    char temporary[PATH_MAX + 8];
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
    const int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0)
        return fail_with_errno(path);
    int e = fill(fd, content, access);
    close(fd);
    if (e == 0 && rename(temporary, path) != 0)
        e = -errno;
    if (e < 0) {
        (void)unlink(temporary);
        return init_fail("%s: %s", path, strerror(-e));
    }
    if (is_new)
        changes_record(c, path);
    sync_parent(path);
    return true;
}

bool changes_add_file(struct changes *c, const char *path, struct span content,
                      struct file_access access) {
    return path_exists(path) || changes_put_file(c, path, content, access);
}

void changes_undo(const struct changes *c) {
    for (size_t i = c->count; i > 0; i--)
        (void)remove(c->paths[i - 1]);
}

void changes_release(struct changes *c) {
    for (size_t i = 0; i < c->count; i++)
        free(c->paths[i]);
    free(c->paths);
}
