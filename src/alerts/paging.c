#include "alerts/paging.h"

#include <stddef.h>
#include <string.h>

/* Advice, or a state that loses and strands no message. A comment gives any other reason. */
#define NO_PAGE PROBLEM_KINDS
/* The queue's alert of that kind reports the harm. */
#define QUEUE_ALERT(kind) PROBLEM_KINDS

/* scripts/reference requires a row for each check in doctor/checks.tsv, and shows the rows in docs/reference/doctor.md. The check of a
 * problem must also run in server_alert_findings. */
static const struct {
    const char *code;
    enum problem_kind problem;
} checks[] = {
    {"D01", NO_PAGE},
    {"D02", NO_PAGE},
    {"D03", NO_PAGE},
    {"D04", NO_PAGE},
    {"D05", NO_PAGE},
    {"D06", QUEUE_ALERT(objective)},
    {"D07", NO_PAGE},
    {"D08", NO_PAGE},
    {"D09", QUEUE_ALERT(soonest_expiry)},
    {"D10", NO_PAGE},
    {"D11", NO_PAGE},
    {"D12", PROBLEM_DISK},
    {"D13", NO_PAGE},
    {"D14", NO_PAGE},
    {"D15", NO_PAGE},
    {"D16", NO_PAGE},
    {"D17", NO_PAGE},
    {"D18", NO_PAGE}, /* a clock that moves back expires nothing */
    {"D19", NO_PAGE},
    {"D20", NO_PAGE},
    {"D21", NO_PAGE},
    {"D22", NO_PAGE},
    {"D23", NO_PAGE},
    {"D24", NO_PAGE},
    {"D25", PROBLEM_NODE},
    {"D26", PROBLEM_DISK},
    {"D27", NO_PAGE},
    {"D28", NO_PAGE},
    {"D29", NO_PAGE},
    {"D30", NO_PAGE},
    {"D32", NO_PAGE},
    {"D40", PROBLEM_MEMORY},
    {"D41", NO_PAGE},
    {"D42", PROBLEM_CERTIFICATE},
    {"D43", NO_PAGE},
    {"D44", PROBLEM_DISK},
    {"D50", NO_PAGE}, /* the server cannot store an alert, but its heartbeat stops */
    {"D51", NO_PAGE}, /* the leader still serves, and D25 reports a missing node */
    {"D52", NO_PAGE}, /* the leader still serves, and D25 reports a missing node */
    {"D53", NO_PAGE},
    {"D54", PROBLEM_SETTINGS},
    {"D55", NO_PAGE},
    {"D56", PROBLEM_ASIDE_LOG},
    {"D60", PROBLEM_SOURCE},
    {"D61", NO_PAGE}, /* an operator has chosen this state */
    {"D62", QUEUE_ALERT(source_lag)},
    {"D63", PROBLEM_SOURCE_LOSS},
    {"D64", PROBLEM_SOURCE_STALL},
    {"D65", QUEUE_ALERT(objective)},
    {"D70", NO_PAGE},
    {"D71", NO_PAGE},
    {"D72", QUEUE_ALERT(objective)},
    {"D73", NO_PAGE},
    {"D74", NO_PAGE},
    {"D90", NO_PAGE},
    {"D91", NO_PAGE},
    {"D92", NO_PAGE},
    {"D93", NO_PAGE},
    {"D95", NO_PAGE},
    {"D96", NO_PAGE},
    {"D97", QUEUE_ALERT(objective)},
    {"D98", NO_PAGE},
    {"D99", QUEUE_ALERT(objective)},
    {"D110", PROBLEM_RETENTION},
    {"D111", PROBLEM_RETENTION},
    {"D112", PROBLEM_CLOCK},
    {"D113", PROBLEM_DAMAGE},
    {"D114", NO_PAGE},
    {"D115", PROBLEM_DAMAGE},
    {"D116", NO_PAGE}, /* a hung server cannot store an alert, but its heartbeat stops */
    {"D117", NO_PAGE},
    {"D118", NO_PAGE},
    {"D119", NO_PAGE}, /* D60 follows once the credentials have expired */
    {"D120", PROBLEM_CREDENTIALS},
    {"D130", QUEUE_ALERT(objective)},
    {"D131", QUEUE_ALERT(objective)},
    {"D132", QUEUE_ALERT(objective)},
    {"D135", NO_PAGE},
    {"D136", NO_PAGE}, /* the chat is told once */
    {"D150", NO_PAGE},
    {"D151", PROBLEM_BACKUP},
    {"D152", PROBLEM_TOKEN},
    {"D153", PROBLEM_BACKUP_OVERDUE},
    {"D160", QUEUE_ALERT(objective)},
    {"D170", NO_PAGE},
    {"D171", NO_PAGE},
    {"D172", NO_PAGE},
    {"D173", NO_PAGE},
    {"D174", NO_PAGE},
    {"D175", NO_PAGE},
    {"D177", PROBLEM_RESTORE},
    {"D180", NO_PAGE},
    {"D181", NO_PAGE},
    {"D182", PROBLEM_RECEIVER},
    {"D183", PROBLEM_LIMIT},
    {"D184", PROBLEM_RELOAD},
    {"D185", PROBLEM_CERTIFICATE_NAMES},
    {"D186", PROBLEM_EXTERNAL_ENDPOINTS},
    {"D187", NO_PAGE},
};

enum problem_kind problem_kind_of(const char *code) {
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        if (strcmp(code, checks[i].code) == 0)
            return checks[i].problem;
    }
    return PROBLEM_KINDS;
}
