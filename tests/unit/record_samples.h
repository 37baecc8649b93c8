/* A sample of each record type. Neighboring fields differ, so that exchanging two changes the bytes. */
#pragma once

#include "log/record_fields.h"

#define TEXT(s)                                                                                    \
    { (const uint8_t *)(s), sizeof(s) - 1 }
#define LEDGER                                                                                     \
    {                                                                                              \
        .accepted = 11, .moved_in = 12, .succeeded = 13, .discarded = 14, .moved_out = 15,         \
        .expired = 16, .undiscarded = 17                                                           \
    }
#define EVENT                                                                                      \
    {                                                                                              \
        .event = EVENT_FAILED, .attempt = 2, .at = 3, .next_at = 4, .previous = 5,                 \
        .worker = TEXT("w"), .worker_version = TEXT("v2"), .error_class = TEXT("cls"),             \
        .error = TEXT("text"), .detail = TEXT("trace"), .fingerprint = TEXT("finger")              \
    }

static const uint64_t SAMPLE_IDS[] = {7, 9};

// clang-format off
static const struct any_record SAMPLES[] = {
    {RECORD_ENGINE, .data = TEXT("an identity of thirty-two bytes."), .engine = {
        .next_id = 1, .next_queue = 2, .next_dead_seq = 3, .next_audit = 14, .next_group = 5, .next_job = 6,
        .next_exchange = 7, .next_binding = 8, .next_pattern = 9, .deleted = LEDGER, .audit_floor = 10}},
    {RECORD_QUEUE, .queue = {
        .queue = 1, .created_at = 2, .name = TEXT("orders"), .ledger = LEDGER, .deliveries = 3, .failures = 4,
        .deaths_by = {0, 5, 6}, .redriven = 7, .redriven_succeeded = 8, .redriven_died = 9, .paused_at = 10,
        .paused_by = TEXT("ann"), .pause_reason = TEXT("deploy"), .breaker = BREAKER_HALF_OPEN, .breaker_at = 18,
        .breaker_until = 19, .breaker_opened = 20, .breaker_cause = TEXT("timeouts"), .alone_claims = 21,
        .policy = {.max_retries = 22, .backoff = {BACKOFF_LIST, JITTER_FULL, 23, 24, 25, 2, {26, 27}},
                   .lease_ms = 28, .delay_ms = 29, .ttl_ms = 30, .messages_max = 31, .bytes_max = 32,
                   .idempotency_window_ms = 33, .keep_succeeded_ms = 34, .keep_succeeded_max = 35,
                   .keep_dead_ms = 36, .redrive_limit = 37, .deliveries_max = 38, .retry_budget_ppm = 39,
                   .processing_max = 40, .rate_milli = 41, .overflow = OVERFLOW_DEAD, .order = ORDER_PARK,
                   .is_fair = true, .breaker = {true, 42, 43, 44, 45000, 46000}, .target_reasons = 48},
        .texts = {TEXT("team"), TEXT("Time*"), TEXT("dlq"), TEXT("[]"), TEXT("[\"a\"]"), TEXT("[ ]"),
                  TEXT("{\"rewind\":true}")},
        .has_amqp = true,
        .amqp = {.is_declared = true, .exclusive = true, .type = QUEUE_QUORUM, .arguments = TEXT("{}"),
                 .expired = 49, .max_length = 50,
                 .settings = {.message_ttl_ms = 51, .expires_ms = 52, .max_length = 53, .max_length_bytes = 54,
                              .delivery_limit = 55, .max_priority = 56, .overflow = 1,
                              .single_active_consumer = true, .has_dlrk = true, .dlx = TEXT("x"),
                              .dlrk = TEXT("rk")}},
        .extras = TEXT("{  }"), .backlog_change = {true, 57, 58, true, 59, 60}}},
    /* Without the optional parts. */
    {RECORD_QUEUE, .queue = {.queue = 2, .dropping = true, .name = TEXT("q"), .deleted_at = 3}},
    {RECORD_QUEUE_GONE, .queue_gone = {2, LEDGER}},
    {RECORD_MESSAGE, .message = {
        .id = 7, .queue = 1, .how = MESSAGE_CARRIED, .created_at = 3, .ttl_ms = 4, .idempotency_until = 5,
        .image = {.state = STATE_PENDING, .max_retries = 6, .priority = 8, .updated_at = 9, .next_at = 10},
        .idempotency_hash = {11, 12}, .parent_id = 13, .publish_id = 14, .origin_id = 15, .origin = TEXT("o"),
        .first_origin = TEXT("fo"), .headers = TEXT("{ }"), .key = TEXT("key1"), .payload = TEXT("\"hello\""),
        .source = {16, 17, 18, 19, 20, 21, false}}},
    {RECORD_STATE, .state = {
        .id = 7, .queue = 1, .job_was = JOB_PART_OPEN, .event = EVENT,
        .image = {.state = STATE_DEAD, .reason = REASON_PERMANENT, .retry_count = 3, .max_retries = 4,
                  .priority = 5, .deliveries = 6, .untried = 2, .updated_at = 8, .next_at = 9, .expires_at = 10,
                  .first_failed_at = 11, .is_ordered = true, .order_key = 12, .order_rank = 13, .arrival = 14,
                  .has_letter = true, .letter = {15, 16, 17, 18, 19, JOB_PART_REMAINING, 0, 20, 21, 22, true}}}},
    {RECORD_GONE, .gone = {1, GONE_PURGED, 3, JOB_PART_OPEN, 2, SAMPLE_IDS}},
    {RECORD_HISTORY, .history = {7, true, EVENT}},
    {RECORD_CLEANED, .number = 3},
    {RECORD_GROUP, .group = {
        .group = 4, .queue = 1, .key = 2, .reason = REASON_MANUAL, .is_explicit = true, .state = 2, .state_at = 3,
        .first_seen = 5, .last_seen = 6, .regressed_at = 7, .quiet_ms = 8, .total = 9, .minute_at = 10,
        .hour_at = 11, .minutes = {12, 13}, .hours = {14, 15}, .version_count = 2,
        .versions = {{TEXT("v1"), 16}, {TEXT("v1.1"), 17}}, .title = TEXT("title"), .error_class = TEXT("cls"),
        .owner = TEXT("team"), .note = TEXT("a note"), .source = TEXT("upstream")}},
    {RECORD_GROUP_GONE, .number = 4},
    {RECORD_JOB, .job = {
        .job = 5, .kind = JOB_CANCEL, .state = JOB_DONE, .selecting = true, .force = true, .why = 1, .queue = 1,
        .to = 2, .fence = 3, .rate_milli = 4, .sample = 6, .stop_if_ppm = 7, .created_at = 8, .changed_at = 9,
        .ended_at = 10, .counts = {11, 12, 13, 14, 15, 16, {17, 18, 19, 20, 21, 22, 23, 24}, 0}, .sent = 25,
        .redriven_before = 26, .at_limit = 27, .succeeded_before = 28, .died_before = 29, .cursor_died_at = 30,
        .cursor_seq = 31, .version_count = 1, .versions = {{TEXT("v1"), 32}}, .queue_name = TEXT("orders"),
        .to_name = TEXT("retry"), .filter = TEXT("age>1h"), .name = TEXT("name"), .actor = TEXT("ann"),
        .reason = TEXT("fixed"), .patch = TEXT("[]"), .stop_reason = TEXT("stop"), .idempotency_key = TEXT("k"),
        .ages_from = 33, .unjudged = 34, .home = true, .takes_plain = true, .is_outbound = true,
        .without_evidence = true}},
    {RECORD_JOB_LETTERS, .job_letters = {5, 2, SAMPLE_IDS}},
    {RECORD_JOB_SKIP, .job_skip = {5, 7, SKIP_HOMELESS}},
    {RECORD_JOB_GONE, .number = 5},
    {RECORD_AUDIT, .audit = {
        .number = 14, .at = 2, .action = AUDIT_DISCARD, .count = 3, .target = 4, .queue = TEXT("orders"),
        .actor = TEXT("ann"), .scope = TEXT("all!"), .reason = TEXT("stale"), .result = TEXT("ok"),
        .related = TEXT("\3dlq")}},
    /* An action that is stored in the count field. */
    {RECORD_AUDIT, .audit = {.number = 15, .at = 2, .action = AUDIT_TOKEN_REVOKED}},
    {RECORD_EXCHANGE, .exchange = {
        .exchange = 3, .type = EXCHANGE_LOCAL_RANDOM, .durable = true, .internal = true, .reads_deaths = true,
        .is_delayed = true, .name = TEXT("events"), .alternate = TEXT("alt"), .arguments = TEXT("{}")}},
    {RECORD_EXCHANGE_GONE, .number = 3},
    {RECORD_BINDING, .binding = {4, 3, 1, false, TEXT("a.*"), TEXT("{}")}},
    {RECORD_BINDING_GONE, .number = 4},
    {RECORD_PATTERN, .pattern = {6, {TEXT("/"), TEXT("limits"), TEXT("^or"), APPLIES_QUORUM, -2, TEXT("{}")}}},
    {RECORD_PATTERN_GONE, .number = 6},
    {RECORD_RUN, .run = {1, EVENT_CLAIMED, 2, 3, true, TEXT("w"), TEXT("v2"), {0}, TEXT("\7\0\0\0\0\0\0\0")}},
    {RECORD_RUN, .run = {1, EVENT_CLAIMED, 2, 3, true, TEXT("w"), TEXT("v2"), TEXT("0123456789abcdef"), TEXT("\7\0\0\0\0\0\0\0")}},
    {RECORD_PARKED_KEY, .parked_key = {1, 2, TEXT("key1"), TEXT("ann"), TEXT("broken")}},
    {RECORD_TOKEN, .token = {8, {1, 2, [31] = 3}, 5, 6, 7, TEXT("ci"), TEXT("ann"), TEXT("orders*")}},
    {RECORD_TOKEN_GONE, .number = 8},
    {RECORD_TOPIC_KEY, .topic_key = {{1, 2}, 3, 4}},
    {RECORD_TOPIC_KEYS_EXPIRED, .number = 4},
    {RECORD_SOURCE, .source = {SOURCE_ENTRY_POSITION, TEXT("kafka"), TEXT("t/0"), TEXT("42")}},
    {RECORD_REPORT, .report = {{1, 3}, 4, TEXT("q"), TEXT("p"), {.at = 5, .worker = TEXT("w"), .worker_version = TEXT("v"),
        .error_class = TEXT("c"), .error = TEXT("e"), .detail = TEXT("d"), .fingerprint = TEXT("f")}, false}},
    {RECORD_REPORT_GONE, .number = 7},
    {RECORD_KEY_STATE, .key_state = {1, 2, TEXT("key1"), TEXT("state"), 0}},
    {RECORD_PAYLOAD, .data = TEXT("shared"), .number = 9},
    {RECORD_PAYLOAD_GONE, .number = 9},
    {RECORD_JOB, .job = {.job = 6, .kind = JOB_REDRIVE, .state = JOB_RUNNING, .observe_seconds = 360, .sends_once = true}},
    {RECORD_SCHEDULE, .schedule = {1, TEXT("s"), false, 2, 3, {4, 5, 1, {{6, 7, 8}}}, {1, {{9, 10, 11, RUN_DEAD}}}}},
};
// clang-format on
#define SAMPLE_COUNT (sizeof SAMPLES / sizeof *SAMPLES)
