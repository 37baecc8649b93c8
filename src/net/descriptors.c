/* The number of a new descriptor does not show how many are left: a closed connection leaves a gap
 * below files that stay open. So the free ones are counted. */
#include "net/descriptors.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

enum { POLLED_MAX = 256 };

unsigned descriptors_max(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT_MAX)
        return INT_MAX;
    return (unsigned)limit.rlim_cur;
}

/* The usual case, in one system call. The highest numbers are the last to be used. */
static bool highest_are_free(unsigned count) {
    const unsigned max = descriptors_max();
    if (count > POLLED_MAX || count > max)
        return false;
    struct pollfd highest[POLLED_MAX];
    for (unsigned i = 0; i < count; i++)
        highest[i] = (struct pollfd){.fd = (int)(max - 1 - i)};
    if (poll(highest, count, 0) < 0)
        return false;
    for (unsigned i = 0; i < count; i++) {
        if (highest[i].revents != POLLNVAL)
            return false;
    }
    return true;
}

bool descriptors_are_free(int open_fd, unsigned count) {
    if (highest_are_free(count))
        return true;
    /* Holds one at a time, because other threads may need the rest. */
    for (int fd = -1; count > 0; count--) {
        fd = fcntl(open_fd, F_DUPFD_CLOEXEC, fd + 1);
        if (fd < 0)
            return false;
        close(fd);
    }
    return true;
}
