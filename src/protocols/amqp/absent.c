/* AMQP in a program that was built without it (meson setup -Damqp=false): it is off, and cannot be had. */
#include "protocols/amqp/amqp.h"

#include "base/setting.h"

#define ABSENT "this program was built without AMQP"

#define ROW(text, number)                                                                          \
    {                                                                                              \
        .name = (text), .value = (number) < 2 ? "off" : "", .id = (number),                        \
        .traits = SETTING_SECRET, .help = ABSENT                                                   \
    }

/* Only the first two can be off. */
static const struct setting rows[] = {
    ROW("amqp", 0),         ROW("amqps", 1),           ROW("amqp-user", 2),
    ROW("amqp-users", 3),   ROW("amqp-permission", 4), ROW("amqp-ack-timeout", 5),
    ROW("amqp-product", 6), ROW("amqp-integers", 7),   {0},
};

static bool set(void *settings, int id, const char *text, struct trouble *t) {
    (void)settings;
    return (id < 2 && setting_switch(span_str(text)) == 0) || trouble_say(t, ABSENT);
}

const struct front amqp_front = {.name = "amqp", .rows = rows, .set = set};
