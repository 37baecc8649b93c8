/* getopt_long without abbreviations, which each new option could make ambiguous. One thread. */
#pragma once

#include <getopt.h>

/* Like getopt_long, but a long option needs its whole name. Stop calling it after '?'. */
int long_option_next(int argc, char **argv, const char *shorts, const struct option *longs);
