/* The keys by which a worker can name a message: hashes of its ids and of its trace contexts. Waiting error reports store them, so
 * their values must not change. Pure functions; any thread. */
#pragma once

#include "model/message.h"

#define TRACE_ID_BYTES 16
#define SPAN_ID_BYTES 8

struct trace_context {
    uint8_t trace_id[TRACE_ID_BYTES], parent_id[SPAN_ID_BYTES];
};

/* Reads the value of a W3C or X-Ray trace header. False if it lacks a trace or a parent. */
bool trace_context_parse(struct span text, struct trace_context *ret);

/* Keys are never 0. */
uint64_t report_key_of_id(struct span id);
/* The same, except that a number does not match the message to which this server gave it. */
uint64_t report_key_of_sender_id(struct span id);
uint64_t report_key_of_number(uint64_t id);
/* A fallback key is for a report that also has an id. Only a letter whose broker replaced that id has one. */
uint64_t report_key_of_trace(const struct trace_context *context, bool is_fallback);

#define REPORT_KEYS_PER_MESSAGE 26

struct report_keys {
    uint64_t items[REPORT_KEYS_PER_MESSAGE]; /* distinct */
    size_t count;
    uint64_t task;    /* the item that the retries of a task share, or 0 */
    uint64_t payload; /* the item that messages with equal payloads share, or 0 */
    /* A bit for each item that is this server's id of a message whose sender gave it another number. An AMQP worker means the latter. */
    uint32_t shadowed;
};

/* `m` needs the members of its stored record, and its headers as JSON. The payload may be left unread. */
void report_keys_read(const struct message_view *m, struct report_keys *ret);
