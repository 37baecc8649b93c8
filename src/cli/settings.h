/* What is common to all commands and was not given as an option: from the environment, from the person's
 * settings file (base/settings_file.h), or by default. One thread.
 *
 *     output = table
 *     server = prod           the default: a section, or a URL
 *
 *     [prod]                  nixie --server prod
 *     server = https://nixie.example.com
 *     token-file = prod.token
 *
 * The file is $XDG_CONFIG_HOME/nixie/client.conf, or else ~/.config/nixie/client.conf. An option goes before
 * a variable, and that before the file. What belongs to a server that was chosen by an option goes before
 * variables, which may be those of another one. */
#pragma once

#include "cli/context.h"

/* Set by `nixie try`. It overrides every other address, in the command and in the libraries. */
#define CLIENT_TRY_VARIABLE "NIXIE_TRY_SERVER"
#define CLIENT_TRY_TOKEN_VARIABLE "NIXIE_TRY_TOKEN"

/* Completes what the options said. Returns -1, or the exit code when something is wrong, and said. */
int client_settle(struct cli *cli);
/* Frees what client_settle made. */
void client_settings_release(struct cli *cli);
/* The current content of the token file, which the caller frees. NULL if there is no such file. */
char *client_reread_token(const struct cli *cli);
