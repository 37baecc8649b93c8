#include "service/settings.h"

#include "base/encoding.h"
#include "base/guess.h"
#include "base/long_option.h"
#include "base/mem.h"
#include "base/settings_file.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void settings_add(struct settings *s, const struct setting *rows, unsigned owner) {
    for (; rows->name != NULL; rows++) {
        assert(s->row_count < SETTINGS_MAX);
        s->rows[s->row_count++] = (struct settings_row){.setting = rows, .owner = owner};
    }
}

static void forget_given(struct settings *s) {
    for (size_t i = 0; i < s->given_count; i++)
        free(s->given[i].text);
    free(s->given);
    s->given = NULL;
    s->given_count = 0;
}

void settings_release(struct settings *s) {
    forget_given(s);
    free(s->file);
    s->file = NULL;
}

static void give(struct settings *s, const struct given *g) {
    if ((s->given_count & (s->given_count - 1)) == 0) /* it doubles at each power of two */
        s->given = mem_grow(s->given, (s->given_count > 0 ? 2 * s->given_count : 1) * sizeof *g);
    s->given[s->given_count++] = *g;
}

static char fold_separator(char c) {
    return (char)(c == '_' || c == '.' ? '-' : c);
}

static bool is_same_name(const char *a, const char *b) {
    for (; *a != '\0' && fold_separator(*a) == fold_separator(*b); a++)
        b++;
    return *a == '\0' && *b == '\0';
}

const struct settings_row *settings_find(const struct settings *s, const char *name) {
    for (size_t i = 0; i < s->row_count; i++) {
        if (is_same_name(s->rows[i].setting->name, name))
            return &s->rows[i];
    }
    return NULL;
}

/* The setting that was probably meant by an unknown name, or NULL. It may be a queue setting that lacks its prefix. */
static const struct setting *nearest_setting(const struct settings *s, struct span name) {
    char typed[SETTINGS_FILE_NAME], prefixed[sizeof DEFAULT_SETTING_PREFIX + sizeof typed];
    snprintf(typed, sizeof typed, "%.*s", (int)name.n, (const char *)name.p);
    for (char *c = typed; *c != '\0'; c++)
        *c = fold_separator((char)tolower((unsigned char)*c));
    snprintf(prefixed, sizeof prefixed, DEFAULT_SETTING_PREFIX "%s", typed);
    const struct settings_row *row = settings_find(s, prefixed);
    char(*names)[SETTINGS_FILE_NAME] = mem_alloc(s->row_count * sizeof *names);
    struct guess guess;
    guess_begin(&guess, typed);
    for (size_t i = 0; i < s->row_count; i++) {
        for (size_t k = 0; s->rows[i].setting->name[k] != '\0'; k++)
            names[i][k] = fold_separator(s->rows[i].setting->name[k]);
        if (s->rows[i].setting->help != NULL)
            guess_add(&guess, names[i]);
    }
    if (row == NULL && guess_best(&guess) != NULL)
        row = settings_find(s, guess_best(&guess));
    free(names);
    return row != NULL ? row->setting : NULL;
}

/* Appends a suggestion to an error. Returns false. */
static bool add_suggestion(struct trouble *t, const char *prefix, const char *name) {
    const size_t n = strlen(t->text);
    snprintf(t->text + n, sizeof t->text - n, " (did you mean %s%s?)", prefix, name);
    return false;
}

/* -- places ---------------------------------------------------------------------------------- */

/* NIXIE_AMQP_USER for amqp-user. */
static void name_in_environment(const struct setting *setting, char *out, size_t bytes) {
    size_t n = (size_t)snprintf(out, bytes, "NIXIE_%s", setting->name);
    for (size_t i = 0; i < n; i++)
        out[i] = (char)(fold_separator(out[i]) == '-' ? '_' : toupper((unsigned char)out[i]));
}

void given_show(const struct given *g, struct buf *out) {
    unsigned traits = g->row->setting->traits;
    const char *colon = g->text != NULL ? strchr(g->text, ':') : NULL;
    if (g->text == NULL)
        buf_add_str(out, "true");
    else if (traits & SETTING_PASSWORD && colon != NULL)
        buf_printf(out, "%.*s:(hidden)", (int)(colon - g->text), g->text);
    else
        buf_add_str(out, traits & (SETTING_SECRET | SETTING_PASSWORD) ? "(hidden)" : g->text);
}

void given_show_place(const struct settings *s, const struct given *g, struct buf *out) {
    char name[SETTINGS_FILE_NAME + 8];
    name_in_environment(g->row->setting, name, sizeof name);
    if (g->source == SOURCE_FILE)
        buf_printf(out, "%s:%u", s->file, g->line);
    else
        buf_printf(out, "%s%s", g->source == SOURCE_OPTION ? "--" : "",
                   g->source == SOURCE_OPTION ? g->row->setting->name : name);
}

/* "--http x: must be ..."; a secret is not shown, not even when it is wrong. */
bool settings_place_error(const struct settings *s, const struct given *g, struct trouble *t) {
    const struct setting *setting = g->row->setting;
    struct buf said;
    buf_init(&said, SIZE_MAX);
    if (g->source == SOURCE_FILE) {
        given_show_place(s, g, &said);
        buf_printf(&said, ": %s", setting->name);
    } else {
        buf_printf(&said, "--%s", setting->name);
    }
    if (g->text != NULL && !(setting->traits & (SETTING_SECRET | SETTING_PASSWORD)))
        buf_printf(&said, " %.200s", *g->text != '\0' ? g->text : "''");
    buf_printf(&said, ": %s", t->text);
    if (g->source == SOURCE_ENVIRONMENT) {
        buf_printf(&said, " (from ");
        given_show_place(s, g, &said);
        buf_printf(&said, " in the environment)");
    }
    (void)trouble_say(t, "%.*s", (int)said.n, (const char *)said.p);
    buf_release(&said);
    return false;
}

static bool is_subject(const struct given *g, const struct trouble *t) {
    if (t->value != NULL)
        return g->text != NULL && (uintptr_t)t->value - (uintptr_t)g->text <= strlen(g->text);
    return t->setting != NULL && g->holds && strcmp(g->row->setting->name, t->setting) == 0;
}

void settings_add_place(const struct settings *s, struct trouble *t) {
    size_t i = 0;
    while (i < s->given_count && !is_subject(&s->given[i], t))
        i++;
    if (i == s->given_count)
        return;
    const struct given *g = &s->given[i];
    const struct trouble error = *t;
    char variable[SETTINGS_FILE_NAME + 8];
    name_in_environment(g->row->setting, variable, sizeof variable);
    if (g->source == SOURCE_FILE)
        (void)trouble_say(t, "%s:%u: %s", s->file, g->line, error.text);
    else if (g->source == SOURCE_ENVIRONMENT)
        (void)trouble_say(t, "%s (from %s in the environment)", error.text, variable);
}

/* -- the environment ------------------------------------------------------------------------- */

/* The client's, and what Kubernetes sets for a service of our name. */
static bool is_for_others(const char *name) {
    static const char *const others[] = {
        "NIXIE_SERVER=",  "NIXIE_ACTOR=", "NIXIE_CACERT=", "NIXIE_OUTPUT=",
        "NIXIE_SERVICE_", "NIXIE_PORT=",  "NIXIE_PORT_",   "NIXIE_TRY_"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (strncmp(name, others[i], strlen(others[i])) == 0)
            return true;
    }
    return false;
}

static void warn_of_unknown_variable(const struct settings *s, struct span variable) {
    const size_t prefix = strlen("NIXIE_");
    const struct setting *nearest =
        nearest_setting(s, span_of(variable.p + prefix, variable.n - prefix));
    struct trouble t;
    (void)trouble_say(&t, "%.*s in the environment is not a setting; see --help", (int)variable.n,
                      (const char *)variable.p);
    if (nearest != NULL) {
        char name[SETTINGS_FILE_NAME + 8];
        name_in_environment(nearest, name, sizeof name);
        (void)add_suggestion(&t, "", name);
    }
    fprintf(stderr, "nixie serve: %s\n", t.text);
}

void settings_tell_unknown(const struct settings *s) {
    for (char **at = environ; *at != NULL; at++) {
        size_t n = strcspn(*at, "=");
        bool is_known = strncmp(*at, "NIXIE_", 6) != 0 || is_for_others(*at);
        for (size_t i = 0; !is_known && i < s->row_count; i++) {
            char name[SETTINGS_FILE_NAME + 8];
            name_in_environment(s->rows[i].setting, name, sizeof name);
            is_known = strlen(name) == n && memcmp(name, *at, n) == 0;
        }
        if (!is_known)
            warn_of_unknown_variable(s, span_of(*at, n));
    }
}

static bool read_environment(struct settings *s, struct trouble *t) {
    for (size_t i = 0; i < s->row_count; i++) {
        const struct setting *setting = s->rows[i].setting;
        char name[SETTINGS_FILE_NAME + 8];
        name_in_environment(setting, name, sizeof name);
        const char *text = getenv(name);
        if (text == NULL || setting->traits & SETTING_OPTION_ONLY || (!setting->value && !*text))
            continue;
        bool is_trimmed = !setting->value || strcmp(setting->name, "token") == 0;
        if (!is_trimmed && *text && text[strlen(text) - 1] == '\r')
            return trouble_say(t,
                               "%s in the environment ends in a carriage return: the file that it "
                               "comes from has Windows line ends",
                               name);
        give(s, &(struct given){
                    .row = &s->rows[i], .text = mem_strdup(text), .source = SOURCE_ENVIRONMENT});
    }
    return true;
}

/* -- options --------------------------------------------------------------------------------- */

static bool refuse_option(const struct settings *s, const char *argument, struct trouble *t) {
    const char *start = argument + strspn(argument, "-");
    const struct span name = span_of(start, strcspn(start, "="));
    const struct setting *nearest = nearest_setting(s, name);
    /* What follows = may be a secret. */
    (void)trouble_say(t, "%.*s: unknown option or missing value; see --help",
                      (int)strcspn(argument, "="), argument);
    return nearest != NULL && !span_equal_str(name, nearest->name) &&
           add_suggestion(t, "--", nearest->name);
}

static bool read_options(struct settings *s, int argc, char **argv, struct trouble *t) {
    enum { FIRST = 256 }; /* beyond the letters */
    struct option options[SETTINGS_MAX + 1] = {0};
    for (size_t i = 0; i < s->row_count; i++) {
        const struct setting *setting = s->rows[i].setting;
        options[i] = (struct option){.name = setting->name,
                                     .has_arg = setting->value ? required_argument : no_argument,
                                     .val = FIRST + (int)i};
    }
    optind = 0; /* glibc: start anew */
    opterr = 0;
    for (int found; (found = long_option_next(argc, argv, "h", options)) != -1;) {
        if (found == '?')
            return refuse_option(s, argv[optind - 1], t);
        const struct settings_row *row = found == 'h' ? NULL : &s->rows[found - FIRST];
        if (row == NULL || strcmp(row->setting->name, "help") == 0) {
            s->asks_for_help = true;
            return true;
        }
        const unsigned traits = row->setting->traits;
        char *text = traits & SETTING_RECEIVER ? option_value_join(argc, argv)
                     : optarg != NULL          ? mem_strdup(optarg)
                                               : NULL;
        give(s, &(struct given){.row = row, .text = text, .source = SOURCE_OPTION});
        /* That argument is probably a part of the secret, so it is not shown. */
        if (traits & (SETTING_SECRET | SETTING_PASSWORD) && optind < argc && argv[optind][0] != '-')
            return trouble_say(t, "--%s: unexpected argument after its value; write --%s '%s'",
                               row->setting->name, row->setting->name, row->setting->value);
    }
    return optind == argc || trouble_say(t, "%s: unexpected argument; see --help", argv[optind]);
}

/* -- the file -------------------------------------------------------------------------------- */

static bool read_text(struct settings *s, struct buf *text, struct trouble *t) {
    const char *path = s->file;
    FILE *f = fopen(path, "re");
    uint8_t part[16 * 1024];
    size_t n;
    while (f != NULL && text->n <= SETTINGS_FILE_BYTES_MAX &&
           (n = fread(part, 1, sizeof part, f)) > 0)
        buf_add(text, part, n);
    bool ok = (f != NULL && !ferror(f)) || trouble_say(t, "%.400s: %s", path, strerror(errno));
    if (f != NULL) {
        (void)fstat(fileno(f), &s->file_stat);
        fclose(f);
    }
    return ok &&
           (text->n <= SETTINGS_FILE_BYTES_MAX ||
            trouble_say(t, "%.400s: it is larger than %d bytes", path, SETTINGS_FILE_BYTES_MAX));
}

bool settings_file_has_changed(const struct settings *s) {
    struct stat now;
    const struct stat *then = &s->file_stat;
    return s->file != NULL &&
           (stat(s->file, &now) != 0 || now.st_ino != then->st_ino ||
            now.st_size != then->st_size || now.st_mtim.tv_sec != then->st_mtim.tv_sec ||
            now.st_mtim.tv_nsec != then->st_mtim.tv_nsec);
}

/* The line in which it stands already; 0: in none. */
static unsigned line_before(const struct settings *s, const struct settings_row *row) {
    bool is_repeated = row->setting->traits & SETTING_REPEATED;
    for (size_t i = 0; !is_repeated && i < s->given_count; i++) {
        if (s->given[i].row == row)
            return s->given[i].line;
    }
    return 0;
}

static bool take_line(struct settings *s, const struct settings_line *l, struct trouble *t) {
    const struct settings_row *row = settings_find(s, l->name);
    if (l->section.n > 0)
        return trouble_say(t, "%s:%u: [%.*s]: a server's file has no sections", s->file, l->line,
                           (int)(l->section.n < 64 ? l->section.n : 64),
                           (const char *)l->section.p);
    if (row == NULL) {
        const struct setting *nearest = nearest_setting(s, span_str(l->name));
        (void)trouble_say(t, "%s:%u: %s is not a setting; see nixie serve --help", s->file, l->line,
                          l->name);
        return nearest != NULL && add_suggestion(t, "", nearest->name);
    }
    const char *name = row->setting->name;
    if (row->setting->traits & (SETTING_OPTION_ONLY | SETTING_NOT_IN_FILE))
        return trouble_say(t, "%s:%u: %s cannot be set in a file", s->file, l->line, name);
    if (!l->has_value && row->setting->value != NULL)
        return trouble_say(t, "%s:%u: %s has no value: write %s = %s", s->file, l->line, name, name,
                           row->setting->value);
    unsigned before = line_before(s, row);
    if (before > 0)
        return trouble_say(t, "%s:%u: %s is already set on line %u", s->file, l->line, name,
                           before);
    struct given g = {
        .row = row, .source = SOURCE_FILE, .line = l->line, .is_ambiguous = l->is_ambiguous};
    if (l->has_value) {
        const size_t n = l->is_ambiguous && row->setting->traits & SETTING_GRANT ? 0 : l->value.n;
        g.text = mem_alloc(n + 1);
        memcpy(g.text, l->value.p, n);
        g.text[n] = '\0';
    }
    give(s, &g);
    return true;
}

static bool read_file(struct settings *s, struct trouble *t) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    bool ok = read_text(s, &text, t);
    struct settings_file f;
    struct settings_line l;
    settings_file_init(&f, buf_span(&text));
    while (ok && settings_file_next(&f, &l))
        ok = take_line(s, &l, t);
    if (ok && f.trouble != NULL)
        ok = trouble_say(t, "%s:%u: the line %s", s->file, f.line, f.trouble);
    buf_release(&text);
    return ok;
}

/* -- what holds ------------------------------------------------------------------------------ */

static size_t group_of(const struct settings *s, const struct settings_row *row) {
    const char *same_as = row->setting->same_as;
    return (size_t)((same_as != NULL ? settings_find(s, same_as) : row) - s->rows);
}

/* The last of a group holds, with all others of its source where they are repeated. */
static void find_what_holds(struct settings *s) {
    const struct given *last[SETTINGS_MAX] = {0};
    size_t groups[SETTINGS_MAX] = {0};
    for (size_t i = 0; i < s->row_count; i++)
        groups[i] = group_of(s, &s->rows[i]);
    for (size_t i = 0; i < s->given_count; i++)
        last[groups[s->given[i].row - s->rows]] = &s->given[i];
    for (size_t i = 0; i < s->given_count; i++) {
        struct given *g = &s->given[i];
        const struct given *l = last[groups[g->row - s->rows]];
        bool is_repeated = g->row->setting->traits & SETTING_REPEATED;
        g->holds = is_repeated ? g->source == l->source : g == l;
    }
}

const struct given *settings_next(const struct settings *s, const struct settings_row *row,
                                  const struct given *after) {
    const struct given *end = s->given + s->given_count;
    for (const struct given *g = after != NULL ? after + 1 : s->given; g < end; g++) {
        if (g->row == row && g->holds)
            return g;
    }
    return NULL;
}

/* -- all of them ----------------------------------------------------------------------------- */

bool settings_read(struct settings *s, int argc, char **argv, struct trouble *t) {
    if (!read_environment(s, t) || !read_options(s, argc, argv, t))
        return false;
    find_what_holds(s);
    const struct given *named = settings_next(s, settings_find(s, "config"), NULL);
    if (s->asks_for_help || named == NULL)
        return true;
    s->file = mem_strdup(named->text);
    /* The file comes first, so that all are in the order of their sources. */
    struct given *later = s->given;
    size_t later_count = s->given_count;
    s->given = NULL;
    s->given_count = 0;
    bool ok = read_file(s, t);
    for (size_t i = 0; i < later_count; i++)
        give(s, &later[i]);
    free(later);
    find_what_holds(s);
    return ok;
}

bool settings_apply(const struct settings *s, const struct settings_taker *taker,
                    struct trouble *t) {
    size_t i = 0;
    for (unsigned source = 0; source < SOURCES; source++) {
        for (; i < s->given_count && s->given[i].source == source; i++) {
            if (!taker->set(taker->ctx, s->given[i].row, s->given[i].text, t))
                return settings_place_error(s, &s->given[i], t);
        }
        taker->source_is_read(taker->ctx);
    }
    return true;
}

/* -- reading them again ---------------------------------------------------------------------- */

static bool is_same_text(const struct given *a, const struct given *b) {
    if (a == NULL || b == NULL)
        return a == b;
    return strcmp(a->text != NULL ? a->text : "true", b->text != NULL ? b->text : "true") == 0;
}

/* Adds what was said of a row, as one of the other settings. */
static void give_copy(struct settings *s, const struct settings_row *row, const struct given *g) {
    give(s, &(struct given){.row = row,
                            .text = g->text != NULL ? mem_strdup(g->text) : NULL,
                            .source = g->source,
                            .line = g->line});
}

/* No setting that changes at a start only is repeated. */
void settings_keep(struct settings *s, const struct settings *running) {
    assert(s->row_count == running->row_count);
    const struct given *before[SETTINGS_MAX];
    for (size_t i = 0; i < s->row_count; i++) {
        struct settings_row *row = &s->rows[i];
        before[i] = settings_next(running, &running->rows[i], NULL);
        row->is_waiting = !(row->setting->traits & SETTING_LIVE) &&
                          !is_same_text(before[i], settings_next(s, row, NULL));
    }
    struct given *all = s->given;
    size_t count = s->given_count, k = 0;
    s->given = NULL;
    s->given_count = 0;
    for (unsigned source = 0; source < SOURCES; source++) {
        for (; k < count && all[k].source == source; k++) {
            if (all[k].row->is_waiting)
                free(all[k].text);
            else
                give(s, &all[k]);
        }
        for (size_t i = 0; i < s->row_count; i++) {
            if (s->rows[i].is_waiting && before[i] != NULL && before[i]->source == source)
                give_copy(s, &s->rows[i], before[i]);
        }
    }
    free(all);
    find_what_holds(s);
}
