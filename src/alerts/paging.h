/* Decides for each check of the doctor whether it pages. Internal to src/alerts/. Any thread. */
#pragma once

enum problem_kind {
    PROBLEM_DISK,
    PROBLEM_MEMORY,
    PROBLEM_BACKUP,
    PROBLEM_BACKUP_OVERDUE,
    PROBLEM_RESTORE,
    PROBLEM_CERTIFICATE,
    PROBLEM_CERTIFICATE_NAMES,
    PROBLEM_TOKEN,
    PROBLEM_NODE,
    PROBLEM_SETTINGS,
    PROBLEM_ASIDE_LOG,
    PROBLEM_CREDENTIALS,
    PROBLEM_DAMAGE,
    PROBLEM_CLOCK,
    PROBLEM_RETENTION,
    PROBLEM_SOURCE,
    PROBLEM_SOURCE_LOSS,
    PROBLEM_SOURCE_STALL,
    PROBLEM_RECEIVER,
    PROBLEM_LIMIT,
    PROBLEM_RELOAD,
    PROBLEM_EXTERNAL_ENDPOINTS,
    PROBLEM_KINDS
};

/* The problem that the server reports for a check, or PROBLEM_KINDS if it reports none. */
enum problem_kind problem_kind_of(const char *code);
