/* What definitions say of users and of what they may do: told as the options of nixie serve that do the
 * same. */
#include "api/topology/definitions.h"

#include "base/json_member.h"
#include "base/mem.h"

#include <stdlib.h>

static const char *const patterns[] = {"configure", "write", "read"};
enum { PATTERNS = sizeof patterns / sizeof patterns[0] };

static bool is_all(const struct json *permission) {
    for (size_t i = 0; i < PATTERNS; i++) {
        if (!span_equal_str(member_text(permission, patterns[i]), ".*"))
            return false;
    }
    return true;
}

static int compare_users(const void *a, const void *b) {
    return span_compare(member_text(*(const struct json *const *)a, "user"),
                        member_text(*(const struct json *const *)b, "user"));
}

/* In `users`: who is in the permissions at all, and whom the file gives less than everything in all its
 * vhosts. A user without options may do everything here. */
enum { IS_NAMED = 'n', IS_BOUNDED = 'b' };

void import_know_users(struct import *im) {
    const struct json *definitions = im->definitions;
    const struct json *permissions = json_get(definitions, "permissions");
    size_t n = json_count(permissions), vhosts = json_count(json_get(definitions, "vhosts"));
    const struct json **by_user = mem_alloc((n + 1) * sizeof(const struct json *));
    for (size_t i = 0; i < n; i++)
        by_user[i] = json_at(permissions, i);
    qsort(by_user, n, sizeof(const struct json *), compare_users);
    for (size_t i = 0, next; i < n; i = next) {
        size_t all = 0;
        for (next = i; next < n && compare_users(&by_user[i], &by_user[next]) == 0; next++)
            all += is_all(by_user[next]);
        names_add(&im->users, IS_NAMED, member_text(by_user[i], "user"));
        if (all < next - i || all < vhosts)
            names_add(&im->users, IS_BOUNDED, member_text(by_user[i], "user"));
    }
    free(by_user);
}

/* As a field of --amqp-permission, within single quotes. */
static bool add_field(struct buf *out, struct span text, const char *when_empty) {
    if (out->p[out->n - 1] != '\'')
        buf_add_byte(out, ' ');
    if (text.n == 0)
        buf_add_str(out, when_empty);
    buf_add_span(out, text);
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] <= ' ' || text.p[i] == '\'')
            return false;
    }
    return text.n > 0 || *when_empty != '\0';
}

/* NULL: none. */
static void tell_permission(struct import *im, struct span user, struct span vhost,
                            const struct json *item) {
    struct buf *option = &im->texts;
    buf_clear(option);
    buf_add_str(option, "nixie serve --amqp-permission '");
    bool is_good = add_field(option, user, "") && add_field(option, vhost, "");
    for (size_t i = 0; is_good && i < PATTERNS; i++)
        is_good = add_field(option, member_text(item, patterns[i]), "^$");
    buf_add_byte(option, '\'');
    if (is_good && option->n < REASON_BYTES)
        import_refuse(im, "permissions of user", user, &vhost, "%.*s", (int)option->n,
                      (const char *)option->p);
    else
        import_refuse(
            im, "permissions of user", user, &vhost,
            "--amqp-permission cannot express it: a name or expression contains a space or a quote, or they are too long");
}

void import_user(struct import *im, const struct json *item) {
    struct span name = member_text(item, "name");
    bool has_password =
        member_text(item, "password_hash").n > 0 || member_text(item, "password").n > 0;
    import_refuse(im, "user", name, NULL,
                  has_password
                      ? "nixie serve --amqp-users FILE takes this file's users, passwords and "
                        "permissions"
                      : "there is no password in the file: nixie serve --amqp-user NAME:PASSWORD");
    if (json_count(json_get(item, "limits")) > 0)
        import_refuse(im, "limits of user", name, NULL,
                      "connection and channel limits are not supported");
    bool says_permissions = json_get(im->definitions, "permissions") != NULL;
    if (says_permissions && !names_have(&im->users, IS_NAMED, name))
        tell_permission(im, name, span_str("/"), NULL);
}

void import_permission(struct import *im, const struct json *item) {
    struct span user = member_text(item, "user");
    if (names_have(&im->users, IS_BOUNDED, user))
        tell_permission(im, user, import_vhost_of(im, item), item);
}

void import_topic_permission(struct import *im, const struct json *item) {
    struct span vhost = import_vhost_of(im, item);
    import_refuse(im, "topic permissions of user", member_text(item, "user"), &vhost,
                  "topic permissions are not supported: write access covers the whole exchange");
}
