/* The Google Cloud Pub/Sub front end: gRPC and REST on the HTTP port. */
#pragma once

#include "service/front.h"

extern const struct front pubsub_front;
