/* Creates the files of `nixie init`, and removes them again if a later step fails. Functions that return false have printed the
 * error. One thread. */
#pragma once

#include "base/bytes.h"

#include <limits.h>
#include <sys/types.h>

struct file_access {
    mode_t mode;
    uid_t uid; /* -1 keeps the creator's, like `gid` */
    gid_t gid;
};
#define FILE_ACCESS(bits)                                                                          \
    ((struct file_access){.mode = (bits), .uid = (uid_t)(-1), .gid = (gid_t)(-1)})

/* The paths that were created, oldest first. */
struct changes {
    char **paths;
    size_t count;
};

/* Prints "nixie init: ..." on standard error, and returns false. */
bool init_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Also true for a dangling link. */
bool path_exists(const char *path);
bool path_join(const char *directory, const char *name, char ret[static PATH_MAX]) MUST_CHECK;
/* Keeps the links of an absolute path, and that of the last name, because their targets change when a certificate is renewed. */
bool path_make_absolute(const char *path, char ret[static PATH_MAX]) MUST_CHECK;
bool path_read(const char *path, struct buf *out) MUST_CHECK;
bool path_set_access(const char *path, struct file_access access) MUST_CHECK;

/* These create missing parents, and leave an existing path as it is. */
bool changes_add_directory(struct changes *c, const char *path,
                           struct file_access access) MUST_CHECK;
bool changes_add_file(struct changes *c, const char *path, struct span content,
                      struct file_access access) MUST_CHECK;
/* Creates or replaces a file atomically. A replacement is not undone. */
bool changes_put_file(struct changes *c, const char *path, struct span content,
                      struct file_access access) MUST_CHECK;
/* Records a path that the caller has created. */
void changes_record(struct changes *c, const char *path);

void changes_undo(const struct changes *c);
void changes_release(struct changes *c);
