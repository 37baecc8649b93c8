#include "protocols/amqp/settings.h"

#include "base/limits.h"
#include "base/mem.h"
#include "model/expression.h"

#include <stdlib.h>
#include <string.h>

enum {
    SET_AMQP,
    SET_AMQPS,
    SET_USER,
    SET_USERS,
    SET_PERMISSION,
    SET_ACK_TIMEOUT,
    SET_PRODUCT,
    SET_INTEGERS,
};

const struct setting amqp_rows[] = {
    {.name = "amqp",
     .value = "ADDR:PORT|off",
     .id = SET_AMQP,
     .otherwise = "127.0.0.1:5672",
     .help = "listen address for AMQP 0-9-1, AMQP 1.0 and Service Bus"},
    {.name = "amqps",
     .value = "ADDR:PORT|off",
     .id = SET_AMQPS,
     .otherwise = "off",
     .help = "listen address for AMQP over TLS; requires --tls-cert"},
    {.name = "amqp-user",
     .value = "USER:PASSWORD",
     .id = SET_USER,
     .traits = SETTING_LIVE | SETTING_REPEATED | SETTING_PASSWORD,
     .otherwise = "without a token, guest:guest for local connections",
     .help = "user name and password; repeatable"},
    {.name = "amqp-users",
     .value = "FILE",
     .id = SET_USERS,
     .traits = SETTING_LIVE | SETTING_REPEATED,
     .help = "load users and permissions from a RabbitMQ definitions file",
     .same_as = "amqp-user"},
    {.name = "amqp-permission",
     .value = "PERMISSION",
     .id = SET_PERMISSION,
     .traits = SETTING_LIVE | SETTING_REPEATED,
     .otherwise = "full access",
     .help = "'USER VHOST CONFIGURE WRITE READ', with regular expressions for names; repeatable"},
    {.name = "amqp-ack-timeout",
     .value = "SECONDS",
     .id = SET_ACK_TIMEOUT,
     .traits = SETTING_LIVE,
     .otherwise = "30m",
     .help = "time to acknowledge a delivery before its channel is closed; 0 = no limit"},
    {.name = "amqp-product",
     .value = "NAME",
     .id = SET_PRODUCT,
     .traits = SETTING_LIVE,
     .otherwise = "RabbitMQ",
     .help = "product name reported to AMQP clients"},
    {.name = "amqp-integers",
     .value = "widen|keep",
     .id = SET_INTEGERS,
     .traits = SETTING_LIVE,
     .otherwise = "widen",
     .help = "convert narrow integer headers to a type that all clients can read, or keep them"},
    {0},
};

void *amqp_settings_new(struct identities *who) {
    struct amqp_settings *t = mem_alloc(sizeof *t);
    t->who = who;
    t->host = mem_strdup("127.0.0.1");
    t->port = mem_strdup("5672");
    t->product = "RabbitMQ";
    t->ack_timeout_ms = LIMIT_AMQP_ACK_MS;
    return t;
}

void amqp_settings_free(void *settings) {
    struct amqp_settings *t = settings;
    for (unsigned i = 0; i < t->user_file_count; i++)
        json_free(t->user_files[i]);
    free(t->host);
    free(t->port);
    free(t->tls_host);
    free(t->tls_port);
    free(t);
}

/* -- one by one ------------------------------------------------------------------------------ */

/* The password is not shown, not even when it is wrong. */
static bool add_user(struct amqp_settings *t, const char *text, struct trouble *trouble) {
    const char *colon = strchr(text, ':');
    if (!colon || colon == text || !colon[1] || !span_is_utf8(span_str(text)) ||
        (size_t)(colon - text) > LIMIT_ACTOR)
        return trouble_say(trouble, "must be USER:PASSWORD, the user at most %d bytes",
                           LIMIT_ACTOR);
    const struct user user = {.name = span_of(text, (size_t)(colon - text)),
                              .password = span_str(colon + 1)};
    return identities_add_user(t->who, &user) ||
           trouble_say(trouble, "there may be at most %d", LIMIT_AMQP_USERS);
}

/* The next field of the line; '' and "" are empty ones. */
static struct span next_field(const char **at) {
    *at += strspn(*at, " ");
    struct span field = span_of(*at, strcspn(*at, " "));
    *at += field.n;
    if (span_equal_str(field, "''") || span_equal_str(field, "\"\""))
        field.n = 0;
    return field;
}

static bool add_permission(struct amqp_settings *t, const char *text, struct trouble *trouble) {
    struct permission p;
    struct span *const fields[] = {&p.user, &p.vhost, &p.configure, &p.write, &p.read};
    const char *at = text;
    bool is_whole = true;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const char *before = at;
        *fields[i] = next_field(&at);
        is_whole = is_whole && at > before + strspn(before, " ");
    }
    if (!is_whole || at[strspn(at, " ")] || !span_is_utf8(span_str(text)))
        return trouble_say(trouble, "must be 'USER VHOST CONFIGURE WRITE READ'");
    for (size_t i = 2; i < sizeof fields / sizeof fields[0]; i++) {
        struct expression_error error;
        struct expression *e = expression_new(*fields[i], &error);
        expression_free(e);
        if (e == NULL)
            return trouble_say(trouble, "must be a permission: %s", error.text);
    }
    return identities_add_permission(t->who, &p) ||
           trouble_say(trouble, "there may be at most %d", LIMIT_AMQP_PERMISSIONS);
}

static bool set_ack_timeout(struct amqp_settings *t, const char *text, struct trouble *trouble) {
    if (strcmp(text, "0") != 0)
        return value_seconds(text, INT64_C(3650) * 86400, &t->ack_timeout_ms, trouble);
    t->ack_timeout_ms = 0;
    return true;
}

static bool set_product(struct amqp_settings *t, const char *text, struct trouble *trouble) {
    t->product = text;
    return (*text && strlen(text) <= LIMIT_AMQP_NAME && span_is_utf8(span_str(text))) ||
           trouble_say(trouble, "must be a name in UTF-8 of at most %d bytes", LIMIT_AMQP_NAME);
}

bool amqp_settings_set(void *settings, int id, const char *text, struct trouble *trouble) {
    struct amqp_settings *t = settings;
    switch (id) {
    case SET_AMQP:
        t->is_asked_for = true;
        return value_address_or_off(text, &t->host, &t->port, trouble);
    case SET_AMQPS:
        return value_address_or_off(text, &t->tls_host, &t->tls_port, trouble);
    case SET_USER:
        return add_user(t, text, trouble);
    case SET_USERS:
        return amqp_settings_add_file(t, text, trouble);
    case SET_PERMISSION:
        return add_permission(t, text, trouble);
    case SET_INTEGERS:
        t->keeps_integers = strcmp(text, "keep") == 0;
        return t->keeps_integers || strcmp(text, "widen") == 0 ||
               trouble_say(trouble, "must be widen or keep");
    case SET_ACK_TIMEOUT:
        return set_ack_timeout(t, text, trouble);
    default:
        return set_product(t, text, trouble);
    }
}

/* -- all of them ----------------------------------------------------------------------------- */

/* Those that this source brought go before the ones of earlier sources, which are the first `*before`. */
static void drop_outranked(void *items, size_t size, unsigned *count, unsigned *before) {
    if (*count > *before) {
        *count -= *before;
        memmove(items, (char *)items + *before * size, *count * size);
    }
    *before = *count;
}

void amqp_settings_source_is_read(void *settings) {
    struct amqp_settings *t = settings;
    struct identities *who = t->who;
    drop_outranked(who->users, sizeof *who->users, &who->user_count, &t->earlier_users);
    drop_outranked(who->permissions, sizeof *who->permissions, &who->permission_count,
                   &t->earlier_permissions);
}

/* One for a name that nobody has would leave the one that was meant with all rights. */
static bool are_permissions_sensible(const struct identities *who, struct trouble *trouble) {
    const char *why = NULL;
    for (unsigned i = 0; i < who->permission_count; i++) {
        const struct permission *p = &who->permissions[i];
        if (!identity_exists(who, p->user))
            why = "there is no such user";
        else if (i > 0 && span_equal(p->user, p[-1].user) && span_equal(p->vhost, p[-1].vhost))
            why = "is given twice for that user and vhost";
        if (why != NULL)
            return setting_value_error(trouble, p->user.p, "--amqp-permission '%.*s %.*s ...': %s",
                                       (int)p->user.n, (const char *)p->user.p, (int)p->vhost.n,
                                       (const char *)p->vhost.p, why);
    }
    return true;
}

bool amqp_settings_check(void *settings, const struct common_settings *common,
                         struct trouble *trouble) {
    struct amqp_settings *t = settings;
    identities_sort(t->who);
    return are_permissions_sensible(t->who, trouble) &&
           (t->tls_host == NULL || common->has_tls ||
            setting_error(trouble, "amqps", "--amqps needs --tls-cert and --tls-key"));
}

unsigned amqp_settings_doors(const void *settings, struct door doors[FRONT_DOORS]) {
    const struct amqp_settings *t = settings;
    unsigned n = 0;
    /* The default port may be taken by a RabbitMQ: whoever did not ask for it goes on without. */
    if (t->host != NULL)
        doors[n++] = (struct door){
            .name = "amqp",
            .host = t->host,
            .port = t->port,
            .instead = t->is_asked_for
                           ? NULL
                           : "no AMQP (--amqp ADDR:PORT for another port, --amqp off for none)"};
    if (t->tls_host != NULL)
        doors[n++] = (struct door){
            .name = "amqps", .host = t->tls_host, .port = t->tls_port, .is_tls = true};
    return n;
}
