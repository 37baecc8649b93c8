/* The users of RabbitMQ's definitions. */
#include "protocols/amqp/settings.h"

#include "base/encoding.h"
#include "base/json.h"
#include "base/limits.h"
#include "model/expression.h"
#include "model/rabbitmq/definitions.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { FILE_BYTES_MAX = LIMIT_BODY_MOST };

#define TEXT_OF(number) TEXT_OF_IT(number)
#define TEXT_OF_IT(number) #number

static bool refuse(struct trouble *t, const char *what, struct span name, const char *why) {
    return trouble_say(t, "%s%.*s%s: %s", what, (int)(name.n < 64 ? name.n : 64),
                       (const char *)name.p, name.n > 64 ? "..." : "", why);
}

static struct span text_of(const struct json *item, const char *name) {
    const struct json *v = json_get(item, name);
    return json_is(v, JSON_STRING) ? json_string(v) : span_of(NULL, 0);
}

static bool read_file(const char *path, struct buf *text, struct trouble *trouble) {
    FILE *f = fopen(path, "re");
    uint8_t part[64 * 1024];
    size_t n;
    while (f != NULL && text->n <= FILE_BYTES_MAX && (n = fread(part, 1, sizeof part, f)) > 0)
        buf_add(text, part, n);
    bool ok = f != NULL && !ferror(f);
    if (!ok)
        (void)trouble_say(trouble, "%s", strerror(errno));
    if (f != NULL)
        fclose(f);
    if (ok && text->n > FILE_BYTES_MAX)
        return refuse(trouble, "", span_str("file"), "too large");
    const struct file_text file = encoding_read(buf_span(text));
    buf_consume(text, text->n - file.text.n);
    return ok && (file.error == NULL || trouble_say(trouble, "%s", encoding_describe(file).words));
}

static bool add_permission(struct amqp_settings *t, const struct permission *p,
                           struct trouble *trouble) {
    const struct span texts[] = {p->configure, p->write, p->read};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct expression_error error;
        struct expression *e = expression_new(texts[i], &error);
        expression_free(e);
        if (e == NULL)
            return refuse(trouble, "permissions of user ", p->user, error.text);
    }
    return identities_add_permission(t->who, p) ||
           refuse(trouble, "permissions of user ", p->user,
                  "there are more than " TEXT_OF(LIMIT_AMQP_PERMISSIONS));
}

static bool add_user(struct amqp_settings *t, const struct json *item, struct trouble *trouble) {
    struct span name = text_of(item, "name"), password = text_of(item, "password");
    bool is_hashed = password.n == 0; /* written by hand, it may stand there as it is */
    if (name.n == 0 || name.n > LIMIT_ACTOR)
        return refuse(trouble, "user ", name, "the name is too long, or there is none");
    const struct user user = {.name = name,
                              .password = is_hashed ? text_of(item, "password_hash") : password,
                              .is_hashed = is_hashed,
                              .is_bounded = true};
    return identities_add_user(t->who, &user) ||
           refuse(trouble, "user ", name, "there are more than " TEXT_OF(LIMIT_AMQP_USERS));
}

static bool add_all(struct amqp_settings *t, const struct json *definitions,
                    struct trouble *trouble) {
    const struct json *users = json_get(definitions, "users");
    const struct json *permissions = json_get(definitions, "permissions");
    if (!json_is(users, JSON_ARRAY) || (permissions != NULL && !json_is(permissions, JSON_ARRAY)))
        return refuse(trouble, "", span_str("users"),
                      "there are none; is it a file of definitions?");
    for (size_t i = 0; i < json_count(users); i++) {
        if (!add_user(t, json_at(users, i), trouble))
            return false;
    }
    for (size_t i = 0; i < json_count(permissions); i++) {
        const struct json *item = json_at(permissions, i);
        const struct permission p = {.user = text_of(item, "user"),
                                     .vhost = text_of(item, "vhost"),
                                     .configure = text_of(item, "configure"),
                                     .write = text_of(item, "write"),
                                     .read = text_of(item, "read")};
        if (!add_permission(t, &p, trouble))
            return false;
    }
    return true;
}

bool amqp_settings_add_file(struct amqp_settings *t, const char *path, struct trouble *trouble) {
    if (t->user_file_count == SETTINGS_USER_FILES)
        return refuse(trouble, "", span_str("files"), "there are too many");
    struct buf text;
    buf_init(&text, SIZE_MAX);
    struct json_error error;
    struct json *definitions = NULL;
    bool ok = read_file(path, &text, trouble);
    if (ok) {
        definitions_mend(&text);
        definitions = json_parse_foreign(buf_span(&text), &error);
        if (definitions == NULL)
            (void)trouble_say(trouble, "line %d, column %d: %s", error.line, error.column,
                              error.text);
        ok = definitions != NULL && add_all(t, definitions, trouble);
    }
    buf_release(&text);
    if (definitions != NULL)
        t->user_files[t->user_file_count++] = definitions;
    return ok;
}
