/* A file is refused with a message, or all its entities are valid and can be found. */
#include "cli/transfer/servicebus_config.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct servicebus_config config = {0};
    struct config_error error;
    bool is_good = servicebus_config_read(&config, span_of(data, size), &error);
    assert(is_good || error.text[0] != '\0');
    for (size_t i = 0; is_good && i < config.count; i++) {
        const struct config_entity *e = &config.entities[i];
        assert(servicebus_settings_check(&e->settings) == NULL);
        assert(servicebus_config_find(&config, e->path) == e);
    }
    servicebus_config_release(&config);
    return 0;
}
