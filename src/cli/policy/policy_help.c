#include "cli/policy/policy_help.h"

#include <stddef.h>

/* tests/cli/test_policy_help.py compares the names and built-in values with the server's. */
// clang-format off
const char *const policy_settings_help[] = {
    "A queue's own policy has the settings below. Change one with nixie queues QUEUE --set NAME=VALUE,\n"
    "or many with nixie apply. Built-in values are in parentheses. The server setting default.NAME\n"
    "replaces those marked *, and nixie queues QUEUE --effective shows what applies.\n",

    "Retries:\n"
    "  max_retries                  attempts after which a failing message is dead (3) *\n"
    "  max_deliveries               limit on all runs of a message, whatever their outcome\n"
    "  backoff.kind                 exponential, fixed or list (exponential) *\n"
    "  backoff.base_seconds         the fixed wait, or the base of the exponential one (1) *\n"
    "  backoff.factor               growth of the wait with each attempt (2) *\n"
    "  backoff.cap_seconds          longest exponential wait (3600) *\n"
    "  backoff.list_seconds         the waits of the kind list *\n"
    "  backoff.jitter               none, full or equal (none) *\n"
    "  rules                        retry rules by error\n"
    "  retry_rejected               count an AMQP rejection or requeue as a failed attempt *\n"
    "  retry_budget                 share of the deliveries that may be retries\n",

    "Time limits:\n"
    "  lease_seconds                time after which a silent worker loses its message (300) *\n"
    "  max_attempt_seconds          time limit of one attempt *\n"
    "  delay_seconds                delay of new messages (0)\n"
    "  ttl_seconds                  time after which an unfinished message expires\n",

    "Protection:\n"
    "  protect                      hold retries during an outage, instead of using up attempts *\n"
    "  outage_share                 share of failing messages that is an outage *\n"
    "  outage_seconds               longest time for which protect holds a message *\n"
    "  breaker                      circuit breaker; {} turns it on\n",

    "Objectives and alerts:\n"
    "  objectives.finish_seconds    time within which a message should finish, or off *\n"
    "  objectives.dead_share        share of messages that may die, or off *\n"
    "  objectives.dead_per_hour     deaths allowed per hour where no share applies, or off *\n"
    "  objectives.success_seconds   longest time without a success, or off *\n"
    "  alerts                       the queue's own receivers; [] exempts it from the server's\n"
    "  owner                        the responsible person or team\n"
    "  role                         work, delay or dead_letters\n",

    "Delivery:\n"
    "  order                        order within a key: none, block, park or batch (none)\n"
    "  rewind                       with order batch, a failure repeats the later messages of its key\n"
    "  fair                         keep a key with a large backlog from starving others (false)\n"
    "  max_processing               limit on messages in flight\n"
    "  max_rate                     limit on deliveries per second\n"
    "  push                         deliver to a webhook\n"
    "  forward_to                   queue or topic to which every message is forwarded\n"
    "  schedules                    jobs that are enqueued at set times\n",

    "Size and retention:\n"
    "  max_messages                 limit on unfinished messages\n"
    "  max_bytes                    limit on their size\n"
    "  overflow                     at a limit, reject a new message or make it dead (reject)\n"
    "  idempotency_window_seconds   time for which an idempotency key is remembered (3600)\n"
    "  retention.succeeded_seconds  time for which succeeded messages stay readable (3600)\n"
    "  retention.succeeded_max      how many of them stay readable (1000000)\n"
    "  retention.dead_seconds       time after which dead letters are discarded\n"
    "  expire_moved                 apply that to letters that moved to a dead-letter queue too\n"
    "  keep_sent_seconds            time for which a letter that was sent to a broker is kept\n"
    "  archive                      keep a topic's messages for seeks, and deliver none\n",

    "Dead letters:\n"
    "  dead_target                  queue to which dead letters move\n"
    "  dead_letter_topic            topic to which dead letters are published\n"
    "  allow_from                   queues that may name this one as their dead_target\n"
    "  redrive_limit                redrives per message, unless forced (3)\n"
    "  error_queue                  messages published here become dead letters of their origin\n"
    "  error_mapping                the fields of such a message that hold its origin and error\n"
    "  group_by                     header or payload field by which causes are grouped\n"
    "  application_frames           stack frames that belong to the application\n"
    "  mask                         payload fields and headers to hide from people\n",
    NULL,
};
// clang-format on
