/* The value of --server: any text is refused, or becomes a list of HTTP URLs. */
#include "base/mem.h"
#include "cli/servers.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char *text = mem_alloc(size + 1);
    memcpy(text, data, size);
    struct servers *s = servers_parse(text);
    assert(s == NULL || (s->count >= 1 && s->count <= SERVERS_MAX));
    for (unsigned i = 0; s != NULL && i < s->count; i++)
        assert(strncmp(s->urls[i], "http", 4) == 0 && s->urls[i][strlen(s->urls[i]) - 1] != '/');
    servers_free(s);
    free(text);
    return 0;
}
