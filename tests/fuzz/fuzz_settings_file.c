/* Settings files: what is read lies in the text, and says the same when it is written down again, in quotes. */
#include "base/mem.h"
#include "base/setting.h"
#include "base/settings_file.h"
#include "base/value_example.h"
#include "service/sso.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_again(const struct settings_line *l) {
    const char quote = l->value.n > 0 && memchr(l->value.p, '"', l->value.n) != NULL ? '\'' : '"';
    if (l->value.n > 0 && memchr(l->value.p, quote, l->value.n) != NULL)
        return; /* it holds both kinds, which only a bare one can */
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%s = %c", l->name, quote);
    buf_add_span(&text, l->value);
    buf_printf(&text, "%c", quote);
    struct settings_file f;
    struct settings_line again;
    settings_file_init(&f, buf_span(&text));
    bool is_read = settings_file_next(&f, &again);
    assert(is_read && strcmp(again.name, l->name) == 0 && span_equal(again.value, l->value));
    buf_release(&text);
}

/* The text is a list of proxies, of grants and of groups. */
static void check_sign_on(const uint8_t *data, size_t size) {
    char *text = mem_alloc(size + 1);
    memcpy(text, data, size);
    struct sso *sso = sso_new();
    struct trouble t;
    struct sso_grant_set set;
    (void)sso_set(sso, SSO_SET_PROXY, text, &t);
    if (sso_set(sso, SSO_SET_GRANT, text, &t) && sso->grant_count > 0) {
        const struct span queue = span_str("q");
        (void)sso_find_grants(sso, span_of(data, size), span_of(data, size), &set);
        (void)sso_find_grants(sso, sso->grants[0].subject, sso->grants[0].subject, &set);
        assert(sso_permits(sso, &set, ACTION_READ, queue) ==
               queue_patterns_match(sso_queues(sso, &set, ACTION_READ), queue));
    }
    sso_free(sso);
    free(text);
}

/* Whatever was typed, the example of a refusal is in its range, and a setting accepts it. */
static void check_examples(struct span typed) {
    enum { LOW = 1, HIGH = 1000000000 };
    for (enum value_kind kind = VALUE_SECONDS; kind <= VALUE_PER_HOUR; kind++) {
        const struct value_example e = value_example(kind, typed, LOW, HIGH);
        int64_t value;
        assert(e.number >= LOW && e.number <= HIGH);
        if (kind == VALUE_SECONDS)
            assert(setting_duration(span_str(e.text), &value) == OK &&
                   value == (int64_t)e.number * 1000);
        if (kind == VALUE_BYTES)
            assert(setting_number(e.text, true, LOW, HIGH, &value) && value == (int64_t)e.number);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_examples(span_of(data, size));
    check_sign_on(data, size);
    struct settings_file f;
    struct settings_line l;
    unsigned before = 0;
    settings_file_init(&f, span_of(data, size));
    while (settings_file_next(&f, &l)) {
        assert(l.line > before && strlen(l.name) < SETTINGS_FILE_NAME && l.name[0] != '\0');
        assert(l.value.n == 0 || (l.value.p >= data && l.value.p + l.value.n <= data + size));
        before = l.line;
        check_examples(l.value);
        /* A name that begins as a variable does would lose that once more. */
        if (l.has_value && strncmp(l.name, "nixie-", 6) != 0 && strncmp(l.name, "--", 2) != 0)
            check_again(&l);
    }
    assert(f.trouble != NULL || f.rest.n == 0);
    return 0;
}
