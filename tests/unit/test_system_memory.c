/* Reads cgroup limits from a mock hierarchy in a temporary directory. */
#include "base/system_memory.h"

#include "check.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static const struct {
    const char *path, *text; /* text NULL: a directory */
} tree[] = {
    {"slice", NULL},           {"slice/memory.max", "3000\n"},
    {"slice/unlimited", NULL}, {"slice/unlimited/memory.max", "max\n"},
    {"slice/throttled", NULL}, {"slice/throttled/memory.high", "2000\n"},
    {"memory", NULL},          {"memory/memory.limit_in_bytes", "5000\n"},
    {"memory/own", NULL},      {"memory/own/memory.limit_in_bytes", "4000\n"},
    {"membership", ""},
};

static bool write_file(const char *path, const char *text) {
    FILE *f = fopen(path, "we");
    assert(f != NULL);
    fputs(text, f);
    return fclose(f) == 0;
}

static uint64_t limit_of(const char *membership) {
    CHECK(write_file("membership", membership));
    return system_memory_cgroup_limit("membership", ".");
}

static void version_2(void) {
    CHECK_EQ(limit_of("0::/slice\n"), 3000);
    CHECK_EQ(limit_of("0::/slice/unlimited\n"), 3000);
    CHECK_EQ(limit_of("0::/slice/throttled\n"), 2000);
    CHECK_EQ(limit_of("0::/\n"), UINT64_MAX);
}

static void version_1(void) {
    CHECK_EQ(limit_of("5:cpu:/slice\n4:memory:/own\n0::/\n"), 4000);
    CHECK_EQ(limit_of("4:memory:/docker/not-visible-inside\n"), 5000);
}

static void no_cgroup(void) {
    CHECK_EQ(limit_of(""), UINT64_MAX);
    CHECK_EQ(system_memory_cgroup_limit("missing", "."), UINT64_MAX);
}

int main(void) {
    char root[] = "/tmp/nixie-cgroup-XXXXXX";
    const size_t n = sizeof tree / sizeof *tree;
    bool ok = mkdtemp(root) != NULL && chdir(root) == 0;
    for (size_t i = 0; ok && i < n; i++)
        ok = tree[i].text != NULL ? write_file(tree[i].path, tree[i].text)
                                  : mkdir(tree[i].path, 0700) == 0;
    assert(ok);
    RUN(version_2);
    RUN(version_1);
    RUN(no_cgroup);
    for (size_t i = n; i-- > 0;)
        (void)remove(tree[i].path);
    (void)rmdir(root);
    return check_done();
}
