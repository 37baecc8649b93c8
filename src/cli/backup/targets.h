/* The destinations of nixie backup. Each function returns -1 when a verified backup is stored, or an
 * exit code after printing the error. One thread. */
#pragma once

#include "cli/backup/source.h"

int backup_to_folder(struct source *source, const char *path);
int backup_to_tar(struct source *source); /* on standard output */
