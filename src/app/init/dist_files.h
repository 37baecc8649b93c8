/* The files of dist/ that `nixie init --system` installs, as a release archive has them. embed.py generates the table. */
#pragma once

struct dist_file {
    const char *name, *text;
};

/* Ends with an entry without a name. */
extern const struct dist_file dist_files[];
