#include "base/notify.h"

#include "base/clock.h"
#include "base/logging.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

void notify(const char *lines) {
    const char *path = getenv("NOTIFY_SOCKET");
    if (path == NULL || *path == '\0')
        return;
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = strlen(path);
    if ((*path != '/' && *path != '@') || n >= sizeof to.sun_path) {
        log_warn("NOTIFY_SOCKET is not a socket path: %s", path);
        return;
    }
    memcpy(to.sun_path, path, n);
    if (*path == '@') /* a name without a file */
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    socklen_t bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
    if (fd < 0 || sendto(fd, lines, strlen(lines), MSG_NOSIGNAL, (struct sockaddr *)&to, bytes) < 0)
        log_warn("NOTIFY_SOCKET %s: %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* The time tells systemd which of several signals this answers. */
void notify_reloading(void) {
    char lines[100];
    snprintf(lines, sizeof lines,
             "RELOADING=1\n"
             "MONOTONIC_USEC=%" PRId64 "\n"
             "STATUS=reloading the settings",
             clock_monotonic_us());
    notify(lines);
}
