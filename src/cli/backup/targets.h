/* The destinations of nixie backup. Each function returns -1 when a verified backup is stored, or an
 * exit code after printing the error. One thread. */
#pragma once

#include "cli/backup/source.h"

/* Keeps the backup in a folder current. Returns only after an error that needs an operator. `keep` is as in struct folder. */
int backup_follow(struct source *source, const char *path, size_t keep);
int backup_to_tar(struct source *source); /* on standard output */

/* Runs the shell command of --then for the finished backup in `path`. */
int backup_run_command(const struct cli *cli, const char *command, const char *path);

/* --list, --followers and --retire. They return the exit code. */
int backup_list(const struct cli *cli, const char *path);
int backup_list_followers(const struct cli *cli);
int backup_retire_follower(const struct cli *cli, const char *name);
