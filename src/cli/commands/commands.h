/* All commands, in the order of `nixie --help`. Each is a `const struct command NAME_command`, defined
 * beside its code: in a file of this folder, in cli/work/ or in cli/bench/. */
#pragma once

#include "cli/context.h"

#define COMMANDS(X)                                                                                \
    X(serve)                                                                                       \
    X(queues)                                                                                      \
    X(enqueue)                                                                                     \
    X(claim)                                                                                       \
    X(succeed)                                                                                     \
    X(fail)                                                                                        \
    X(release)                                                                                     \
    X(extend)                                                                                      \
    X(replay)                                                                                      \
    X(ls)                                                                                          \
    X(show)                                                                                        \
    X(dead)                                                                                        \
    X(groups)                                                                                      \
    X(group)                                                                                       \
    X(attempts)                                                                                    \
    X(diff)                                                                                        \
    X(redrive)                                                                                     \
    X(jobs)                                                                                        \
    X(discard)                                                                                     \
    X(cancel)                                                                                      \
    X(hurry)                                                                                       \
    X(undiscard)                                                                                   \
    X(edit)                                                                                        \
    X(purge)                                                                                       \
    X(top)                                                                                         \
    X(stats)                                                                                       \
    X(workers)                                                                                     \
    X(pause)                                                                                       \
    X(resume)                                                                                      \
    X(park)                                                                                        \
    X(unpark)                                                                                      \
    X(classify)                                                                                    \
    X(doctor)                                                                                      \
    X(plan)                                                                                        \
    X(balance)                                                                                     \
    X(apply)                                                                                       \
    X(dump)                                                                                        \
    X(export)                                                                                      \
    X(import)                                                                                      \
    X(import_rabbitmq)                                                                             \
    X(import_sqs)                                                                                  \
    X(policies)                                                                                    \
    X(policy)                                                                                      \
    X(vhosts)                                                                                      \
    X(vhost)                                                                                       \
    X(audit)                                                                                       \
    X(work)                                                                                        \
    X(backup)                                                                                      \
    X(restore)                                                                                     \
    X(bench)                                                                                       \
    X(token)                                                                                       \
    X(config)                                                                                      \
    X(cluster)                                                                                     \
    X(log)                                                                                         \
    X(completion)                                                                                  \
    X(version)                                                                                     \
    X(help)

#define COMMAND_DECLARE(name) extern const struct command name##_command;
COMMANDS(COMMAND_DECLARE)
#undef COMMAND_DECLARE

/* NULL when there is none of that name. */
const struct command *command_find(const char *name);

/* Says so, and which one may be meant; returns CLI_USAGE. */
int command_unknown(const struct cli *cli, const char *name);

/* What --version and --help print before a command, and --help with one. Each returns the exit code. */
int version_print(const struct cli *cli);
int help_print_overview(const struct cli *cli);
int help_print(struct cli *cli, const char *name);
