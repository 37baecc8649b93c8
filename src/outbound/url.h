/* The parts of a webhook URL. libcurl's parser normalizes hosts such as 0x7f.1. Any thread. */
#pragma once

#include "base/bytes.h"
#include "outbound/address.h"

#define URL_HOST_SIZE 256

struct url_origin {
    char host[URL_HOST_SIZE];  /* ASCII, without brackets */
    struct ip_address address; /* the port, and the address if `is_literal` */
    uint32_t zone;             /* of a link-local IPv6 address */
    bool is_literal, is_tls;
};

/* Returns false unless the URL is a valid http or https URL. */
bool url_origin_parse(const char *url, struct url_origin *ret);
/* Compares the scheme, the host and the port. */
bool url_origin_equal(const struct url_origin *a, const struct url_origin *b);
/* True if the host is the domain or one of its subdomains, ignoring case and a final dot. */
bool url_host_is_in(const struct url_origin *o, const char *domain);
/* Appends HOST:PORT. The scheme's default port is omitted unless `needs_port` is set. */
void url_add_authority(const struct url_origin *o, bool needs_port, struct buf *out);
/* The path and query of a valid URL. The path may be empty. */
struct span url_target(const char *url);
/* Appends the value of an Authorization header if the URL has a user. */
void url_add_authorization(const char *url, struct buf *out);
