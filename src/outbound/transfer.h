/* A reusable libcurl handle that performs one webhook call at a time. Internal to the webhook client's thread. */
#pragma once

#include "outbound/webhook_client.h"

#include <curl/curl.h>

struct transfer {
    LIST_ENTRY(transfer) link;
    CURL *curl; /* its CURLINFO_PRIVATE is the transfer */
    const struct address_rules *rules;
    struct webhook_call *call;
    struct curl_slist *headers, *addresses;
    size_t response_bytes;
    enum address_result refusal;
    bool has_allowed_address;
    char error[CURL_ERROR_SIZE];
};

struct transfer *transfer_new(const struct address_rules *rules, const char *ca_file);
void transfer_free(struct transfer *t);

/* `addresses` is the resolver's list, or NULL if the URL contains a literal address. */
void transfer_begin(struct transfer *t, struct webhook_call *call, const char *addresses,
                    int64_t timeout_ms);
/* Sets the call's result. CURLE_ABORTED_BY_CALLBACK cancels a call that has no response yet. */
void transfer_end(struct transfer *t, CURLcode code);
