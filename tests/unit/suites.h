/* The list of suites in the unit program. */
#pragma once

/* Adds a suite, before main() starts. `path` is its source file, test_NAME.c. */
void suite_register(const char *path, int (*run)(int argc, char **argv));
