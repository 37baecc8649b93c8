/* What the HTTP server asks this front end (http/server.h). */
#pragma once

#include "protocols/sqs/call.h"

extern const struct http_handler sqs_handler;
