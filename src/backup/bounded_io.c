#include "backup/bounded_io.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { OPEN_MAX = 8 };

struct file {
    void *dir;
    char *name; /* NULL: the handle is free */
    int fd;     /* -1 while the file is closed */
    uint64_t used_at;
    /* Either of these keeps it open: */
    bool is_dirty;    /* a sync through another descriptor could miss a write error */
    bool is_unlinked; /* `name` no longer refers to it */
};

static struct {
    struct file *files; /* by handle */
    size_t count, open_count;
    uint64_t uses;
} table;

static int close_descriptor(struct file *f) {
    int e = log_io_posix.close(f->dir, f->fd);
    f->fd = -1;
    table.open_count--;
    return e;
}

static void close_least_recently_used(void) {
    struct file *oldest = NULL;
    for (struct file *f = table.files; f < table.files + table.count; f++)
        if (f->fd >= 0 && !f->is_dirty && !f->is_unlinked &&
            (oldest == NULL || f->used_at < oldest->used_at))
            oldest = f;
    if (oldest != NULL)
        (void)close_descriptor(oldest);
}

/* Returns the file's descriptor, or -errno. */
static int acquire(struct file *f, bool create, int64_t size) {
    f->used_at = ++table.uses;
    if (f->fd >= 0)
        return f->fd;
    if (table.open_count >= OPEN_MAX)
        close_least_recently_used();
    int fd = log_io_posix.open(f->dir, f->name, create, size);
    if (fd >= 0) {
        f->fd = fd;
        table.open_count++;
    }
    return fd;
}

static int for_reading(int handle) {
    return acquire(&table.files[handle], false, 0);
}

static int for_writing(int handle) {
    table.files[handle].is_dirty = true;
    return for_reading(handle);
}

/* Call before a name changes its meaning. 0 or -errno. */
static int keep_open(void *dir, const char *name) {
    for (size_t i = 0; i < table.count; i++) {
        struct file *f = &table.files[i];
        if (f->name == NULL || f->dir != dir || strcmp(f->name, name) != 0)
            continue;
        int fd = acquire(f, false, 0);
        if (fd < 0)
            return fd;
        f->is_unlinked = true;
    }
    return 0;
}

static int bounded_close(void *dir, int handle) {
    (void)dir;
    struct file *f = &table.files[handle];
    free(f->name);
    f->name = NULL;
    return f->fd >= 0 ? close_descriptor(f) : 0;
}

static int bounded_open(void *dir, const char *name, bool create, int64_t size) {
    size_t i = 0;
    while (i < table.count && table.files[i].name != NULL)
        i++;
    if (i == table.count)
        table.files = mem_grow(table.files, ++table.count * sizeof *table.files);
    table.files[i] = (struct file){.dir = dir, .name = mem_strdup(name), .fd = -1};
    int fd = acquire(&table.files[i], create, size);
    if (fd >= 0)
        return (int)i;
    (void)bounded_close(dir, (int)i);
    return fd;
}

static int bounded_read(void *dir, int handle, int64_t offset, void *p, size_t n) {
    int fd = for_reading(handle);
    return fd < 0 ? fd : log_io_posix.read(dir, fd, offset, p, n);
}

static int bounded_write(void *dir, int handle, int64_t offset, const void *p, size_t n) {
    int fd = for_writing(handle);
    return fd < 0 ? fd : log_io_posix.write(dir, fd, offset, p, n);
}

static int bounded_shrink(void *dir, int handle, int64_t size) {
    int fd = for_writing(handle);
    return fd < 0 ? fd : log_io_posix.shrink(dir, fd, size);
}

static int bounded_allocate(void *dir, int handle, int64_t size) {
    int fd = for_reading(handle); /* it syncs the file itself */
    return fd < 0 ? fd : log_io_posix.allocate(dir, fd, size);
}

static int bounded_sync(void *dir, int handle) {
    int fd = for_reading(handle);
    table.files[handle].is_dirty = false;
    return fd < 0 ? fd : log_io_posix.sync(dir, fd);
}

static int bounded_remove(void *dir, const char *name) {
    int e = keep_open(dir, name);
    return e < 0 ? e : log_io_posix.remove(dir, name);
}

static int keep_both_open(void *dir, const char *a, const char *b) {
    int e = keep_open(dir, a);
    return e < 0 ? e : keep_open(dir, b);
}

static int bounded_rename(void *dir, const char *from, const char *to) {
    int e = keep_both_open(dir, from, to);
    return e < 0 ? e : log_io_posix.rename(dir, from, to);
}

static int bounded_exchange(void *dir, const char *a, const char *b) {
    int e = keep_both_open(dir, a, b);
    return e < 0 ? e : log_io_posix.exchange(dir, a, b);
}

const struct log_io *bounded_io(void) {
    static struct log_io io;
    io = log_io_posix;
    io.is_unlinked = NULL; /* it takes a descriptor, and only a server needs it */
    io.open = bounded_open;
    io.close = bounded_close;
    io.read = bounded_read;
    io.write = bounded_write;
    io.shrink = bounded_shrink;
    io.allocate = bounded_allocate;
    io.sync = bounded_sync;
    io.remove = bounded_remove;
    io.rename = bounded_rename;
    io.exchange = bounded_exchange;
    io.read_direct = NULL; /* the handles are not descriptors */
    io.lock_file = NULL;
    io.start_writeback = NULL;
    io.uncache = NULL;
    io.write_transient = NULL;
    return &io;
}
