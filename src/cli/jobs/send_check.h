/* Shows the server's check of the destinations in a plan, or in the dry run of a replay or an edit. One thread. */
#pragma once

#include "cli/remote.h"

/* Appends a line for each destination. */
void send_check_add_topics(const struct json *check, struct buf *out);
/* Prints the destinations and the warnings on standard error, unless the command is quiet. */
void send_check_show(const struct cli *cli, const struct json *check);
/* The first warning that has this flag, or NULL. */
const struct json *send_check_find(const struct json *check, const char *flag);
/* True if a destination is missing, or needs --force. */
bool send_check_predicts_refusal(const struct json *check, bool is_forced);
/* Says so for a send that nobody waits for, and returns the exit code. */
int send_check_report_refusal(const struct cli *cli, const char *queue);

#define OPTION_TOPIC(to)                                                                           \
    {                                                                                              \
        .name = "topic", .value = "TOPIC", .text = (to), .max = LIMIT_QUEUE_NAME,                  \
        .help = "for a source's dead letters: the broker's topic (default: where each failed)"     \
    }

enum { SEND_CHECK_WAIT_S = 30 }; /* the server waits for the broker */
