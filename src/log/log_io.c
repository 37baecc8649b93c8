#include "log/log_io.h"

#include "base/mem.h"
#include "log/log_prefetch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

/* A write's size determines the size of the page cache folios that it creates. The kernel marks, scans and
 * accounts a whole folio for any later write into it, so large ones make small commits expensive. */
#define WRITE_BYTES_MAX ((size_t)32 * 1024)
#define TRANSIENT_WRITE_BYTES_MAX ((size_t)1024 * 1024)

#define LOCK_FILE "lock"

struct log_dir {
    int fd;
    int lock_fd;
    struct stat lock_stat;
    bool is_for_looking;
    /* False in a systemd unit, where the filter @system-service would kill the process. */
    bool may_call_mincore;
    long file_system; /* its magic number; 0 = unknown */
    _Atomic uint64_t progress;
    char lock_path[];
};

int log_dir_open(const char *path, struct log_dir **ret_dir) {
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        return -errno;
    return log_dir_open_existing(path, ret_dir);
}

int log_dir_open_existing(const char *path, struct log_dir **ret_dir) {
    int e = log_dir_look(path, ret_dir);
    if (e == 0)
        (*ret_dir)->is_for_looking = false;
    return e;
}

int log_dir_look(const char *path, struct log_dir **ret_dir) {
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    size_t path_bytes = strlen(path) + sizeof "/" LOCK_FILE;
    struct log_dir *dir = mem_alloc(sizeof *dir + path_bytes);
    snprintf(dir->lock_path, path_bytes, "%s/" LOCK_FILE, path);
    dir->fd = fd;
    dir->lock_fd = -1;
    dir->lock_stat = (struct stat){0};
    dir->is_for_looking = true;
    dir->may_call_mincore = getenv("INVOCATION_ID") == NULL;
    struct statfs disk;
    dir->file_system = fstatfs(fd, &disk) == 0 ? disk.f_type : 0;
    *ret_dir = dir;
    return 0;
}

void log_dir_free(struct log_dir *dir) {
    if (!dir)
        return;
    if (dir->lock_fd >= 0)
        close(dir->lock_fd);
    close(dir->fd);
    free(dir);
}

static int dir_fd(void *ctx) {
    const struct log_dir *dir = ctx;
    return dir->fd;
}

/* Counts a call that has finished, and passes on its result. */
static int finished(void *ctx, int result) {
    struct log_dir *dir = ctx;
    if (dir != NULL) /* calls on a handle need no directory */
        atomic_fetch_add_explicit(&dir->progress, 1, memory_order_relaxed);
    return result;
}

static uint64_t posix_progress(void *ctx) {
    struct log_dir *dir = ctx;
    return atomic_load_explicit(&dir->progress, memory_order_relaxed);
}

static int posix_open(void *ctx, const char *name, bool create, int64_t size) {
    const struct log_dir *dir = ctx;
    int flags = (dir->is_for_looking ? O_RDONLY : O_RDWR) | (create ? O_CREAT | O_EXCL : 0);
    int fd = openat(dir->fd, name, flags | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    if (create && ftruncate(fd, size) != 0) {
        int e = errno;
        close(fd);
        unlinkat(dir->fd, name, 0);
        return -e;
    }
    return fd;
}

static int posix_allocate(void *ctx, int handle, int64_t size) {
    int e = finished(ctx, posix_fallocate(handle, 0, size));
    if (e != 0)
        return -e;
    return finished(ctx, fdatasync(handle) == 0 ? 0 : -errno);
}

static int posix_close(void *ctx, int handle) {
    (void)ctx;
    return close(handle) == 0 ? 0 : -errno;
}

static int posix_read(void *ctx, int handle, int64_t offset, void *p, size_t n) {
    (void)ctx;
    for (size_t done = 0; done < n;) {
        ssize_t got = pread(handle, (uint8_t *)p + done, n - done, offset + (int64_t)done);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? -errno : -EIO;
        done += (size_t)got;
    }
    return 0;
}

/* The mapping is never accessed, so it loads nothing. False also if the kernel cannot tell. */
static bool is_resident(int handle, int64_t offset, size_t n) {
    const size_t page = (size_t)getpagesize(), skip = (size_t)offset % page;
    const size_t pages = howmany(skip + n, page);
    uint8_t *map = mmap(NULL, pages * page, PROT_READ, MAP_SHARED, handle, offset - (int64_t)skip);
    if (map == MAP_FAILED)
        return false;
    uint8_t states[256];
    bool is_all = true;
    for (size_t done = 0; is_all && done < pages; done += sizeof states) {
        const size_t count = MIN(pages - done, sizeof states);
        is_all = mincore(map + done * page, count * page, states) == 0;
        for (size_t i = 0; is_all && i < count; i++)
            is_all = states[i] & 1;
    }
    munmap(map, pages * page);
    return is_all;
}

/* mincore is not used everywhere: it does not see the cache of ZFS. */
static bool is_cached_without_nowait(const struct log_dir *dir, int handle, int64_t offset,
                                     size_t n) {
    if (dir->file_system == OVERLAYFS_SUPER_MAGIC && dir->may_call_mincore)
        return is_resident(handle, offset, n);
    return dir->file_system == TMPFS_MAGIC;
}

bool log_io_posix_is_cached(void *io_ctx, int handle, int64_t offset, size_t n) {
    static uint8_t scratch[32 * 1024]; /* never read */
    for (size_t done = 0; done < n;) {
        const struct iovec piece = {scratch, MIN(n - done, sizeof scratch)};
        ssize_t got = preadv2(handle, &piece, 1, offset + (int64_t)done, RWF_NOWAIT);
        if (got < 0 && errno != EAGAIN)
            return is_cached_without_nowait(io_ctx, handle, offset, n);
        if (got <= 0)
            return false;
        done += (size_t)got;
    }
    return true;
}

static int posix_read_direct(void *ctx, int handle, int64_t offset, void *p, size_t n) {
    int e = fcntl(handle, F_SETFL, O_DIRECT) == 0 ? posix_read(ctx, handle, offset, p, n) : -EINVAL;
    (void)fcntl(handle, F_SETFL, 0);
    return e == -EINVAL ? posix_read(ctx, handle, offset, p, n) : e;
}

static int posix_lock_file(void *ctx, int handle) {
    (void)ctx;
    return flock(handle, LOCK_EX | LOCK_NB) == 0 ? 0 : -errno;
}

static int write_in_pieces(void *ctx, int handle, int64_t offset, const void *p, size_t n,
                           size_t piece_max) {
    for (size_t done = 0; done < n;) {
        size_t piece = piece_max - (size_t)((uint64_t)offset + done) % piece_max;
        ssize_t put = pwrite(handle, (const uint8_t *)p + done, piece < n - done ? piece : n - done,
                             offset + (int64_t)done);
        if (put < 0 && errno == EINTR)
            continue;
        if (put <= 0)
            return put < 0 ? -errno : -EIO;
        done += (size_t)finished(ctx, (int)put);
    }
    return 0;
}

static int posix_write(void *ctx, int handle, int64_t offset, const void *p, size_t n) {
    return write_in_pieces(ctx, handle, offset, p, n, WRITE_BYTES_MAX);
}

static int posix_write_transient(void *ctx, int handle, int64_t offset, const void *p, size_t n) {
    return write_in_pieces(ctx, handle, offset, p, n, TRANSIENT_WRITE_BYTES_MAX);
}

static int posix_sync(void *ctx, int handle) {
    return finished(ctx, fdatasync(handle) == 0 ? 0 : -errno);
}

static int posix_sync_dir(void *ctx) {
    return finished(ctx, fsync(dir_fd(ctx)) == 0 ? 0 : -errno);
}

static int posix_remove(void *ctx, const char *name) {
    return unlinkat(dir_fd(ctx), name, 0) == 0 ? 0 : -errno;
}

static int posix_shrink(void *ctx, int handle, int64_t size) {
    return finished(ctx, ftruncate(handle, size) == 0 ? 0 : -errno);
}

static int posix_rename(void *ctx, const char *from, const char *to) {
    const char *slash = strchr(to, '/');
    if (slash == NULL)
        return renameat(dir_fd(ctx), from, dir_fd(ctx), to) == 0 ? 0 : -errno;
    char name[NAME_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)(slash - to), to);
    if ((mkdirat(dir_fd(ctx), name, 0700) != 0 && errno != EEXIST) || fsync(dir_fd(ctx)) != 0)
        return -errno;
    int fd = openat(dir_fd(ctx), name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int e = renameat(dir_fd(ctx), from, fd, slash + 1) == 0 && fsync(fd) == 0 ? 0 : -errno;
    close(fd);
    return e;
}

static int posix_exchange(void *ctx, const char *a, const char *b) {
    return renameat2(dir_fd(ctx), a, dir_fd(ctx), b, RENAME_EXCHANGE) == 0 ? 0 : -errno;
}

static int posix_list(void *ctx, void (*f)(void *arg, const char *name, int64_t size), void *arg) {
    int fd = openat(dir_fd(ctx), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        int e = errno;
        close(fd);
        return -e;
    }
    for (const struct dirent *entry; (entry = readdir(dir));) {
        struct stat st;
        if (fstatat(fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode))
            f(arg, entry->d_name, st.st_size);
    }
    closedir(dir);
    return 0;
}

static int64_t posix_room(void *ctx) {
    struct statvfs disk;
    if (fstatvfs(dir_fd(ctx), &disk) != 0)
        return -errno;
    return (int64_t)(disk.f_bavail * disk.f_frsize);
}

static void posix_start_writeback(void *ctx, int handle, int64_t offset, int64_t n) {
    (void)ctx;
    (void)sync_file_range(handle, offset, n, SYNC_FILE_RANGE_WRITE);
}

static void posix_uncache(void *ctx, int handle, int64_t offset, int64_t n) {
    (void)ctx;
    (void)posix_fadvise(handle, offset, n, POSIX_FADV_DONTNEED);
}

static void posix_unlock(void *ctx) {
    struct log_dir *dir = ctx;
    if (dir->lock_fd >= 0)
        close(dir->lock_fd);
    dir->lock_fd = -1;
    (void)flock(dir->fd, LOCK_UN);
}

/* The directory's own lock survives the removal of the lock file. Earlier releases know only the file, and some network
 * file systems cannot lock a directory. */
static int posix_lock(void *ctx) {
    struct log_dir *dir = ctx;
    if (flock(dir->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return -EWOULDBLOCK;
    int fd = dir->lock_fd = openat(dir->fd, LOCK_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0 || fstat(fd, &dir->lock_stat) != 0) {
        int e = errno;
        posix_unlock(dir);
        return -e;
    }
    /* The process ID is only informational, so a full file system must not prevent the start. */
    if (ftruncate(fd, 0) == 0)
        (void)dprintf(fd, "%ld\n", (long)getpid());
    return 0;
}

static bool is_lock_file(const struct log_dir *dir, const struct stat *st) {
    return st->st_dev == dir->lock_stat.st_dev && st->st_ino == dir->lock_stat.st_ino;
}

/* True if the lock file is intact, but its path now leads to another file system. The purpose of `umount -l` is to let
 * programs keep their files. */
static bool is_lazily_unmounted(const struct log_dir *dir) {
    struct stat st;
    if (fstatat(dir->fd, LOCK_FILE, &st, 0) != 0 || !is_lock_file(dir, &st))
        return false;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s", dir->lock_path);
    for (char *slash; (slash = strrchr(path, '/')) != NULL;) {
        *slash = '\0';
        if (stat(path, &st) == 0)
            return st.st_dev != dir->lock_stat.st_dev;
    }
    return false;
}

/* Follows the whole path, as the next server would. Other errors say nothing about the file's identity. */
static bool posix_holds_lock(void *ctx) {
    const struct log_dir *dir = ctx;
    struct stat st;
    bool is_gone = stat(dir->lock_path, &st) == 0
                       ? !is_lock_file(dir, &st)
                       : errno == ENOENT || errno == ENOTDIR || errno == ESTALE;
    return !is_gone || is_lazily_unmounted(dir);
}

/* Some file systems report no links for any file. Asking for the timestamps too would make the next write update them. */
static bool posix_is_unlinked(void *ctx, int handle) {
    const struct log_dir *dir = ctx;
    struct statx st;
    return dir->lock_stat.st_nlink > 0 && statx(handle, "", AT_EMPTY_PATH, STATX_NLINK, &st) == 0 &&
           (st.stx_mask & STATX_NLINK) && st.stx_nlink == 0;
}

const struct log_io log_io_posix = {
    .open = posix_open,
    .allocate = posix_allocate,
    .close = posix_close,
    .read = posix_read,
    .write = posix_write,
    .read_direct = posix_read_direct,
    .lock_file = posix_lock_file,
    .sync = posix_sync,
    .sync_dir = posix_sync_dir,
    .remove = posix_remove,
    .shrink = posix_shrink,
    .rename = posix_rename,
    .exchange = posix_exchange,
    .list = posix_list,
    .room = posix_room,
    .start_writeback = posix_start_writeback,
    .uncache = posix_uncache,
    .write_transient = posix_write_transient,
    .lock = posix_lock,
    .unlock = posix_unlock,
    .holds_lock = posix_holds_lock,
    .is_unlinked = posix_is_unlinked,
    .progress = posix_progress,
};
