#include "credentials/google.h"

#include "base/glob.h"
#include "base/json_member.h"
#include "credentials/google_file.h"
#include "credentials/oauth2.h"

#include <inttypes.h>
#include <unistd.h>

#define PLATFORM_SCOPE "https://www.googleapis.com/auth/cloud-platform"
#define PUBSUB_SCOPE "https://www.googleapis.com/auth/pubsub"
#define MONITORING_SCOPE "https://www.googleapis.com/auth/monitoring.read"
#define DEFAULT_METADATA_HOST "metadata.google.internal"
#define GCLOUD_FILE "application_default_credentials.json"
#define TOKEN_SERVER "Google's token endpoint"

static const struct credential_option options[] = {{"credentials", true}, {"tls-ca", true}, {0}};

/* Not *.googleapis.com: the owner of a storage bucket, for example, chooses a name there. */
static const char *const hosts[] = {"pubsub.googleapis.com",        "*-pubsub.googleapis.com",
                                    "pubsub.*.rep.googleapis.com",  "monitoring.googleapis.com",
                                    "**.managedkafka.*.cloud.goog", NULL};

static const char *text_of(const struct json *object, const char *name) {
    return (const char *)member_text(object, name).p;
}

/* -- logins ---------------------------------------------------------------------------------- */

static bool use_key(struct credential_fetch *f, const char *name, const struct json *key,
                    const char *scope, const char *ca_option) {
    const char *assertion = google_assertion(f, name, key, scope);
    const char *const form[] = {"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer",
                                "assertion", assertion, NULL};
    return assertion != NULL &&
           oauth2_request(f, &(struct credential_request){.server = TOKEN_SERVER,
                                                          .url = text_of(key, "token_uri"),
                                                          .body = credential_form(f, form),
                                                          .ca_option = ca_option});
}

static bool use_refresh_token(struct credential_fetch *f, const struct google_file *file) {
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "refresh_token",
        "client_id", text_of(file->account, "client_id"),
        "client_secret", text_of(file->account, "client_secret"),
        "refresh_token", text_of(file->account, "refresh_token"),
        NULL};
    /* clang-format on */
    return oauth2_request(f, &(struct credential_request){.server = TOKEN_SERVER,
                                                          .url = file->token_url,
                                                          .body = credential_form(f, form)});
}

static const char *read_subject_token(struct credential_fetch *f, const struct google_file *file) {
    if (file->subject_path != NULL) {
        const char *content = credential_file(f, "credential_source.file", file->subject_path);
        return content != NULL ? google_subject_token(f, file, span_str(content)) : NULL;
    }
    struct credential_request request = {
        .server = "the credential_source",
        .url = file->subject_url,
        .is_metadata = glob_match(span_str("http://*"), span_str(file->subject_url))};
    struct credential_reply reply;
    memcpy(request.headers, file->subject_headers, sizeof request.headers);
    return credential_http_ok(f, &request, &reply) ? google_subject_token(f, file, reply.body)
                                                   : NULL;
}

static const char *json_text(struct credential_fetch *f, const struct json *value) {
    struct buf text = {.max = SIZE_MAX};
    json_dump(value, &text);
    return credential_keep_buffer(f, &text);
}

/* RFC 8693. A workforce pool bills the project of its client, or else the one that the file names. */
static bool use_federation(struct credential_fetch *f, const struct google_file *file) {
    const char *subject = read_subject_token(f, file), *id = text_of(file->account, "client_id"),
               *secret = text_of(file->account, "client_secret");
    const struct json *project = json_get(file->account, "workforce_pool_user_project");
    if (subject == NULL)
        return false;
    const char *billing = id == NULL && json_is(project, JSON_STRING)
                              ? credential_printf(f, "{\"userProject\":%s}", json_text(f, project))
                              : NULL;
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange",
        "requested_token_type", "urn:ietf:params:oauth:token-type:access_token",
        "audience", text_of(file->account, "audience"),
        "scope", PLATFORM_SCOPE,
        "subject_token_type", text_of(file->account, "subject_token_type"),
        "subject_token", subject,
        "options", billing,
        NULL};
    /* clang-format on */
    const struct credential_request request = {
        .server = "Google's security token service",
        .url = file->token_url,
        .headers = {id != NULL ? oauth2_basic_header(f, id, secret != NULL ? secret : "") : NULL},
        .body = credential_form(f, form)};
    return oauth2_request(f, &request);
}

static bool log_in(struct credential_fetch *f, const char *name, const struct google_file *file) {
    if (file->login == GOOGLE_SERVICE_ACCOUNT) {
        f->origin = "service account key";
        return use_key(f, name, file->account, PLATFORM_SCOPE, NULL);
    }
    if (file->login == GOOGLE_AUTHORIZED_USER) {
        f->origin = "authorized user";
        return use_refresh_token(f, file);
    }
    f->origin = "federation";
    return use_federation(f, file);
}

bool google_read_impersonated_token(struct credential_fetch *f, const struct json *reply) {
    f->result.token = member_text(reply, "accessToken");
    return (f->result.token.n > 0 &&
            credential_time_left(f, member_text(reply, "expireTime"), &f->result.lifetime_ms)) ||
           credential_fail(f, "the reply of Google's IAM has no valid accessToken and expireTime");
}

/* Exchanges the token in f->result for that of a service account. */
static bool impersonate(struct credential_fetch *f, const struct google_file *file) {
    const struct credential_request request = {
        .server = "Google's IAM",
        .url = file->impersonation_url,
        .headers = {"Content-Type: application/json",
                    credential_printf(f, "Authorization: Bearer %.*s", (int)f->result.token.n,
                                      (const char *)f->result.token.p)},
        .body = credential_printf(f,
                                  "{\"scope\":[\"" PLATFORM_SCOPE "\"],\"lifetime\":\"%" PRId64
                                  "s\",\"delegates\":%s}",
                                  file->impersonation_seconds,
                                  file->delegates != NULL ? json_text(f, file->delegates) : "[]")};
    struct credential_reply reply;
    f->origin = "impersonation";
    return credential_http_ok(f, &request, &reply) && google_read_impersonated_token(f, reply.json);
}

/* -- the search for credentials -------------------------------------------------------------- */

/* The key belongs to the source, so its token may go to any endpoint. It has only the scopes that the source uses. */
static bool use_secret(struct credential_fetch *f) {
    const struct credential_config *config = f->config;
    f->origin = "service account key";
    const char *text = credential_secret(f, "credentials");
    if (text == NULL)
        return false;
    const struct json *key = credential_json(f, span_str(text));
    const char *name = "the secret of the option credentials", *url = text_of(key, "token_uri");
    if (member_text(key, "client_email").n == 0 || url == NULL)
        return credential_fail(f,
                               "%s must be a service account's key file in UTF-8: JSON with "
                               "client_email, private_key and token_uri",
                               name);
    const struct span endpoint = span_str(credential_option(config, "endpoint"));
    if (!glob_match(span_str("http://*"), endpoint) &&
        !glob_match(span_str("https://*"), span_str(url)))
        return credential_fail(f, "the token_uri of %s must use HTTPS", name);
    const bool reads_metrics = endpoint.n == 0 ||
                               glob_match(span_str("https://pubsub.googleapis.com*"), endpoint) ||
                               credential_option(config, "monitoring-endpoint") != NULL;
    return use_key(f, name, key, reads_metrics ? PUBSUB_SCOPE " " MONITORING_SCOPE : PUBSUB_SCOPE,
                   "tls-ca");
}

static bool use_file(struct credential_fetch *f, const char *name, const char *path) {
    struct google_file file;
    f->origin = "credential file";
    const char *text = credential_file(f, name, path);
    if (text == NULL || !google_file_read(f, name, credential_json(f, span_str(text)), &file))
        return false;
    if (f->result.quota_project.n == 0)
        f->result.quota_project = file.quota_project;
    return log_in(f, name, &file) && (file.impersonation_url == NULL || impersonate(f, &file));
}

static bool use_metadata_server(struct credential_fetch *f) {
    const char *host = credential_env(f, "GCE_METADATA_HOST");
    f->origin = "metadata server";
    if (host != NULL && strpbrk(host, "/@?# ") != NULL)
        return credential_fail(f, "GCE_METADATA_HOST must be HOST[:PORT]");
    const struct credential_request request = {
        .server = "Google's metadata server",
        .url = credential_printf(
            f, "http://%s/computeMetadata/v1/instance/service-accounts/default/token",
            host != NULL ? host : DEFAULT_METADATA_HOST),
        .headers = {"Metadata-Flavor: Google"},
        .is_metadata = true};
    return oauth2_request(f, &request);
}

/* NULL if gcloud has saved no credentials that this user can reach. */
static const char *find_gcloud_file(struct credential_fetch *f) {
    const char *directory = credential_env(f, "CLOUDSDK_CONFIG"), *home = credential_env(f, "HOME");
    if (directory == NULL && home == NULL)
        return NULL;
    const char *path = directory != NULL
                           ? credential_printf(f, "%s/" GCLOUD_FILE, directory)
                           : credential_printf(f, "%s/.config/gcloud/" GCLOUD_FILE, home);
    return access(path, F_OK) == 0 ? path : NULL;
}

static bool is_ambient(const struct credential_config *config) {
    return credential_option(config, "credentials") == NULL;
}

static bool fetch(struct credential_fetch *f) {
    if (!is_ambient(f->config))
        return use_secret(f);
    f->result.quota_project = credential_env_text("GOOGLE_CLOUD_QUOTA_PROJECT");
    const char *path = credential_env(f, "GOOGLE_APPLICATION_CREDENTIALS");
    if (path != NULL)
        return use_file(f, "GOOGLE_APPLICATION_CREDENTIALS", path);
    path = find_gcloud_file(f);
    return path != NULL ? use_file(f, "gcloud's " GCLOUD_FILE, path) : use_metadata_server(f);
}

const struct credential_method google_method = {
    .name = "google", .options = options, .is_ambient = is_ambient, .hosts = hosts, .fetch = fetch};
