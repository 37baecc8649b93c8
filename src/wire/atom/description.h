/* The descriptions of Service Bus queues, topics and subscriptions, inside Atom entries. Pure functions; any thread. */
#pragma once

#include "model/policy/servicebus_settings.h"
#include "model/predicate/routing_rules.h"
#include "wire/atom/xml.h"

#define ATOM_NAMESPACE "xmlns=\"http://www.w3.org/2005/Atom\""
#define ATOM_DESCRIPTION_NAMESPACES                                                                \
    "xmlns=\"http://schemas.microsoft.com/netservices/2010/10/servicebus/connect\" "               \
    "xmlns:i=\"http://www.w3.org/2001/XMLSchema-instance\""
#define ATOM_CONTENT "<content type=\"application/xml\">"

enum atom_kind { ATOM_QUEUE, ATOM_TOPIC, ATOM_SUBSCRIPTION, ATOM_RULE };

const char *atom_description_name(enum atom_kind kind); /* "QueueDescription" */
/* The description of that kind in an entry, or NULL. */
const struct xml *atom_description_find(const struct xml *entry, enum atom_kind kind);

/* The read-only part of a description. A time of 0 is unknown. */
struct atom_runtime {
    struct span host; /* for the URLs of forwarding targets */
    int64_t created_at, accessed_at;
    uint64_t bytes, active, scheduled, dead, subscriptions;
};

/* The canonical name of the kind's setting, ignoring ASCII case; NULL if it has none. */
const char *atom_setting_find(enum atom_kind kind, struct span name);
/* Sets a setting that atom_setting_find returned, and may keep the text. Returns NULL, or what the text must be. */
const char *atom_setting_set(struct servicebus_settings *s, const char *name, struct span text);
/* The name of the first setting that would be stored differently, or NULL. */
const char *atom_settings_compare(enum atom_kind kind, const struct servicebus_settings *a,
                                  const struct servicebus_settings *b);

/* Absent settings get their defaults, and read-only or unknown elements are ignored. Spans point into the tree. */
bool atom_description_read(const struct xml *description, enum atom_kind kind,
                           struct servicebus_settings *ret, struct xml_error *error) MUST_CHECK;
/* A reply has `runtime`, and a request to create a subscription may have `first_rule`. */
void atom_description_add(struct buf *out, enum atom_kind kind, const struct servicebus_settings *s,
                          const struct atom_runtime *runtime,
                          const struct routing_rule *first_rule);
/* An element with a time; 0 is written as .NET's smallest time. */
void atom_time_add(struct buf *out, const char *name, int64_t ms);
