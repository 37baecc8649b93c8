/* Converts between Pulsar messages and source records, including the properties that Pulsar's clients
 * add to dead letters. Pure functions. */
#pragma once

#include "sources/connector.h"
#include "sources/pulsar/entry.h"

/* Storage for the result of a conversion, valid until the next one. */
struct pulsar_converter {
    struct buf key, headers, texts;
    char message_id[96];
    Pw__Property *properties, **property_list;
};

void pulsar_converter_init(struct pulsar_converter *c);
void pulsar_converter_release(struct pulsar_converter *c);

struct pulsar_message {
    const char *topic;
    bool is_live;
    const struct pulsar_entry *entry;
    const Pw__BatchMember *member; /* the one last taken */
    struct span value;
    const Pw__Schema *schema; /* or NULL */
};

struct source_record pulsar_record_of(struct pulsar_converter *c,
                                      const struct source_config *config,
                                      const struct pulsar_message *m);
/* Unpacks origin.native. Never NULL; the caller frees it with pw_free(). */
Pw__Native *pulsar_native_of(const struct source_origin *origin);
/* The metadata of a redriven message, except for the producer's fields. Borrows from `native`. */
Pw__Metadata pulsar_metadata_of(struct pulsar_converter *c, const struct source_delivery *d,
                                const Pw__Native *native);
