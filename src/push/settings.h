/* The server settings of webhook push, as hooks of service/front.h. */
#pragma once

#include "outbound/address.h"
#include "service/front.h"

struct push_settings {
    bool is_on;
    struct address_rules rules;
    const char *ca_file;
};

extern const struct setting push_rows[];
void *push_settings_new(struct identities *identities);
bool push_settings_set(void *settings, int id, const char *text, struct trouble *t);
