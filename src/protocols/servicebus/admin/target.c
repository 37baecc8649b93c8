#include "protocols/servicebus/admin/target.h"

#include "base/ascii.h"
#include "base/number.h"
#include "http/query.h"
#include "model/predicate/message_fields.h"

struct span admin_api_version(struct span query) {
    struct span name, value;
    while (query_next(&query, &name, &value)) {
        bool is_date = span_equal_str(name, "api-version") && value.n == strlen("YYYY-MM");
        for (size_t i = 0; is_date && i < value.n; i++)
            is_date = i == 4 ? value.p[i] == '-' : is_digit(value.p[i]);
        if (is_date)
            return value;
    }
    return (struct span){0};
}

static bool is_keyword(struct span s, const char *word) {
    return names_match(s, span_str(word));
}

/* Names of queues and topics may contain slashes, so a path is read from its end. */
static void classify(struct admin_target *t) {
    static const enum admin_resource by_depth[] = {ADMIN_SUBSCRIPTIONS, ADMIN_SUBSCRIPTION,
                                                   ADMIN_RULES, ADMIN_RULE};
    struct span last[4], before[4], rest = t->path;
    size_t n = 0;
    for (const uint8_t *slash; n < 4 && (slash = memrchr(rest.p, '/', rest.n)) != NULL; n++) {
        last[n] = span_of(slash + 1, (size_t)(rest.p + rest.n - slash) - 1);
        before[n] = rest = span_of(rest.p, (size_t)(slash - rest.p));
    }
    while (n-- > 0) {
        if (!is_keyword(last[n], "subscriptions") || (n >= 2 && !is_keyword(last[n - 2], "rules")))
            continue;
        t->resource = by_depth[n];
        t->entity = before[n];
        t->subscription = n >= 1 ? last[n - 1] : (struct span){0};
        t->rule = n == 3 ? last[0] : (struct span){0};
        return;
    }
    t->resource = is_keyword(t->path, "$namespaceinfo")      ? ADMIN_NAMESPACE
                  : is_keyword(t->path, "$Resources/queues") ? ADMIN_QUEUES
                  : is_keyword(t->path, "$Resources/topics") ? ADMIN_TOPICS
                                                             : ADMIN_ENTITY;
    t->entity = t->resource == ADMIN_ENTITY ? t->path : (struct span){0};
}

static bool read_page(struct span query, struct admin_target *t, struct sb_error *error) {
    struct span name, value;
    while (query_next(&query, &name, &value)) {
        bool is_skip = is_keyword(name, "$skip") || is_keyword(name, "%24skip");
        if (!is_skip && !is_keyword(name, "$top") && !is_keyword(name, "%24top"))
            continue;
        if (!number_parse(value, INT32_MAX, is_skip ? &t->skip : &t->top) || t->top == 0)
            return sb_fail(error, SB_ARGUMENT_ERROR,
                           "$skip must be a whole number, and $top a positive one.");
    }
    t->top = t->top < ADMIN_PAGE_MAX ? t->top : ADMIN_PAGE_MAX;
    return true;
}

bool admin_target_parse(struct span path, struct span query, struct admin_target *ret,
                        struct sb_error *error) {
    struct buf decoded;
    buf_init(&decoded, SIZE_MAX);
    bool is_good = percent_decode(path, false, &decoded);
    path = sb_address_path(buf_span(&decoded));
    is_good = is_good && path.n > 0 && path.n <= sizeof ret->text && span_is_utf8(path) &&
              path.p[0] != '/' && path.p[path.n - 1] != '/' &&
              memmem(path.p, path.n, "//", 2) == NULL;
    if (is_good) {
        *ret = (struct admin_target){.top = ADMIN_PAGE_DEFAULT};
        ret->path = span_of(memcpy(ret->text, path.p, path.n), path.n);
        classify(ret);
    }
    buf_release(&decoded);
    return is_good ? read_page(query, ret, error)
                   : sb_fail(error, SB_ARGUMENT_ERROR,
                             "The path must have 1 to %d bytes of UTF-8, and no empty segment.",
                             SB_PATH_BYTES_MAX);
}
