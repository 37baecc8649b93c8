#include "api/dead_letters/topic_groups.h"

#include "api/dead_letters/view_triage.h"
#include "api/view.h"
#include "api/work.h"
#include "base/hash_table.h"
#include "base/mem.h"
#include "engine/prefetch.h"

#include <stdlib.h>

enum { PAGE_LETTERS = 100 };

struct tally {
    struct hash_link link; /* first; its hash is the key */
    struct tally *next;
    uint64_t key, count;
    size_t rank; /* in the requested order */
};

struct counting {
    struct work work; /* first */
    struct filter *filter;
    struct group_query query;
    struct letter_search search;
    uint64_t ids[PAGE_LETTERS];
    struct hash_table by_key;
    struct tally *first;
    struct tally *listed; /* copies */
    size_t listed_count;
};

static struct tally *find(const struct counting *k, uint64_t key) {
    struct hash_link *link = hash_table_first(&k->by_key, key);
    while (link && ((struct tally *)link)->key != key)
        link = hash_table_next(link);
    return (struct tally *)link;
}

static void count_letter(struct counting *k, uint64_t id) {
    struct message_view m;
    if (engine_message_in_parts(k->work.api->service->engine, (struct span){0}, id, &m, NULL) !=
            OK ||
        !m.is_letter)
        return;
    struct tally *t = find(k, m.group_key);
    if (t == NULL) {
        t = mem_alloc(sizeof *t);
        *t = (struct tally){.next = k->first, .key = m.group_key};
        hash_table_add(&k->by_key, &t->link, t->key);
        k->first = t;
    }
    t->count++;
    k->work.matched++;
}

static void list_group(void *ctx, const struct group_view *g) {
    struct counting *k = ctx;
    struct tally *t = find(k, g->key);
    if (t) {
        t->rank = k->listed_count;
        k->listed[k->listed_count++] = *t;
    }
}

static int compare_counts(const void *pa, const void *pb) {
    const struct tally *a = pa, *b = pb;
    return a->count != b->count ? (a->count < b->count ? 1 : -1)
                                : (a->rank > b->rank) - (a->rank < b->rank);
}

static void write_reply(struct counting *k, struct engine *e) {
    uint64_t all, count = 0;
    k->listed = mem_alloc((k->by_key.count + 1) * sizeof *k->listed);
    engine_groups(e, k->work.now,
                  &(struct group_query){.order = k->query.order, .limit = UINT32_MAX}, list_group,
                  k, &all);
    if (k->query.order == GROUPS_BY_COUNT)
        qsort(k->listed, k->listed_count, sizeof *k->listed, compare_counts);
    struct distinctions d = {.engine = e};
    struct json_writer w;
    json_writer_init(&w, k->work.reply.body);
    json_begin(&w, '{');
    json_name(&w, "groups");
    json_begin(&w, '[');
    for (size_t i = k->query.offset; i < k->listed_count && count < k->query.limit; i++) {
        struct group_view g;
        if (engine_group(e, k->work.now, k->listed[i].key, &g) != OK)
            continue;
        g.count = k->listed[i].count;
        view_group(&g, false, &d, &w);
        count++;
    }
    distinctions_release(&d);
    json_end(&w, ']');
    view_number(&w, "count", count);
    view_number(&w, "total", k->listed_count);
    json_end(&w, '}');
}

static bool step(struct work *work) {
    struct counting *k = (struct counting *)work;
    struct engine *e = work->api->service->engine;
    k->search.query.permitted = work_queues(work);
    if ((!k->search.has_page && !engine_letters_some(e, &k->search)) ||
        !engine_prefetch(e, k->ids, k->search.page.n, PREFETCH_VIEW))
        return false;
    const struct letter_page page = k->search.page;
    for (size_t i = 0; i < page.n; i++)
        count_letter(k, k->ids[i]);
    work->looked_at += page.looked_at;
    k->search = (struct letter_search){.query = k->search.query, .ids = k->ids};
    k->search.query.has_after = true;
    k->search.query.after = page.next;
    if (page.is_last)
        write_reply(k, e);
    return page.is_last;
}

static void release(struct work *work) {
    struct counting *k = (struct counting *)work;
    for (struct tally *t; (t = k->first);) {
        k->first = t->next;
        free(t);
    }
    hash_table_release(&k->by_key);
    filter_free(k->filter);
    free(k->listed);
    free(k);
}

struct filter *topic_groups_filter(struct span text, int64_t now) {
    struct filter *f = filter_parse(text, FILTER_LETTERS, now, &(struct filter_error){0});
    if (f && (filter_has(f, WORD_TOPIC) || filter_has(f, WORD_CONSUMER)))
        return f;
    filter_free(f);
    return NULL;
}

void topic_groups_reply(struct call *c, struct filter *filter, const struct group_query *query) {
    struct counting *k = mem_alloc(sizeof *k);
    k->work = (struct work){.step = step, .release = release, .is_scan = true};
    k->filter = filter;
    k->query = *query;
    k->search =
        (struct letter_search){.query = {.filter = filter, .limit = PAGE_LETTERS}, .ids = k->ids};
    k->search.query.scan = work_scan(&k->work);
    c->is_stateful = true;
    work_begin(c, &k->work);
}
