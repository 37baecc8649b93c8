#include "sources/sqs/originals.h"

#include "base/hash.h"
#include "base/hash_table.h"
#include "base/mem.h"

#include <pthread.h>
#include <stdlib.h>

enum { ORIGINALS_MAX = 10000, HANDLE_BYTES_MAX = 2048 };

struct entry {
    struct hash_link link; /* first; its hash is that of the content */
    uint64_t message_id;
    char handle[];
};

struct sqs_originals {
    pthread_mutex_t mutex;
    struct hash_table entries;
};

void *sqs_originals_new(void) {
    struct sqs_originals *all = mem_alloc(sizeof *all);
    pthread_mutex_init(&all->mutex, NULL);
    return all;
}

void sqs_originals_free(void *originals) {
    struct sqs_originals *all = originals;
    for (uint32_t i = 0; i < all->entries.bucket_count; i++) {
        for (struct hash_link *link = all->entries.buckets[i], *next; link != NULL; link = next) {
            next = link->next;
            free(link);
        }
    }
    hash_table_release(&all->entries);
    pthread_mutex_destroy(&all->mutex);
    free(all);
}

uint64_t sqs_content_hash(struct span queue, struct span body) {
    return hash64(body, hash64(queue, 0));
}

static void remove_entry(struct sqs_originals *all, struct sqs_original original) {
    struct hash_link *link = hash_table_first(&all->entries, original.content);
    while (link != NULL && ((struct entry *)link)->message_id != original.message_id)
        link = hash_table_next(link);
    if (link != NULL)
        hash_table_remove(&all->entries, link);
    free(link);
}

void sqs_originals_add(struct sqs_originals *all, struct sqs_original original,
                       const char *handle) {
    pthread_mutex_lock(&all->mutex);
    remove_entry(all, original);
    if (all->entries.count < ORIGINALS_MAX) {
        const size_t bytes = strnlen(handle, HANDLE_BYTES_MAX);
        struct entry *e = mem_alloc(sizeof *e + bytes + 1);
        e->message_id = original.message_id;
        memcpy(e->handle, handle, bytes);
        hash_table_add(&all->entries, &e->link, original.content);
    }
    pthread_mutex_unlock(&all->mutex);
}

void sqs_originals_remove(struct sqs_originals *all, struct sqs_original original) {
    pthread_mutex_lock(&all->mutex);
    remove_entry(all, original);
    pthread_mutex_unlock(&all->mutex);
}

bool sqs_originals_find(struct sqs_originals *all, uint64_t content, struct buf *handle,
                        struct sqs_original *ret) {
    pthread_mutex_lock(&all->mutex);
    const struct entry *e = (struct entry *)hash_table_first(&all->entries, content);
    if (e != NULL) {
        buf_add_str(handle, e->handle);
        *ret = (struct sqs_original){content, e->message_id};
    }
    pthread_mutex_unlock(&all->mutex);
    return e != NULL;
}
