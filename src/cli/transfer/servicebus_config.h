/* Reads the Config.json of Microsoft's Service Bus emulator. Like .NET, it accepts comments, trailing commas, member names
 * in any case, and numbers and booleans in quotes. Any thread. */
#pragma once

#include "base/json.h"
#include "wire/atom/description.h"

#define CONFIG_BYTES_MAX (16 * 1024 * 1024)
#define CONFIG_ENTITIES_MAX 20000

struct config_entity {
    enum atom_kind kind;
    struct span path;  /* NAME, or TOPIC/Subscriptions/NAME */
    struct span topic; /* of a subscription */
    const char *place; /* in the file: "UserConfig.Namespaces[0].Queues[2]" */
    struct servicebus_settings settings;
    struct routing_rule *rules;
    size_t rule_count;
};

struct config_unknown {
    struct config_unknown *next;
    const char *place;
};

/* Zeroed, it is empty. */
struct servicebus_config {
    struct config_entity *entities; /* sorted by path, without case */
    size_t count;
    struct config_unknown *unknown; /* the members that were not understood */
    struct json *tree;
    struct arena arena;
};

struct config_error {
    int line, column; /* of a syntax error; otherwise 0, and the text begins with the place */
    char text[512];
};

/* Validates settings and rules, but not names or forwarding targets. Release the config also after a failure. */
bool servicebus_config_read(struct servicebus_config *config, struct span text,
                            struct config_error *ret_error) MUST_CHECK;
/* Ignores ASCII case. NULL if there is none. */
const struct config_entity *servicebus_config_find(const struct servicebus_config *config,
                                                   struct span path);
void servicebus_config_release(struct servicebus_config *config);
