/* What `nixie init --system` does like the Debian package: the user, the program and the systemd units. Functions that return false
 * have printed the error. One thread. */
#pragma once

#include "app/init/files.h"
#include "app/init/setup.h"

#define SYSTEM_DATA_DIRECTORY "/var/lib/nixie"
#define SYSTEM_BACKUP_DIRECTORY "/var/lib/nixie-backups/hourly"

struct system {
    char program[PATH_MAX];   /* that nixie.service runs */
    char directory[PATH_MAX]; /* of its nixie.conf */
    uid_t uid;                /* of its user, after system_install */
    gid_t gid;
};

/* Reads the paths from the installed unit, or else from the embedded one, and checks that the service can be set up. */
bool system_inspect(struct system *ret) MUST_CHECK;
/* True for the nixie.conf that the package and `make install` bring. */
bool system_is_default_config(struct span text);
/* The same for the file that a first installation of the Debian package writes, together with a token. */
bool system_is_package_config(struct span text);

/* Adds whichever of the user, the program and the units is missing. The user is never removed again. */
bool system_install(struct system *system, struct changes *c) MUST_CHECK;
/* Adds the settings of nixie-backup.service, if they are missing. */
bool system_add_backup_settings(const struct setup *s, struct changes *c) MUST_CHECK;
/* Makes systemd read the units. */
bool system_reload(void) MUST_CHECK;
/* Enables and starts the server and the backup timer. */
bool system_start(void) MUST_CHECK;
