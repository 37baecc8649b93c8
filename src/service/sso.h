/* Single sign-on through an authenticating proxy (docs/operations/security.md#single-sign-on): the settings, and the permissions that they
 * give to groups and users. A person has a set of grants, each of which applies its roles to its own queues only. Loop thread. */
#pragma once

#include "outbound/address.h"
#include "service/principal.h"
#include "service/setting.h"

#define SSO_PROXIES_MAX 64
#define SSO_SECRET_HEADER "Nixie-Proxy-Secret"

struct sso_grant {
    struct span subject; /* a group's name or a pattern of users; borrowed from the settings */
    bool is_for_users;
    unsigned roles;
    struct buf queues; /* for queue_patterns_match */
};

struct sso {
    struct ip_network proxies[SSO_PROXIES_MAX];
    struct sso_grant grants[SSO_GRANTS_MAX];
    unsigned proxy_count, grant_count;
    struct buf secret;
    const char *user_header, *groups_header, *groups_separator;
    bool has_grant_setting;   /* it may be empty (SETTING_GRANT) */
    const char *sign_out_url; /* may be NULL */
    /* Changes with the settings. A set of grants is meaningful only under the version that it came from. */
    uint64_t version;
    struct buf patterns; /* the last result of sso_queues */
};

enum sso_setting {
    SSO_SET_PROXY,
    SSO_SET_SECRET_FILE,
    SSO_SET_GRANT,
    SSO_SET_USER_GRANT,
    SSO_SET_USER_HEADER,
    SSO_SET_GROUPS_HEADER,
    SSO_SET_GROUPS_SEPARATOR,
    SSO_SET_SIGN_OUT_URL,
};

struct sso *sso_new(void);
void sso_free(struct sso *s); /* accepts NULL */
/* `text` must outlive the settings. */
bool sso_set(struct sso *s, enum sso_setting id, const char *text, struct trouble *t);
/* Call once, after the last sso_set. `token` is the server token, or NULL. */
bool sso_check(struct sso *s, const char *token, struct trouble *t);

/* `peer` is ADDRESS:PORT. */
bool sso_is_proxy(const struct sso *s, const char *peer);
bool sso_is_secret(const struct sso *s, struct span text); /* in constant time */
/* `groups` is the header's value. Returns false if neither the user nor a group has a grant. */
bool sso_find_grants(const struct sso *s, struct span user, struct span groups,
                     struct sso_grant_set *ret);

/* The roles that the set has on at least some queues. */
unsigned sso_roles(const struct sso *s, const struct sso_grant_set *set);
bool sso_permits(const struct sso *s, const struct sso_grant_set *set, enum action action,
                 struct span resource);
/* The patterns of all queues on which the set permits the action. Valid until a call with other arguments. */
struct span sso_queues(struct sso *s, const struct sso_grant_set *set, enum action action);
