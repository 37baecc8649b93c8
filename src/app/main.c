#include "app/serve.h"
#include "base/crash.h"
#include "cli/cli.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

/* The linker's --wrap sends failed assertions here. glibc's message would not be JSON, and would wait for a full pipe. */
_Noreturn void __real___assert_fail(const char *expression, const char *file, unsigned line,
                                    const char *function);
_Noreturn void __wrap___assert_fail(const char *expression, const char *file, unsigned line,
                                    const char *function);

__attribute__((used)) void __wrap___assert_fail(const char *expression, const char *file,
                                                unsigned line, const char *function) {
    crash_fail_assertion(expression, file, line);
    __real___assert_fail(expression, file, line, function);
}

/* The number of a closed standard stream would go to the next file that is opened: log lines would be
 * written into a segment. What stands in their place reads as empty and takes nothing. */
static void hold_standard_streams(void) {
    int fd;
    do
        fd = open("/dev/null", O_RDONLY);
    while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0)
        close(fd);
}

int main(int argc, char **argv) {
    hold_standard_streams();
    if (argc > 1 && strcmp(argv[1], "serve") == 0)
        return serve_main(argc - 1, argv + 1);
    if (argc > 1 && strcmp(argv[1], "init") == 0)
        return init_main(argc, argv);
    if (argc > 1 && strcmp(argv[1], "log") == 0)
        return log_main(argc, argv);
    if (argc > 1 && strcmp(argv[1], "restore") == 0)
        return restore_main(argc - 1, argv + 1);
    if (argc > 2 && strcmp(argv[1], "cluster") == 0 && strcmp(argv[2], "init") == 0)
        return cluster_init_main(argc - 2, argv + 2);
    if (argc > 2 && strcmp(argv[1], "cluster") == 0 && strcmp(argv[2], "leave") == 0)
        return cluster_leave_main(argc - 2, argv + 2);
    return cli_main(argc, argv);
}
