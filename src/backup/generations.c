#include "backup/generations.h"

#include "backup/files.h"
#include "base/mem.h"
#include "base/number.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static int open_directory(int dir, const char *name) {
    int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    return fd;
}

/* -- names, such as 000042-20261224T095823Z ---------------------------------------------------- */

static bool parse_name(const char *name, uint64_t *ret_number) {
    size_t zeros = strspn(name, "0"), digits = strspn(name, "0123456789");
    return strlen(name) < BACKUP_NAME_BYTES &&
           fnmatch("-[0-9]???????T[0-9]?????Z", name + digits, 0) == 0 &&
           number_parse(span_of(name + zeros, digits - zeros), UINT32_MAX, ret_number);
}

bool generation_is_name(const char *name) {
    uint64_t number;
    return parse_name(name, &number);
}

static struct generation next_generation(const struct generations *g, int64_t at) {
    struct generation next = {.number = g->count > 0 ? g->items[g->count - 1].number + 1 : 1};
    const time_t seconds = at / 1000;
    struct tm utc = {0};
    (void)gmtime_r(&seconds, &utc);
    size_t n = (size_t)snprintf(next.name, sizeof next.name, "%06" PRIu64, next.number);
    (void)strftime(next.name + n, sizeof next.name - n, "-%Y%m%dT%H%M%SZ", &utc);
    return next;
}

/* -- reading ----------------------------------------------------------------------------------- */

static void append(struct generations *g, const struct generation *item) {
    g->items = mem_grow(g->items, (g->count + 1) * sizeof *item);
    g->items[g->count++] = *item;
}

static void load_entry(void *ctx, const char *name) {
    struct generation item = {0};
    if (!parse_name(name, &item.number))
        return;
    memcpy(item.name, name, strlen(name) + 1);
    append(ctx, &item);
}

static int compare_numbers(const void *a, const void *b) {
    const struct generation *x = a, *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

int generations_load(struct generations *g, int dir) {
    *g = (struct generations){.dir = dir};
    int e = directory_visit(dir, load_entry, g);
    if (g->count > 0)
        qsort(g->items, g->count, sizeof *g->items, compare_numbers);
    return e;
}

void generations_release(struct generations *g) {
    free(g->items);
}

int generations_manifest(const struct generations *g, size_t index, struct backup *ret) {
    char path[2 * BACKUP_NAME_BYTES];
    (void)snprintf(path, sizeof path, "%s/" BACKUP_FILE, g->items[index].name);
    return backup_manifest_read(g->dir, path, ret);
}

/* -- writing ----------------------------------------------------------------------------------- */

static int copy_segment(int from, int to, const struct backup *b, uint64_t number) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    int file = file_create(to, name);
    if (file < 0)
        return file;
    int e = backup_segment_read(from, number, backup_segment_bytes(b, number), file_write, &file);
    if (e == 0 && fdatasync(file) != 0)
        e = -errno;
    close(file);
    return e;
}

/* The manifest is copied, so that damage to one does not affect another generation. An undo point needs no option, so it must also
 * work without hard links. */
static int populate(int from, int to, const struct backup *b) {
    for (uint64_t number = b->first_segment; number <= b->last_segment; number++) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(name, number);
        int e = linkat(from, name, to, name, 0) != 0 ? -errno : 0;
        if ((e == -EPERM || e == -EOPNOTSUPP) && b->before[0] != '\0')
            e = copy_segment(from, to, b, number);
        if (e < 0)
            return e;
    }
    return backup_manifest_write(to, BACKUP_FILE, b);
}

int generations_add(struct generations *g, const struct backup *b) {
    const struct generation next = next_generation(g, b->at);
    int e = directory_remove(g->dir, GENERATION_PART);
    if (e < 0)
        return e;
    int part = mkdirat(g->dir, GENERATION_PART, 0700) != 0
                   ? -errno
                   : open_directory(g->dir, GENERATION_PART);
    if (part < 0)
        return part;
    e = populate(g->dir, part, b);
    close(part);
    if (e == 0 && (renameat(g->dir, GENERATION_PART, g->dir, next.name) != 0 || fsync(g->dir) != 0))
        e = -errno;
    if (e == 0)
        append(g, &next);
    else
        (void)directory_remove(g->dir, GENERATION_PART);
    return e;
}

int generations_remove(struct generations *g, size_t index) {
    struct generation *item = &g->items[index];
    if (renameat(g->dir, item->name, g->dir, GENERATION_PART) != 0 || fsync(g->dir) != 0)
        return -errno;
    memmove(item, item + 1, (--g->count - index) * sizeof *item);
    return directory_remove(g->dir, GENERATION_PART);
}

static int relink(int from, const char *replacement, int to, const char *name) {
    (void)unlinkat(to, replacement, 0);
    bool is_done = linkat(from, replacement, to, replacement, 0) == 0 &&
                   renameat(to, replacement, to, name) == 0 && fsync(to) == 0;
    return is_done ? 0 : -errno;
}

int generations_repair(const struct generations *g, const char *damaged, const char *replacement) {
    struct stat original, linked;
    if (fstatat(g->dir, damaged, &original, 0) != 0)
        return errno == ENOENT ? 0 : -errno;
    int e = 0;
    for (size_t i = 0; e == 0 && i < g->count; i++) {
        int dir = open_directory(g->dir, g->items[i].name);
        if (dir < 0)
            return dir;
        if (fstatat(dir, damaged, &linked, 0) == 0 && linked.st_ino == original.st_ino)
            e = relink(g->dir, replacement, dir, damaged);
        close(dir);
    }
    return e;
}
