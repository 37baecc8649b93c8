/* Encoding and decoding of records from a list of their fields, which serves both directions. Records about
 * messages have hand-written codecs instead (record.h), for speed. Pure functions; any thread. */
#pragma once

#include "log/record.h"

/* A decoded record. `type` selects the member of the union. */
struct any_record {
    enum record_type type;
    uint64_t position;   /* in the log */
    size_t bytes;        /* in the log */
    struct span data;    /* RECORD_ENGINE: the encoded log identity; RECORD_PAYLOAD: the payload */
    uint64_t damaged_at; /* RECORD_PAYLOAD: as in struct record_message */
    union {
        struct record_engine engine;
        struct record_queue queue;
        struct record_queue_gone queue_gone;
        struct record_message message;
        struct record_state state;
        struct record_run run;
        struct record_gone gone;
        struct record_history history;
        struct record_group group;
        struct record_job job;
        struct record_job_letters job_letters;
        struct record_job_skip job_skip;
        struct audit_entry audit;
        struct record_exchange exchange;
        struct record_binding binding;
        struct record_pattern pattern;
        struct record_parked_key parked_key;
        struct token token;
        struct record_topic_key topic_key;
        struct record_source source;
        struct record_report report;
        struct record_key_state key_state;
        struct record_schedule schedule;
        uint64_t number; /* all other types */
    };
};

struct encoded_record {
    uint8_t meta[RECORD_META_MAX];
    size_t meta_bytes;
    struct span data[JOB_SPANS]; /* borrowed from the record; a job has the largest number */
    size_t data_count;
};

struct codec;
typedef void record_fields(struct codec *c, struct any_record *r);

record_fields engine_fields, queue_fields, queue_gone_fields, group_fields, job_fields,
    job_skip_fields, audit_fields, exchange_fields, binding_fields, pattern_fields,
    parked_key_fields, token_fields, topic_key_fields, source_fields, key_state_fields,
    payload_fields, report_fields, schedule_fields;
/* `number`: any value, a positive one, and a positive one of 32 bits. */
record_fields number_fields, id_fields, short_id_fields;

/* `r` is not const only because the list of fields also decodes. */
void record_encode(record_fields *fields, struct any_record *r, struct encoded_record *ret);
/* Overwrites all of *ret; its spans point into `meta` and `data`, as for record_message_get. ERR_CORRUPT. */
enum err record_decode(record_fields *fields, struct span meta, struct span data,
                       struct any_record *ret) MUST_CHECK;
