/* All commands, in the order of `nixie help --all`. Each is a `const struct command NAME_command`, defined
 * beside its code: in a file of this folder, in cli/work/, cli/guard/, cli/try/ or cli/bench/. */
#pragma once

#include "cli/context.h"

#include <stdio.h>

#define COMMANDS_BY_TASK(TASK, X)                                                                  \
    TASK("Run the server")                                                                         \
    X(init)                                                                                        \
    X(serve)                                                                                       \
    X(config)                                                                                      \
    X(version)                                                                                     \
    TASK("Send and process messages")                                                              \
    X(enqueue)                                                                                     \
    X(work)                                                                                        \
    X(push)                                                                                        \
    X(claim)                                                                                       \
    X(succeed)                                                                                     \
    X(fail)                                                                                        \
    X(release)                                                                                     \
    X(extend)                                                                                      \
    TASK("Publish and subscribe")                                                                  \
    X(publish)                                                                                     \
    X(topics)                                                                                      \
    X(topic)                                                                                       \
    X(subscribe)                                                                                   \
    X(unsubscribe)                                                                                 \
    TASK("Inspect or reschedule messages")                                                         \
    X(find)                                                                                        \
    X(ls)                                                                                          \
    X(show)                                                                                        \
    X(outcome)                                                                                     \
    X(cancel)                                                                                      \
    X(hurry)                                                                                       \
    TASK("Configure queues")                                                                       \
    X(queues)                                                                                      \
    X(apply)                                                                                       \
    X(dump)                                                                                        \
    X(schedules)                                                                                   \
    X(classify)                                                                                    \
    X(plan)                                                                                        \
    TASK("Stop and restart deliveries")                                                            \
    X(pause)                                                                                       \
    X(resume)                                                                                      \
    X(seek)                                                                                        \
    X(park)                                                                                        \
    X(unpark)                                                                                      \
    TASK("Investigate dead letters")                                                               \
    X(groups)                                                                                      \
    X(group)                                                                                       \
    X(regroup)                                                                                     \
    X(dead)                                                                                        \
    X(attempts)                                                                                    \
    X(diff)                                                                                        \
    TASK("Resolve dead letters")                                                                   \
    X(try)                                                                                         \
    X(replay)                                                                                      \
    X(redrive)                                                                                     \
    X(jobs)                                                                                        \
    X(edit)                                                                                        \
    X(discard)                                                                                     \
    X(undiscard)                                                                                   \
    X(purge)                                                                                       \
    TASK("Copy dead letters")                                                                      \
    X(export)                                                                                      \
    X(import)                                                                                      \
    TASK("Monitor")                                                                                \
    X(top)                                                                                         \
    X(stats)                                                                                       \
    X(workers)                                                                                     \
    X(alerts)                                                                                      \
    X(snooze)                                                                                      \
    X(dismiss)                                                                                     \
    X(doctor)                                                                                      \
    X(balance)                                                                                     \
    X(audit)                                                                                       \
    TASK("Connect other brokers")                                                                  \
    X(source)                                                                                      \
    X(guard)                                                                                       \
    TASK("Control access")                                                                         \
    X(token)                                                                                       \
    TASK("Manage AMQP topology")                                                                   \
    X(import_rabbitmq)                                                                             \
    X(vhosts)                                                                                      \
    X(vhost)                                                                                       \
    X(policies)                                                                                    \
    X(policy)                                                                                      \
    TASK("Import Service Bus entities")                                                            \
    X(import_servicebus)                                                                           \
    TASK("Import SQS queues")                                                                      \
    X(import_sqs)                                                                                  \
    TASK("Protect data")                                                                           \
    X(backup)                                                                                      \
    X(repair)                                                                                      \
    X(restore)                                                                                     \
    X(log)                                                                                         \
    X(clock)                                                                                       \
    TASK("Manage a cluster")                                                                       \
    X(cluster)                                                                                     \
    TASK("Generate load")                                                                          \
    X(bench)                                                                                       \
    TASK("Get help")                                                                               \
    X(help)                                                                                        \
    X(completion)

#define COMMAND_SKIP_TASK(title)
#define COMMANDS(X) COMMANDS_BY_TASK(COMMAND_SKIP_TASK, X)

#define COMMAND_DECLARE(name) extern const struct command name##_command;
COMMANDS(COMMAND_DECLARE)
#undef COMMAND_DECLARE

/* NULL when there is none of that name. */
const struct command *command_find(const char *name);

/* Says so, and which one may be meant; returns CLI_USAGE. */
int command_unknown(const struct cli *cli, const char *name);

/* Lists the commands of daily use. */
void help_print_daily(FILE *out);

/* What --version and --help print before a command, and --help with one. Each returns the exit code. */
int version_print(const struct cli *cli);
int help_print_overview(const struct cli *cli);
int help_print(struct cli *cli, const char *name);
