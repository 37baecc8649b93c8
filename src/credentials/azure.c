/* The environment selects the identity, in the order of Microsoft's SDKs. One that is configured but fails is an error,
 * and never a reason to try the next. */
#include "credentials/azure.h"

#include "credentials/oauth2.h"

#define DEFAULT_AUTHORITY "https://login.microsoftonline.com"
#define DEFAULT_METADATA_SERVICE "http://169.254.169.254"
#define SERVICE_BUS_RESOURCE "https://servicebus.azure.net"
#define TENANT_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-"

static const struct credential_option options[] = {{"azure-client-id", false}, {0}};

static const char *const hosts[] = {"*.servicebus.windows.net", "*.servicebus.usgovcloudapi.net",
                                    "*.servicebus.chinacloudapi.cn", NULL};

static bool is_ambient(const struct credential_config *config) {
    (void)config;
    return true;
}

/* The Kafka port of Event Hubs accepts only tokens for its own namespace. */
static const char *resource_of(struct credential_fetch *f) {
    const char *url = f->config->url;
    if (strncmp(url, "kafka", strlen("kafka")) != 0)
        return SERVICE_BUS_RESOURCE;
    const char *host = strstr(url, "://") + 3;
    return credential_printf(f, "https://%.*s", (int)strcspn(host, ":,/?"), host);
}

static const char *client_id(struct credential_fetch *f) {
    const char *id = credential_option(f->config, "azure-client-id");
    return id != NULL ? id : credential_env(f, "AZURE_CLIENT_ID");
}

/* The URL in a variable, without a final slash. NULL after credential_fail(). */
static const char *base_url(struct credential_fetch *f, const char *name, const char *fallback,
                            bool requires_tls) {
    const char *url = credential_env(f, name);
    if (url == NULL)
        return fallback;
    if (requires_tls && strstr(url, "://") == NULL)
        url = credential_printf(f, "https://%s", url);
    const size_t n = strlen(url);
    return oauth2_check_url(f, name, url, requires_tls)
               ? credential_printf(f, "%.*s", (int)n - (url[n - 1] == '/'), url)
               : NULL;
}

/* `client` has the secret or the assertion, which came from the variable `cause`. */
static bool ask_entra_id(struct credential_fetch *f, struct oauth2_client client,
                         const char *cause) {
    const char *tenant = credential_env(f, "AZURE_TENANT_ID");
    client.id = client_id(f);
    if (tenant == NULL || client.id == NULL)
        return credential_fail(f, "%s is set, but %s is not", cause,
                               tenant == NULL ? "AZURE_TENANT_ID" : "AZURE_CLIENT_ID");
    if (tenant[strspn(tenant, TENANT_CHARACTERS)] != '\0')
        return credential_fail(f, "AZURE_TENANT_ID must be a tenant's id or domain name");
    const char *authority = base_url(f, "AZURE_AUTHORITY_HOST", DEFAULT_AUTHORITY, true);
    if (authority == NULL)
        return false;
    client.server = "Entra ID";
    client.token_url = credential_printf(f, "%s/%s/oauth2/v2.0/token", authority, tenant);
    client.scope = credential_printf(f, "%s/.default", resource_of(f));
    return oauth2_grant(f, &client);
}

static bool ask_identity_service(struct credential_fetch *f, const char *url, const char *version,
                                 const char *header) {
    const char *const query[] = {"api-version", version,      "resource", resource_of(f),
                                 "client_id",   client_id(f), NULL};
    const struct credential_request request = {
        .server = "Azure's managed identity service",
        .url = credential_printf(f, "%s?%s", url, credential_form(f, query)),
        .headers = {header},
        .is_metadata = true};
    return oauth2_request(f, &request);
}

static bool use_app_service(struct credential_fetch *f, const char *url) {
    const char *secret = credential_env(f, "IDENTITY_HEADER");
    if (secret == NULL)
        return credential_fail(
            f, "IDENTITY_ENDPOINT is set, but IDENTITY_HEADER is not; Azure Arc is not supported");
    credential_hide(f, span_str(secret));
    return oauth2_check_url(f, "IDENTITY_ENDPOINT", url, false) &&
           ask_identity_service(f, url, "2019-08-01",
                                credential_printf(f, "X-IDENTITY-HEADER: %s", secret));
}

static bool use_virtual_machine(struct credential_fetch *f) {
    const char *base =
        base_url(f, "AZURE_POD_IDENTITY_AUTHORITY_HOST", DEFAULT_METADATA_SERVICE, false);
    return base != NULL &&
           ask_identity_service(f, credential_printf(f, "%s/metadata/identity/oauth2/token", base),
                                "2018-02-01", "Metadata: true");
}

static bool fetch(struct credential_fetch *f) {
    const char *secret = credential_env(f, "AZURE_CLIENT_SECRET"),
               *token_file = credential_env(f, "AZURE_FEDERATED_TOKEN_FILE"),
               *endpoint = credential_env(f, "IDENTITY_ENDPOINT");
    if (secret != NULL) {
        f->origin = "client secret";
        credential_hide(f, span_str(secret));
        return ask_entra_id(f, (struct oauth2_client){.secret = secret}, "AZURE_CLIENT_SECRET");
    }
    if (credential_env(f, "AZURE_CLIENT_CERTIFICATE_PATH") != NULL) {
        f->origin = "client certificate";
        return credential_fail(f, "AZURE_CLIENT_CERTIFICATE_PATH is set, but is not supported");
    }
    if (token_file != NULL) {
        f->origin = "workload identity";
        const char *assertion = credential_file(f, "AZURE_FEDERATED_TOKEN_FILE", token_file);
        return assertion != NULL && ask_entra_id(f, (struct oauth2_client){.assertion = assertion},
                                                 "AZURE_FEDERATED_TOKEN_FILE");
    }
    f->origin = "managed identity";
    return endpoint != NULL ? use_app_service(f, endpoint) : use_virtual_machine(f);
}

const struct credential_method azure_method = {
    .name = "azure", .options = options, .is_ambient = is_ambient, .hosts = hosts, .fetch = fetch};
