/* The version of RabbitMQ that Nixie reports. Clients and tools select features by it. */
#pragma once

#define RABBITMQ_VERSION "4.2.5"
