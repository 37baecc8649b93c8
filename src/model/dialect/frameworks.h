/* The parts of dialects that a row of the table cannot express. Private to the model. */
#pragma once

#include "model/dialect/table.h"

void spring_kafka_read(struct dialect_view *view, struct dialect_failure *f);
void spring_retry_read(struct dialect_view *view, struct dialect_failure *f);
void spring_amqp_read(struct dialect_view *view, struct dialect_failure *f);
void smallrye_parse_error(struct dialect_failure *f);
void karafka_prepare(struct dialect_view *view, struct dialect_message *m);
void masstransit_read(struct dialect_view *view, struct dialect_failure *f);
void rebus_prepare(struct dialect_view *view, struct dialect_message *m);
void rascal_read(struct dialect_view *view, struct dialect_failure *f);
void eventbridge_read(struct dialect_view *view, struct dialect_failure *f);
void eventbridge_prepare(struct dialect_view *view, struct dialect_message *m);
void celery_prepare(struct dialect_view *view, struct dialect_message *m);
void dramatiq_prepare(struct dialect_view *view, struct dialect_message *m);
void laravel_prepare(struct dialect_view *view, struct dialect_message *m);

/* easynetq.c */
/* The original's header list. The pointer is NULL if a header cannot be restored. */
struct span easynetq_headers(struct dialect_view *view);
void easynetq_prepare(struct dialect_view *view, struct dialect_message *m);

/* symfony.c */
#define SYMFONY_STAMP "Symfony\\Component\\Messenger\\Stamp\\"
#define SYMFONY_HEADER "X-Message-Stamp-" SYMFONY_STAMP
/* The stamps that a redrive removes. HandledStamp stays, so handlers that succeeded do not run again. */
#define SYMFONY_RESET(prefix)                                                                      \
    prefix "SentToFailureTransportStamp|" prefix "RedeliveryStamp|" prefix "DelayStamp|" prefix    \
           "ErrorDetailsStamp|" prefix "TransportMessageIdStamp"

#define SYMFONY_RETRY_STAMP "RedeliveryStamp"

bool symfony_is_envelope(struct span value);
bool symfony_has_retry_stamp(struct span value);
void symfony_read(struct dialect_view *view, struct dialect_failure *f);
void symfony_prepare(struct dialect_view *view, struct dialect_message *m);
bool symfony_digest(struct dialect_view *view, uint64_t *ret);
