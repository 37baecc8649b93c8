/* The source revision, which the build substitutes into commit.c.in. */
#pragma once

/* The abbreviated Git commit, or "unknown" if the sources are not a Git checkout. */
extern const char build_commit[];
