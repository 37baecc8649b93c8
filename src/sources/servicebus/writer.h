/* The writer of struct connector. Its handle also serves the checks before and after a send. */
#pragma once

#include "sources/servicebus/admin.h"
#include "sources/servicebus/client.h"
#include "sources/servicebus/limits.h"
#include "sources/servicebus/message.h"

struct bus_writer {
    struct source_context *context;
    struct bus_client *client;
    struct bus_admin admin;
    struct bus_converter converter;
    struct bus_node node; /* of the entity that was asked last */
    struct bus_reading reading;
};

void *bus_writer_open(struct source_context *context);
bool bus_writer_send(void *writer, struct source_delivery *deliveries, size_t count);
void bus_writer_close(void *writer);
