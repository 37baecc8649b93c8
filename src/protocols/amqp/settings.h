/* What `nixie serve` is told of AMQP. Loop thread. */
#pragma once

#include "service/front.h"
#include "service/identity.h"

#include "base/json.h"

#define SETTINGS_USER_FILES 8 /* --amqp-users */

struct amqp_settings {
    char *host, *port;         /* NULL: off */
    char *tls_host, *tls_port; /* the same of AMQPS */
    bool is_asked_for;         /* not just by default */
    const char *product;
    bool keeps_integers;
    int64_t ack_timeout_ms; /* 0 = none */
    struct identities *who;
    /* Of who: those that were there when the last source was read. */
    unsigned earlier_users, earlier_permissions;
    struct json *user_files[SETTINGS_USER_FILES]; /* owners of the texts of some */
    unsigned user_file_count;
};

extern const struct setting amqp_rows[];

/* As struct front has them. */
void *amqp_settings_new(struct identities *who);
bool amqp_settings_set(void *settings, int id, const char *text, struct trouble *trouble);
void amqp_settings_source_is_read(void *settings);
bool amqp_settings_check(void *settings, const struct common_settings *common,
                         struct trouble *trouble);
unsigned amqp_settings_doors(const void *settings, struct door doors[FRONT_DOORS]);
void amqp_settings_free(void *settings);

/* --amqp-users: adds the users of RabbitMQ's definitions, with their passwords and permissions
 * (users_file.c). */
bool amqp_settings_add_file(struct amqp_settings *t, const char *path, struct trouble *trouble);
