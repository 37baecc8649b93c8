#include "engine/state/uids.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "engine/state/treap.h"
#include "model/uid.h"

#include <stdlib.h>

/* -- the two hash indexes -------------------------------------------------------------------- */

static struct uid_entry *entry_at(void *index, uint32_t i) {
    return &((struct uid_index *)index)->entries[i];
}

static uint64_t address_hash(void *index, uint32_t i) {
    return entry_at(index, i)->address.lo;
}

static uint32_t *address_link(void *index, uint32_t i) {
    return &entry_at(index, i)->next_by_address;
}

static uint64_t id_hash(void *index, uint32_t i) {
    return entry_at(index, i)->id;
}

static uint32_t *id_link(void *index, uint32_t i) {
    return &entry_at(index, i)->next_by_id;
}

void uid_index_init(struct uid_index *x) {
    *x = (struct uid_index){0};
    hash_index_init(&x->by_address, x, address_hash, address_link);
    hash_index_init(&x->by_id, x, id_hash, id_link);
}

void uid_index_release(struct uid_index *x) {
    hash_index_release(&x->by_address);
    hash_index_release(&x->by_id);
    hash_table_release(&x->watches);
    free(x->entries);
}

static bool has_address(const struct uid_entry *entry, struct hash128 address) {
    return entry->address.lo == address.lo && entry->address.hi == address.hi;
}

static uint32_t root_of(const struct uid_index *x, struct hash128 address) {
    uint32_t i = hash_index_first(&x->by_address, address.lo);
    while (i != 0 && !has_address(&x->entries[i], address))
        i = x->entries[i].next_by_address;
    return i;
}

static void replace_root(struct uid_index *x, uint32_t before, uint32_t after) {
    if (before == after)
        return;
    if (before != 0)
        hash_index_remove(&x->by_address, before);
    if (after != 0)
        hash_index_add(&x->by_address, after);
}

/* The entry of the message that follows `previous`, or its first one after 0. */
static uint32_t next_of_message(const struct uid_index *x, uint64_t id, uint32_t previous) {
    uint32_t i = previous != 0 ? x->entries[previous].next_by_id : hash_index_first(&x->by_id, id);
    while (i != 0 && x->entries[i].id != id)
        i = x->entries[i].next_by_id;
    return i;
}

/* -- the treap of one address ---------------------------------------------------------------- */

static void *node_at(const struct engine_state *st, uint32_t i) {
    return &st->uids.entries[i];
}

static struct treap_links node_links(void *item) {
    struct uid_entry *entry = item;
    return (struct treap_links){&entry->left, &entry->right};
}

static uint64_t node_id(const void *item) {
    return ((const struct uid_entry *)item)->id;
}

static bool is_older(const struct engine_state *st, const void *item, const void *id) {
    (void)st;
    return node_id(item) < *(const uint64_t *)id;
}

static bool is_newer(const struct engine_state *st, const void *item, const void *id) {
    (void)st;
    return node_id(item) > *(const uint64_t *)id;
}

static const struct treap_kind ENTRIES = {node_at, node_links, node_id, is_older, is_newer};

/* -- lookups --------------------------------------------------------------------------------- */

struct hash128 uid_address(uint64_t queue, struct hash128 uid) {
    return key_hash_in_queue(queue, uid);
}

uint64_t uid_newest(const struct engine_state *st, struct hash128 address) {
    const uint32_t i = treap_last(&ENTRIES, st, root_of(&st->uids, address));
    return i != 0 ? st->uids.entries[i].id : 0;
}

uint64_t uid_after(const struct engine_state *st, struct hash128 address, uint64_t id) {
    const uint32_t i = treap_behind(&ENTRIES, st, root_of(&st->uids, address), &id);
    return i != 0 ? st->uids.entries[i].id : 0;
}

bool uid_is_indexed(const struct uid_index *x, uint64_t id) {
    return next_of_message(x, id, 0) != 0;
}

bool uid_is_superseded(const struct engine_state *st, uint64_t id) {
    for (uint32_t i = 0; (i = next_of_message(&st->uids, id, i)) != 0;) {
        const uint64_t newest = uid_newest(st, st->uids.entries[i].address);
        if (newest != id && slot_at(st, slot_find(st, newest))->state != STATE_SUCCEEDED)
            return true;
    }
    return false;
}

/* -- changes --------------------------------------------------------------------------------- */

static void notify(const struct uid_index *x, struct hash128 address) {
    for (struct hash_link *link = hash_table_first(&x->watches, address.lo); link != NULL;
         link = hash_table_next(link)) {
        struct uid_watch *watch = (struct uid_watch *)link;
        watch->changed(watch);
    }
}

void uids_notify(const struct uid_index *x, uint64_t id) {
    for (uint32_t i = 0; (i = next_of_message(x, id, i)) != 0;)
        notify(x, x->entries[i].address);
}

static uint32_t entry_new(struct uid_index *x) {
    uint32_t i = x->first_free;
    if (i != 0) {
        x->first_free = x->entries[i].next_by_id;
        return i;
    }
    i = ++x->count;
    if (i >= x->cap) {
        x->cap = x->cap != 0 ? x->cap * 2 : 64;
        x->entries = mem_grow(x->entries, x->cap * sizeof *x->entries);
    }
    return i;
}

void uid_add(struct engine_state *st, struct hash128 address, uint64_t id) {
    struct uid_index *x = &st->uids;
    for (uint32_t i = 0; (i = next_of_message(x, id, i)) != 0;)
        if (has_address(&x->entries[i], address))
            return;
    const uint32_t i = entry_new(x), old_root = root_of(x, address);
    x->entries[i] = (struct uid_entry){.address = address, .id = id};
    hash_index_add(&x->by_id, i);
    uint32_t root = old_root;
    treap_add(&ENTRIES, st, &root, i, &id);
    replace_root(x, old_root, root);
    notify(x, address);
}

void uids_remove(struct engine_state *st, uint64_t id) {
    struct uid_index *x = &st->uids;
    for (uint32_t i; (i = next_of_message(x, id, 0)) != 0;) {
        const uint32_t old_root = root_of(x, x->entries[i].address);
        uint32_t root = old_root;
        treap_remove(&ENTRIES, st, &root, i, &id);
        replace_root(x, old_root, root);
        hash_index_remove(&x->by_id, i);
        x->entries[i] = (struct uid_entry){.next_by_id = x->first_free};
        x->first_free = i;
    }
}

void uids_follow_message(struct engine_state *st, const struct record_message *r) {
    uids_remove(st, r->id);
    if (!r->uid.is_set)
        return;
    uid_add(st, uid_address(r->uid.home, r->uid.hash), r->id);
    if (r->queue != r->uid.home)
        uid_add(st, uid_address(r->queue, r->uid.hash), r->id);
}
