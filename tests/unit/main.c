/* The unit program. A process runs one suite, so suites cannot affect each other.
 *
 * usage: unit NAME [ARGUMENT...]     runs test_NAME.c; the last line is "N passed, N failed"
 *        unit --list                 prints the names */
#include "suites.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { SUITES_MAX = 1024 };

static struct suite {
    char name[64];
    int (*run)(int argc, char **argv);
} suites[SUITES_MAX];
static size_t suite_count;

void suite_register(const char *path, int (*run)(int argc, char **argv)) {
    assert(suite_count < SUITES_MAX);
    struct suite *suite = &suites[suite_count++];
    const int matched = sscanf(basename(path), "test_%63[^.]", suite->name);
    assert(matched == 1);
    suite->run = run;
}

int main(int argc, char **argv) {
    if (argc < 2) {
        fputs("usage: unit NAME [ARGUMENT...]\n       unit --list\n", stderr);
        return 2;
    }
    if (strcmp(argv[1], "--list") == 0) {
        for (size_t i = 0; i < suite_count; i++)
            puts(suites[i].name);
        return 0;
    }
    for (size_t i = 0; i < suite_count; i++)
        if (strcmp(argv[1], suites[i].name) == 0)
            return suites[i].run(argc - 1, argv + 1);
    fprintf(stderr, "unit: no suite is named %s; unit --list prints the names\n", argv[1]);
    return 2;
}
