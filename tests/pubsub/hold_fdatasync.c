/* Preloaded by test_durability.py: fdatasync waits while the file HOLD_FDATASYNC exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fd) {
    const char *gate = getenv("HOLD_FDATASYNC");
    while (gate != NULL && access(gate, F_OK) == 0)
        usleep(1000);
    return (int)syscall(SYS_fdatasync, fd);
}
