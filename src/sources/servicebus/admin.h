/* Reads the settings of entities from the administration API. Many credentials may not, so every result can be unknown, and
 * no call fails. One thread at a time. */
#pragma once

#include "sources/rest.h"
#include "sources/servicebus/credentials.h"
#include "sources/servicebus/entities.h"

struct bus_client;

struct bus_admin {
    struct rest_client rest;
    struct bus_credentials credentials;
    struct buf url;              /* empty if the API is not used */
    int64_t resumes_at;          /* no request is made before, because one went unanswered */
    char error[SOURCE_TEXT_MAX]; /* why the latest unknown result is unknown */
    bool is_unavailable;         /* that reason may pass, unlike a refusal */
};

/* All zeros if unknown. */
struct bus_settings {
    bool is_known, is_topic;
    bool refuses_receivers, detects_duplicates, requires_session, is_partitioned;
    bool dead_letters_expired;
    int64_t retry_ms;          /* LockDuration times MaxDeliveryCount */
    int64_t ttl_ms;            /* 0: never */
    int64_t active, scheduled; /* messages; -1: not reported */
    int64_t subscriptions;
    /* Of a queue or topic, with its dead letters and subscriptions. The quota is 0 if it is not reported. */
    int64_t bytes, bytes_max, message_bytes_max;
    char forward_to[BUS_NAME_BYTES_MAX + 1], forward_dead_letters_to[BUS_NAME_BYTES_MAX + 1];
};

bool bus_admin_check(struct source_context *context);
/* False after source_fail(), if a secret cannot be read or the client's connection fails. Release it also then. */
bool bus_admin_init(struct bus_admin *a, struct source_context *context, struct bus_client *client);
void bus_admin_release(struct bus_admin *a);

/* Requests the description of a queue, topic or subscription. NULL if the API is not used. */
struct rest_request *bus_query_start(struct bus_admin *a, struct span path);
/* Waits for the reply, and frees the request. Accepts NULL. */
struct bus_settings bus_query_finish(struct bus_admin *a, struct rest_request *r);
/* Both steps. */
struct bus_settings bus_settings_get(struct bus_admin *a, struct span path);

/* Reads an Atom entry. */
struct bus_settings bus_settings_read(struct span entry);
