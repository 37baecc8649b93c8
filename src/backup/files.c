#include "backup/files.h"

#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { MANIFEST_BYTES_MAX = 4096, PIECE_BYTES = 256 * 1024 };

int backup_manifest_read(int dir, const char *name, struct backup *ret) {
    char text[MANIFEST_BYTES_MAX];
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    ssize_t n = read(fd, text, sizeof text);
    int e = n < 0 ? -errno : 0;
    close(fd);
    if (e < 0)
        return e;
    struct json_error error;
    struct json *v = json_parse(span_of(text, (size_t)n), &error);
    e = backup_read(v, ret) ? 0 : -EBADMSG;
    json_free(v);
    return e;
}

/* A record lock is independent of the writer's flock. A file system without them protects no reader. */
int backup_manifest_hold(int dir, struct backup *ret) {
    struct flock lock = {.l_type = F_RDLCK};
    (void)fcntl(dir, F_OFD_SETLK, &lock);
    return backup_manifest_read(dir, BACKUP_FILE, ret);
}

bool backup_is_held(int dir) {
    struct flock lock = {.l_type = F_WRLCK};
    return fcntl(dir, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

int backup_manifest_write(int dir, const char *name, const struct backup *b) {
    int fd = file_create(dir, name);
    if (fd < 0)
        return fd;
    struct buf text;
    buf_init(&text, MANIFEST_BYTES_MAX);
    backup_write(b, &text);
    int e = file_write(&fd, buf_span(&text));
    if (e == 0 && (fsync(fd) != 0 || fsync(dir) != 0))
        e = -errno;
    buf_release(&text);
    close(fd);
    return e;
}

int file_create(int dir, const char *name) {
    (void)unlinkat(dir, name, 0);
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    return fd;
}

int file_write(void *fd, struct span bytes) {
    while (bytes.n > 0) {
        ssize_t n = write(*(const int *)fd, bytes.p, bytes.n);
        if (n < 0)
            return -errno;
        bytes = span_of(bytes.p + n, bytes.n - (size_t)n);
    }
    return 0;
}

int file_read_pieces(int dir, const char *name, uint64_t bytes,
                     int (*consume)(void *ctx, struct span piece), void *ctx) {
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    uint8_t *piece = mem_grow(NULL, PIECE_BYTES);
    int e = 0;
    while (e == 0 && bytes > 0) {
        ssize_t n = read(fd, piece, bytes < PIECE_BYTES ? (size_t)bytes : PIECE_BYTES);
        if (n <= 0) {
            e = n < 0 ? -errno : -ENODATA;
            break;
        }
        e = consume(ctx, span_of(piece, (size_t)n));
        bytes -= (uint64_t)n;
    }
    free(piece);
    close(fd);
    return e;
}

int backup_segment_read(int dir, uint64_t number, uint64_t bytes,
                        int (*consume)(void *ctx, struct span piece), void *ctx) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    return file_read_pieces(dir, name, bytes, consume, ctx);
}

static int verify_piece(void *ctx, struct span piece) {
    return frame_stream_add(ctx, piece) == OK ? 0 : -EBADMSG;
}

struct segment_prefix backup_segment_prefix(int dir, uint64_t segment_bytes, uint64_t number,
                                            uint64_t bytes_max) {
    struct frame_stream s;
    frame_stream_init(&s, segment_bytes, number, NULL);
    (void)backup_segment_read(dir, number, bytes_max, verify_piece,
                              &s); /* an error ends the prefix */
    frame_stream_release(&s);
    return (struct segment_prefix){.bytes = s.position - number * segment_bytes,
                                   .anchor = s.anchor};
}

int directory_ensure(const char *path) {
    bool is_new = mkdir(path, 0700) == 0;
    int dir = is_new || errno == EEXIST ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (dir < 0)
        return -errno;
    int parent = is_new ? openat(dir, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (parent >= 0) { /* the new entry has to survive a power failure, too */
        (void)fsync(parent);
        close(parent);
    }
    return dir;
}

static void remove_file(void *dir, const char *name) {
    (void)unlinkat(*(const int *)dir, name, 0);
}

int directory_remove(int dir, const char *name) {
    int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    int e = directory_visit(fd, remove_file, &fd);
    close(fd);
    return e == 0 && unlinkat(dir, name, AT_REMOVEDIR) != 0 ? -errno : e;
}

int directory_visit(int dir, void (*visit)(void *ctx, const char *name), void *ctx) {
    int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    DIR *entries = fdopendir(fd);
    if (entries == NULL) {
        int e = -errno;
        close(fd);
        return e;
    }
    for (const struct dirent *e; (e = readdir(entries)) != NULL;)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0)
            visit(ctx, e->d_name);
    closedir(entries);
    return 0;
}
