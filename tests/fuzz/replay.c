/* Runs a fuzz target on stored inputs, in builds without libFuzzer.
 *
 * usage: fuzz_NAME FILE...     A failing input ends the program; its path is the last one printed. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static _Noreturn void fail_to_read(const char *path) {
    perror(path);
    exit(1);
}

static void replay(const char *path) {
    FILE *file = fopen(path, "rb");
    struct stat status;
    if (file == NULL || fstat(fileno(file), &status) != 0)
        fail_to_read(path);
    /* The exact size lets AddressSanitizer detect a read past the end. */
    size_t size = (size_t)status.st_size;
    uint8_t *data = malloc(size);
    if (data == NULL || fread(data, 1, size, file) != size)
        fail_to_read(path);
    fclose(file);
    LLVMFuzzerTestOneInput(data, size);
    free(data);
}

int main(int argc, char **argv) {
    for (int i = 1; i < argc; i++) {
        fprintf(stderr, "%s\n", argv[i]);
        replay(argv[i]);
    }
    printf("%d passed, 0 failed\n", argc - 1);
    return 0;
}
