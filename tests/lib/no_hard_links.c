/* LD_PRELOAD: imitates a file system without hard links. */
#include <errno.h>
#include <unistd.h>

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    (void)from_dir, (void)from, (void)to_dir, (void)to, (void)flags;
    errno = EPERM;
    return -1;
}
