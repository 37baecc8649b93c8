/* The destinations of nixie backup. Each function returns -1 when a verified backup is stored, or an
 * exit code after printing the error. One thread. */
#pragma once

#include "cli/backup/source.h"

/* `keep` is the number of generations to keep, or 0 to neither add nor delete one. */
int backup_to_folder(struct source *source, const char *path, size_t keep);
int backup_to_tar(struct source *source); /* on standard output */

/* Prints the backups in a folder, and returns the exit code. */
int backup_list(const struct cli *cli, const char *path);
