/* The method `aws` (docs/sources/credentials.md#aws). Any thread. */
#pragma once

#include "credentials/method.h"

#define AWS_REGION_SIZE 64

extern const struct credential_method aws_method;

/* The option `region`, or else the region in the URL's first host, or else that of the environment. False if there is
 * none, or if it does not have the form of a region. */
bool aws_region(const struct credential_config *config, char ret[static AWS_REGION_SIZE]);
/* The endpoint of STS, and the region to sign for. NULL after credential_fail(). */
const char *aws_sts_url(struct credential_fetch *f, char ret_region[static AWS_REGION_SIZE]);
/* True if the container's authorization token may be sent to this URL. */
bool aws_container_url_is_allowed(const char *url);

/* Set f->result from the reply to an STS action, and from the JSON of the container and instance metadata services. */
bool aws_read_sts_reply(struct credential_fetch *f, struct span body);
bool aws_read_metadata_reply(struct credential_fetch *f, const char *server,
                             const struct credential_reply *reply);
