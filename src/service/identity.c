#include "service/identity.h"

#include "base/json.h"
#include "base/limits.h"
#include "base/mem.h"
#include "service/sso.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>

/* Its time tells no more than whether the length is right. */
static bool is_same(struct span given, struct span wanted) {
    return given.n == wanted.n && (given.n == 0 || CRYPTO_memcmp(given.p, wanted.p, given.n) == 0);
}

/* -- at the start ---------------------------------------------------------------------------- */

/* With room for one more: it doubles at each power of two. */
static void *grown(void *items, size_t size, unsigned count) {
    bool is_full = (count & (count - 1)) == 0;
    return is_full ? mem_grow(items, (count > 0 ? 2 * (size_t)count : 1) * size) : items;
}

bool identities_add_user(struct identities *i, const struct user *u) {
    if (i->user_count == LIMIT_AMQP_USERS)
        return false;
    i->users = grown(i->users, sizeof *u, i->user_count);
    i->users[i->user_count++] = *u;
    return true;
}

bool identities_add_permission(struct identities *i, const struct permission *p) {
    if (i->permission_count == LIMIT_AMQP_PERMISSIONS)
        return false;
    i->permissions = grown(i->permissions, sizeof *p, i->permission_count);
    i->permissions[i->permission_count++] = *p;
    return true;
}

static int compare_users(const void *a, const void *b) {
    return span_compare(((const struct user *)a)->name, ((const struct user *)b)->name);
}

static int compare_owners(const void *a, const void *b) {
    return span_compare(((const struct permission *)a)->user, ((const struct permission *)b)->user);
}

static int compare_permissions(const void *a, const void *b) {
    int order = compare_owners(a, b);
    return order != 0 ? order
                      : span_compare(((const struct permission *)a)->vhost,
                                     ((const struct permission *)b)->vhost);
}

void identities_sort(struct identities *i) {
    if (i->user_count > 1)
        qsort(i->users, i->user_count, sizeof *i->users, compare_users);
    if (i->permission_count > 1)
        qsort(i->permissions, i->permission_count, sizeof *i->permissions, compare_permissions);
}

/* -- who is it? ------------------------------------------------------------------------------ */

bool identity_has_token(const struct identities *i, struct span given) {
    return i->token != NULL && is_same(given, span_str(i->token));
}

/* Which digest it is, its length says. */
enum { SALT_BYTES = 4 };
static const EVP_MD *digest_of(size_t bytes) {
    return bytes == SALT_BYTES + 64   ? EVP_sha512()
           : bytes == SALT_BYTES + 32 ? EVP_sha256()
           : bytes == SALT_BYTES + 16 ? EVP_md5()
                                      : NULL;
}

static bool has_hash(struct span hash, struct span given) {
    const EVP_MD *kind = digest_of(hash.n);
    if (kind == NULL)
        return false;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add(&text, hash.p, SALT_BYTES);
    buf_add_span(&text, given);
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned n = 0;
    bool done = EVP_Digest(text.p, text.n, digest, &n, kind, NULL) == 1;
    buf_release(&text);
    return done && is_same(span_of(digest, n), span_of(hash.p + SALT_BYTES, hash.n - SALT_BYTES));
}

static bool has_password(const struct user *user, struct span given) {
    if (!user->is_hashed)
        return is_same(given, user->password);
    struct buf hash;
    buf_init(&hash, SIZE_MAX);
    bool same = base64_decode(user->password, &hash) == OK && has_hash(buf_span(&hash), given);
    buf_release(&hash);
    return same;
}

/* The first of that name (there may be several passwords), or NULL. */
static const struct user *find_user(const struct identities *i, struct span name) {
    const struct user key = {.name = name};
    const struct user *u = i->user_count > 0
                               ? bsearch(&key, i->users, i->user_count, sizeof key, compare_users)
                               : NULL;
    while (u != NULL && u > i->users && compare_users(u - 1, u) == 0)
        u--;
    return u;
}

/* For a walk over the users of one name, from the first: false behind the last. */
static bool is_named(const struct identities *i, const struct user *u, struct span name) {
    return u != NULL && u < i->users + i->user_count && span_equal(u->name, name);
}

bool identity_admits_guest(const struct identities *i) {
    return i->user_count == 0 && i->token == NULL;
}

bool identity_is_user(const struct identities *i, struct span name, struct span password,
                      bool is_near) {
    if (identity_admits_guest(i))
        return is_near && span_equal_str(name, "guest") && span_equal_str(password, "guest");
    for (const struct user *u = find_user(i, name); is_named(i, u, name); u++) {
        if (has_password(u, password))
            return true;
    }
    return false;
}

bool identity_exists(const struct identities *i, struct span name) {
    return i->user_count == 0 ? span_equal_str(name, "guest") : find_user(i, name) != NULL;
}

/* -- what may they do? ----------------------------------------------------------------------- */

enum right right_for(enum action action) {
    static const enum right rights[] = {
        [ACTION_INSPECT] = RIGHT_ANY,         [ACTION_MONITOR] = RIGHT_ANY,
        [ACTION_READ] = RIGHT_READ,           [ACTION_PRODUCE] = RIGHT_WRITE,
        [ACTION_CONSUME] = RIGHT_READ,        [ACTION_DECLARE] = RIGHT_CONFIGURE,
        [ACTION_DIVERT] = RIGHT_READ,         [ACTION_DIVERT_TO] = RIGHT_WRITE,
        [ACTION_ROUTE_TO] = RIGHT_WRITE,      [ACTION_OPERATE] = RIGHT_READ,
        [ACTION_CONFIGURE] = RIGHT_CONFIGURE, [ACTION_ADMINISTER] = RIGHT_NONE,
        [ACTION_REPORT] = RIGHT_READ,         [ACTION_TRACK] = RIGHT_READ,
        [ACTION_CANCEL] = RIGHT_READ,         [ACTION_FOLLOW] = RIGHT_NONE,
    };
    return rights[action];
}

enum { RIGHTS = 3 }; /* bits of enum right, in their order */

/* What a permission says, in its place; no expressions: nobody needed it yet. Many are of users who never
 * come. */
struct rights {
    struct expression *expressions[RIGHTS];
};

static struct expression *compile(struct span text) {
    struct expression_error error;
    struct expression *e = expression_new(text.n > 0 ? text : span_str("^$"), &error);
    assert(e != NULL); /* as struct permission says */
    return e;
}

static const struct permission *find_permission(const struct identities *i,
                                                const struct permission *key,
                                                int (*compare)(const void *, const void *)) {
    return i->permission_count > 0
               ? bsearch(key, i->permissions, i->permission_count, sizeof *key, compare)
               : NULL;
}

/* It may only do what permissions say. */
static bool is_bounded(const struct identities *i, struct span user) {
    const struct permission key = {.user = user};
    bool is_so = find_permission(i, &key, compare_owners) != NULL;
    for (const struct user *u = find_user(i, user); is_named(i, u, user); u++)
        is_so = is_so || u->is_bounded;
    return is_so;
}

bool identity_rights(struct identities *i, struct span user, struct span vhost,
                     const struct rights **ret_rights) {
    const struct permission key = {.user = user, .vhost = vhost};
    const struct permission *p = find_permission(i, &key, compare_permissions);
    if (p == NULL) {
        *ret_rights = NULL;
        return !is_bounded(i, user);
    }
    if (i->rights == NULL)
        i->rights = mem_alloc(i->permission_count * sizeof *i->rights);
    struct rights *r = &i->rights[p - i->permissions];
    if (r->expressions[0] == NULL)
        *r = (struct rights){{compile(p->configure), compile(p->write), compile(p->read)}};
    *ret_rights = r;
    return true;
}

bool rights_allow(struct identities *i, const struct rights *r, enum right right,
                  struct span name) {
    for (unsigned k = 0; r != NULL && k < RIGHTS; k++) {
        if (right & 1U << k && expression_matches(r->expressions[k], name, &i->memory))
            return true;
    }
    return r == NULL;
}

void identities_release(struct identities *i) {
    for (unsigned k = 0; i->rights != NULL && k < i->permission_count; k++) {
        for (unsigned n = 0; n < RIGHTS; n++)
            expression_free(i->rights[k].expressions[n]);
    }
    free(i->rights);
    sso_free(i->sso);
    free(i->users);
    free(i->permissions);
    expression_memory_release(&i->memory);
}
