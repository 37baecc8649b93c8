/* The origin of a webhook URL. It is read by the parser that later makes the call, so the two cannot disagree about
 * forms such as http://0x7f.1/. Any thread. */
#pragma once

#include "outbound/address.h"

#define URL_HOST_SIZE 256

struct url_origin {
    char host[URL_HOST_SIZE];  /* ASCII, without brackets */
    struct ip_address address; /* the port, and the address if `is_literal` */
    bool is_literal, is_tls;
};

/* Returns false unless the URL is a valid http or https URL. */
bool url_origin_parse(const char *url, struct url_origin *ret);
