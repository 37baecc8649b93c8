/* Named secrets: one file each in the directory of the setting `secrets-dir`, which is process-wide. Only names may be
 * stored, logged or returned to clients. Nothing is cached, so a changed file applies to the next read. Any thread. */
#pragma once

#include "base/bytes.h"

#define SECRET_NAME_MAX 128
#define SECRET_BYTES_MAX (64 * 1024)

/* Copies the path. NULL unsets the directory. */
void secrets_set_directory(const char *path);

/* A name has 1 to SECRET_NAME_MAX letters, digits, '.', '_' and '-', and does not begin with '.'. */
bool secret_name_is_valid(struct span name);

/* A message that names the secret and contains no part of its value. */
struct secret_error {
    char text[256];
    char reason[96]; /* the same without the name */
};

/* Returns the value without a UTF-8 byte order mark and trailing line breaks, and with CRLF replaced by LF. Returns NULL
 * if the file is unreadable, empty, too large or not text. */
char *secret_read(struct span name, struct secret_error *ret_error) MUST_CHECK;
/* Erases and frees a value. Accepts NULL. */
void secret_free(char *value);

/* A number that changes with the value; 0 if it cannot be read. The owner of a long-lived connection polls this to
 * learn when to reconnect. It is derived from the value, so it must not be shown either. */
uint64_t secret_version(struct span name);
