#include "base/long_option.h"

#include "base/bytes.h"

#include <string.h>

static bool is_unknown(const char *argument, const struct option *longs) {
    if (strncmp(argument, "--", 2) != 0 || argument[2] == '\0')
        return false;
    const struct span name = span_of(argument + 2, strcspn(argument + 2, "="));
    while (longs->name != NULL && !span_equal_str(name, longs->name))
        longs++;
    return longs->name == NULL;
}

int long_option_next(int argc, char **argv, const char *shorts, const struct option *longs) {
    int next = optind > 0 ? optind : 1;
    /* getopt skips other arguments, unless the short options begin with +. */
    while (shorts[0] != '+' && next < argc && (argv[next][0] != '-' || argv[next][1] == '\0'))
        next++;
    if (next >= argc || !is_unknown(argv[next], longs))
        return getopt_long(argc, argv, shorts, longs, NULL);
    optind = next + 1;
    optopt = 0;
    return '?';
}
