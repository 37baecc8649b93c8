/* Messages and queues as the API shows them. Loop thread. */
#pragma once

#include "api/queues/queue_alerts.h"
#include "base/json.h"
#include "engine/health.h"
#include "engine/queues.h"
#include "engine/topology.h"
#include "engine/unseen_failures.h"
#include "history/history.h"

struct principal;

enum {
    VIEW_CLAIM = 1,       /* with the lease: for the one who claimed it */
    VIEW_DETAIL = 2,      /* with the detail of the newest failure */
    VIEW_EXACT = 4,       /* with times in milliseconds beside the texts */
    VIEW_NO_PAYLOAD = 8,  /* neither payload nor payload_base64 */
    VIEW_NO_HEADERS = 16, /* neither headers nor header_list */
    VIEW_TRUNCATED = 32,  /* the payload is only a prefix */
    VIEW_DECODED = 64, /* for parts_message: with the decoded value of any payload that has one */
    VIEW_TRACES = 128, /* attempts with their parsed stack traces */
    VIEW_RESULT = 256, /* for parts_message: with the result of a success */
};

void view_message(const struct message_view *m, unsigned flags, int64_t now, struct json_writer *w);
/* Its members alone: the caller begins and ends the object, and may add some. */
void view_message_members(const struct message_view *m, unsigned flags, int64_t now,
                          struct json_writer *w);

/* What is told of a queue beside its view. */
struct queue_more {
    const struct health *health;             /* may be NULL */
    struct span incidents;                   /* a JSON array, or empty */
    struct span health_error;                /* engine_health_error */
    const struct objective_view *objectives; /* may be NULL */
    struct unseen_failures unseen_failures;
    uint64_t failing_causes;
    struct inherited_alerts inherited_alerts;
    int64_t snoozed_until;              /* its alerts; 0 = they are not */
    int64_t unattended_since;           /* engine_queue_unattended */
    struct role_verdict role;           /* omitted without a reason */
    unsigned attention;                 /* api/queues/attention.h */
    const struct queue_amqp_view *amqp; /* NULL: AMQP has nothing to say of it */
    bool has_no_policy;                 /* it is left out */
    uint64_t deaths[HISTORY_HOURS];     /* by hour, the newest last */
};
/* The secrets of its alerts are masked. */
void view_queue(const struct queue_view *q, const struct queue_more *more, struct json_writer *w);
struct queue_options {
    bool has_no_policy;
    bool with_failing;    /* which a restart may change, unlike the rest */
    bool with_objectives; /* even if it declares none; its figures change with time */
};
/* The same, with all that the service knows of it. (queues.c) */
void view_whole_queue(struct service *s, const struct principal *p, int64_t now,
                      const struct queue_view *q, struct queue_options options,
                      struct json_writer *w);
/* What AMQP has to say of a queue; null when that is nothing. (view_amqp.c, as the next) */
void view_queue_amqp(const struct queue_amqp_view *q, struct json_writer *w);
/* What AMQP knows of a message, as packed (model/metadata/envelope.h); null when it came another way. */
void view_envelope(struct span packed, struct json_writer *w);
/* Writes an AMQP property list, without its headers, as members of the open object. */
void view_properties(struct json_writer *w, struct span list);
/* A vhost and its settings; the words of client_x_death, by reads_deaths (NULL-terminated). */
extern const char *const view_client_x_death[];
void view_vhost_name(struct json_writer *w, const char *name,
                     struct span vhost); /* as people say it */
void view_vhost(struct span name, const struct vhost_settings *s, struct json_writer *w);
/* A policy by pattern, in RabbitMQ's words. */
void view_pattern_policy(const struct pattern_policy *p, struct json_writer *w);
/* The breaker; null when the queue has none and it never opened. */
void view_breaker(const struct queue_view *q, struct json_writer *w);
/* {"since", "by", "reason"} of a paused queue; null when it is not. */
void view_paused(const struct queue_view *q, struct json_writer *w);

/* -- members of any object ------------------------------------------------------------------- */

void view_time(struct json_writer *w, const char *name, int64_t ms);
void view_time_or_null(struct json_writer *w, const char *name, int64_t ms); /* 0 is null */
/* The time, and with VIEW_EXACT another member NAME_ms. */
void view_time_as(struct json_writer *w, const char *name, int64_t ms, unsigned flags);
void view_text(struct json_writer *w, const char *name, struct span text);
void view_text_or_null(struct json_writer *w, const char *name,
                       struct span text); /* empty is null */
void view_texts(struct json_writer *w, const char *name, const struct span *texts, size_t count);
void view_text_if_any(struct json_writer *w, const char *name, struct span text);
void view_number(struct json_writer *w, const char *name, uint64_t value);
void view_number_or_null(struct json_writer *w, const char *name, uint64_t value); /* 0 is null */
void view_str(struct json_writer *w, const char *name, const char *value);
void view_flag(struct json_writer *w, const char *name, bool value);
/* A payload as `payload`; as `payload_base64`, beside a null, one that is no UTF-8, and a large one
 * that is shorter so: never more than 6 * LIMIT_PAYLOAD_ESCAPED or 4/3 of its bytes. */
void view_payload(struct json_writer *w, struct span payload);
void view_decoded(struct json_writer *w,
                  const struct decoded_payload *p); /* the member `decoded` */
/* The same behind the name `payload`. */
void view_payload_value(struct json_writer *w, struct span payload);
