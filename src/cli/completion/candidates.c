#include "cli/completion/candidates.h"

#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/policy/setting_names.h"
#include "cli/remote.h"
#include "cli/settings.h"
#include "cli/shared/queue_walk.h"
#include "cli/text.h"
#include "model/filter/filter.h"
#include "model/triage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { QUEUES_MAX = 20000, SETTINGS_MAX = 16, HELP_LINE_MAX = 512 };

/* A command line as far as it is typed. */
struct typed {
    const struct command *command; /* NULL: not named yet */
    struct option_spec specs[OPTION_SPECS_MAX];
    const struct option_spec *wants; /* the option whose value the last word is, or NULL */
    bool is_filter;                  /* it is the value of a filter's word */
    bool is_ended;                   /* by "--": no options follow */
    int args;                        /* complete ones */
    const char *queue;               /* the first of them */
    const char *word;                /* the last one, or what follows the equals sign in it */
    size_t kept;                     /* bytes of the last word before what is completed */
    const char *last;
    char *settings[SETTINGS_MAX + 4]; /* arguments that say where the server is, for connect() */
    int settings_count;
};

/* -- printing -------------------------------------------------------------------------------- */

static bool fits(const struct typed *t, const char *word) {
    return strncmp(word, t->word, strlen(t->word)) == 0 &&
           word[strcspn(word, "\t\n\r\033")] == '\0';
}

static void print(const struct typed *t, const char *word, const char *means) {
    if (fits(t, word))
        (void)printf("%.*s%s\t%s\n", (int)t->kept, t->last, word, means);
}

/* A value in a filter stands in quotes when something in it would end it. */
static void print_value(const struct typed *t, const char *value, const char *means) {
    bool is_quoted = value[strcspn(value, " \"()*\\")] != '\0' && strchr(value, '"') == NULL;
    if (!is_quoted)
        print(t, value, means);
    else if (fits(t, value) || t->word[0] == '"')
        (void)printf("%.*s\"%s\"\t%s\n", (int)t->kept, t->last, value, means);
}

static void leave_to_shell(const char *what) {
    (void)printf("\t%s\n", what);
}

/* -- reading --------------------------------------------------------------------------------- */

static const struct option_spec *find_long(const struct typed *t, const char *name, size_t n) {
    for (const struct option_spec *s = t->specs; s->name != NULL; s++) {
        if (span_equal_str(span_of(name, n), s->name))
            return s;
    }
    return NULL;
}

/* What says which server it is holds for our own question, too. */
static void keep_setting(struct typed *t, const char *name, char *value) {
    static const char *const names[] = {"server", "token", "token-file", "cacert"};
    static const char *const options[] = {"--server", "--token", "--token-file", "--cacert"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) != 0 || t->settings_count + 2 > SETTINGS_MAX)
            continue;
        t->settings[t->settings_count++] = (char *)(uintptr_t)options[i];
        t->settings[t->settings_count++] = value;
    }
}

static void take_command(struct typed *t, struct cli *cli, const char *name) {
    static bool is_help;
    t->command = command_find(name);
    if (t->command != NULL)
        options_all(cli, t->command, &is_help, t->specs);
}

static void take_argument(struct typed *t, struct cli *cli, char *word) {
    if (t->command == NULL) {
        take_command(t, cli, word);
        return;
    }
    if (t->args++ == 0)
        t->queue = word;
}

/* -abc: the last one may want a value. */
static void take_letters(struct typed *t, const char *letters) {
    for (const char *p = letters; *p != '\0'; p++) {
        const struct option_spec *s = t->specs;
        while (s->name != NULL && s->letter != *p)
            s++;
        if (s->name != NULL && option_has_value(s)) {
            t->wants = p[1] == '\0' ? s : NULL;
            return;
        }
    }
}

static void take_word(struct typed *t, struct cli *cli, char *word) {
    if (t->wants != NULL) {
        keep_setting(t, t->wants->name, word);
        t->wants = NULL;
    } else if (t->is_ended || word[0] != '-' || word[1] == '\0') {
        take_argument(t, cli, word);
    } else if (strcmp(word, "--") == 0) {
        t->is_ended = true;
    } else if (word[1] != '-') {
        take_letters(t, word + 1);
    } else {
        size_t n = strcspn(word + 2, "=");
        const struct option_spec *s = find_long(t, word + 2, n);
        if (s != NULL && word[2 + n] == '=')
            keep_setting(t, s->name, word + 2 + n + 1);
        else if (s != NULL && option_has_value(s))
            t->wants = s;
    }
}

/* The last word: --NAME=VALUE is one of an option. */
static void take_last(struct typed *t, const char *word) {
    t->last = t->word = word;
    size_t n = strcspn(word, "=");
    if (t->wants != NULL || t->is_ended || strncmp(word, "--", 2) != 0 || word[n] != '=')
        return;
    t->wants = find_long(t, word + 2, n - 2);
    t->kept = n + 1;
    t->word = word + n + 1;
}

/* -- what the server knows ------------------------------------------------------------------- */

/* Like a command of its own, so that settings are found as anywhere else. False when they are wrong. */
static bool connect_to(struct typed *t, struct cli *cli, struct remote *r) {
    static char command[] = "queues", timeout[] = "--timeout=2";
    char *argv[SETTINGS_MAX + 4] = {command, timeout}, **ignored;
    int argc = 2;
    for (int i = 0; i < t->settings_count; i++)
        argv[argc++] = t->settings[i];
    *cli = (struct cli){.command = command_find(command), .timeout_s = 2, .remote = r};
    if (options_parse(cli, argc, argv, &ignored) >= 0)
        return false;
    remote_init(r, cli);
    return true;
}

static void disconnect(struct cli *cli, struct remote *r) {
    remote_release(r);
    client_settings_release(cli);
}

struct listed {
    const struct typed *typed;
    void (*print)(const struct typed *t, const char *word, const char *means);
    unsigned seen;
};

static bool print_queue(void *ctx, const struct json *queue) {
    struct listed *l = ctx;
    struct span name = reply_text(queue, "queue");
    int64_t dead = reply_number(queue, "dead_letters", 0);
    char means[48] = "queue";
    if (dead > 0)
        (void)snprintf(means, sizeof means, "queue with %lld dead", (long long)dead);
    bool is_plain = name.n > 0 && memchr(name.p, '\0', name.n) == NULL;
    bool is_option = is_plain && name.p[0] == '-' && !l->typed->is_ended && l->typed->kept == 0;
    if (is_plain && !is_option)
        l->print(l->typed, (const char *)name.p, means);
    return ++l->seen < QUEUES_MAX;
}

static void add_queues(struct typed *t) {
    struct cli cli;
    struct remote remote;
    struct listed listed = {.typed = t, .print = t->is_filter ? print_value : print};
    if (!connect_to(t, &cli, &remote))
        return;
    (void)queue_walk(&remote, print_queue, &listed);
    disconnect(&cli, &remote);
}

/* A member of what is listed there; each once. */
static void add_listed(struct typed *t, struct remote *r, const char *list, const char *member,
                       const char *means) {
    remote_run(r, "GET", 0);
    const struct json *items = json_get(r->reply, list);
    for (size_t i = 0; json_is(items, JSON_ARRAY) && i < json_count(items); i++) {
        struct span name = reply_text(json_at(items, i), member);
        struct span title = reply_text(json_at(items, i), means);
        bool is_new = name.n > 0 && memchr(name.p, '\0', name.n) == NULL;
        for (size_t k = 0; k < i && is_new; k++)
            is_new = !span_equal(reply_text(json_at(items, k), member), name);
        struct buf line;
        buf_init(&line, TEXT_BYTES_MAX);
        text_escape(title, TEXT_ONE_LINE, &line);
        buf_add_byte(&line, '\0');
        if (is_new)
            (t->is_filter ? print_value : print)(t, (const char *)name.p, (const char *)line.p);
        buf_release(&line);
    }
}

/* The same of all the server. */
static void add_members(struct typed *t, const char *path, const char *list, const char *member,
                        const char *means) {
    struct cli cli;
    struct remote r;
    if (!connect_to(t, &cli, &r))
        return;
    remote_begin(&r);
    buf_add_str(&r.path, path);
    add_listed(t, &r, list, member, means);
    disconnect(&cli, &r);
}

static void add_parked_keys(struct typed *t) {
    struct cli cli;
    struct remote r;
    if (!connect_to(t, &cli, &r))
        return;
    remote_begin_queue(&r, t->queue);
    buf_add_str(&r.path, "/parked");
    add_listed(t, &r, "keys", "key", "reason");
    disconnect(&cli, &r);
}

/* Of the newest causes, such as their error classes. */
static void add_causes(struct typed *t, const char *member, const char *means) {
    add_members(t, "/groups", "groups", member, means);
}

/* -- filters --------------------------------------------------------------------------------- */

static const char *kind_of(enum filter_word w) {
    switch (filter_word_kind(w)) {
    case KIND_TEXT:
        return "filter: text, * for any";
    case KIND_NUMBER:
        return "filter: number, >N, <N or N..M";
    case KIND_TIME:
        return "filter: time, >TIME or <TIME";
    case KIND_DURATION:
        return "filter: duration, such as >2h";
    case KIND_YES_NO:
        return "filter: yes or no";
    case KIND_JSON:
        break;
    }
    return "filter: value at a path, such as items.sku";
}

static void add_filter_value(struct typed *t, enum filter_word w) {
    if (w == WORD_QUEUE) {
        add_queues(t);
    } else if (w == WORD_REASON) {
        for (int r = 0; r < REASON_COUNT; r++) {
            const char *name = reason_name((enum reason)r);
            if (name != NULL)
                print(t, name, "reason");
        }
    } else if (w == WORD_STATE) {
        for (int s = 0; s < GROUP_STATE_COUNT; s++)
            print(t, group_state_name((enum group_state)s), "state of a cause");
    } else if (w == WORD_ERROR) {
        add_causes(t, "error_class", "title");
    } else if (w == WORD_GROUP) {
        add_causes(t, "key", "title");
    } else if (filter_word_kind(w) == KIND_YES_NO) {
        print(t, "yes", "");
        print(t, "no", "");
    }
}

static enum filter_scope scope_of(const struct command *c) {
    bool is_waiting = strcmp(c->name, "cancel") == 0 || strcmp(c->name, "ls") == 0;
    return strcmp(c->name, "groups") == 0 ? FILTER_GROUPS
           : is_waiting                   ? FILTER_WAITING
                                          : FILTER_LETTERS;
}

/* The word being typed of a filter, of which several may stand in one argument. */
static void add_filter(struct typed *t) {
    const char *space = strrchr(t->word, ' ');
    const char *start = space != NULL ? space + 1 : t->word;
    start += strspn(start, "-(");
    size_t n = strcspn(start, ":");
    t->kept += (size_t)(start - t->word);
    t->word = start;
    for (int i = 0; i < WORD_COUNT_ALL; i++) {
        enum filter_word w = (enum filter_word)i;
        if (!filter_word_allowed(w, scope_of(t->command)))
            continue;
        if (start[n] == ':' && span_equal_str(span_of(start, n), filter_word_name(w))) {
            t->kept += n + 1;
            t->word = start + n + 1;
            t->is_filter = true;
            add_filter_value(t, w);
            return;
        }
        char word[32];
        (void)snprintf(word, sizeof word, "%s%c", filter_word_name(w),
                       filter_word_kind(w) == KIND_JSON ? '.' : ':');
        print(t, word, kind_of(w));
    }
}

/* -- options --------------------------------------------------------------------------------- */

/* `serve` has a table of its own, which its help shows. */
static void add_options_of_help(const struct typed *t) {
    char command[64], line[HELP_LINE_MAX];
    (void)snprintf(command, sizeof command, "exec /proc/%ld/exe %s --help", (long)getpid(),
                   t->command->name);
    FILE *help = popen(command, "re");
    while (help != NULL && fgets(line, sizeof line, help) != NULL) {
        char *at = line + strspn(line, " ");
        if (at == line || strncmp(at, "--", 2) != 0)
            continue;
        size_t n = strcspn(at, " \n");
        char *means = strstr(at + n, "  ");
        means = means != NULL ? means + strspn(means, " ") : at + n;
        means[strcspn(means, "\n")] = '\0';
        at[n] = '\0';
        print(t, at, means > at + n ? means : "");
    }
    if (help != NULL)
        (void)pclose(help);
}

static void add_options(const struct typed *t) {
    for (const struct option_spec *s = t->specs; s->name != NULL; s++) {
        char option[64];
        (void)snprintf(option, sizeof option, "--%s", s->name);
        print(t, option, s->help);
    }
    if (t->command == NULL)
        print(t, "--version", "print the version");
}

static void print_setting(void *typed, const char *name) {
    char word[HELP_LINE_MAX];
    (void)snprintf(word, sizeof word, "%s=", name);
    print(typed, word, "setting");
}

static void add_option_value(struct typed *t) {
    const struct option_spec *s = t->wants;
    if (s->choices != NULL) {
        for (size_t i = 0; s->choices[i] != NULL; i++)
            print(t, s->choices[i], "");
    } else if (strcmp(s->name, "why") == 0) {
        for (int r = DISCARD_FIXED; r <= DISCARD_OTHER; r++)
            print(t, discard_reason_name((enum discard_reason)r), "");
    } else if (t->command == &queues_command && strcmp(s->name, "set") == 0) {
        setting_names_each(print_setting, t);
    } else if (s->value != NULL && strcmp(s->value, "QUEUE") == 0) {
        add_queues(t);
    } else if (s->value != NULL && strcmp(s->value, "FILE") == 0) {
        leave_to_shell("files");
    } else if (s->value != NULL && strcmp(s->value, "FILTER") == 0) {
        add_filter(t);
    }
}

/* -- arguments ------------------------------------------------------------------------------- */

static void add_commands(const struct typed *t) {
#define COMMAND_PRINT(x) print(t, x##_command.name, x##_command.summary);
    COMMANDS(COMMAND_PRINT)
#undef COMMAND_PRINT
}

/* Some arguments are one of a few words, which the usage has in small letters: "put|delete NAME",
 * "[lead NODE | init URL]". */
static void add_words_of_usage(const struct typed *t) {
    static const char small[] = "abcdefghijklmnopqrstuvwxyz";
    for (const char *p = t->command->usage; *p != '\0'; p += strcspn(p, " |")) {
        char word[32];
        p += strspn(p, " |[");
        size_t n = strcspn(p, " |");
        if (n > 0 && n < sizeof word && strspn(p, small) == n) {
            (void)snprintf(word, sizeof word, "%.*s", (int)n, p);
            print(t, word, "");
        }
    }
}

static void add_arguments(struct typed *t) {
    const char *usage = t->command->usage;
    bool takes_many = strstr(usage, "QUEUE...") != NULL;
    if (strcmp(t->command->name, "help") == 0) {
        add_commands(t);
        return;
    }
    if (strstr(usage, "-- COMMAND") != NULL && t->args > 0) {
        leave_to_shell(t->args == 1 ? "programs" : "files");
        return;
    }
    if (t->args == 0)
        add_words_of_usage(t);
    if (strcmp(t->command->name, "cluster") == 0 && t->args == 1 &&
        (strcmp(t->queue, "lead") == 0 || strcmp(t->queue, "remove") == 0))
        add_members(t, "/cluster", "nodes", "name", "version");
    bool takes_topic = strstr(usage, "TOPIC") != NULL;
    if (takes_topic && t->args == (strcmp(t->command->name, "topic") == 0))
        add_members(t, "/topics?limit=1000", "topics", "topic", "type");
    if (strstr(usage, "QUEUE") != NULL && (takes_topic ? t->args == 1 : t->args == 0 || takes_many))
        add_queues(t);
    if (strstr(usage, "QUEUE KEY") != NULL && t->args == 1)
        add_parked_keys(t);
    if (strstr(usage, "FILTER") != NULL && (t->args > 0 || !t->command->takes_queue))
        add_filter(t);
    if ((strstr(usage, "FILE|-") != NULL && t->args == 0) ||
        (strstr(usage, "DIR") != NULL && t->args == 1))
        leave_to_shell("files");
}

void candidates_print(const struct cli *cli, char **words) {
    /* Somebody is typing: what goes wrong must not get into the line. */
    if (freopen("/dev/null", "we", stderr) == NULL)
        return;
    struct cli ignored = *cli;
    bool is_help;
    struct typed t = {.command = NULL};
    options_all(&ignored, NULL, &is_help, t.specs);
    for (; words[1] != NULL; words++)
        take_word(&t, &ignored, *words);
    take_last(&t, *words);
    if (t.wants != NULL)
        add_option_value(&t);
    else if (!t.is_ended && t.word[0] == '-' && t.command != NULL && t.command->run == NULL)
        add_options_of_help(&t);
    else if (!t.is_ended && t.word[0] == '-')
        add_options(&t);
    else if (t.command == NULL)
        add_commands(&t);
    else
        add_arguments(&t);
}
