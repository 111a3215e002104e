// Starts and prints records as the C++ SDK does, without flushing. Its arguments are steps.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LIBRARY "/usr/lib/libvoidstar.so"
#define VARIABLE "ANTITHESIS_SDK_LOCAL_OUTPUT"

int main(int count, char **steps) {
    FILE *output = NULL;
    struct stat status;
    while (*++steps) {
        if (!strcmp(*steps, "unset")) unsetenv(VARIABLE);
        else if (!strcmp(*steps, "set")) setenv(VARIABLE, *++steps, 1);
        else if (!strcmp(*steps, "close")) setlinebuf(output), close(fileno(output));
        else if (!strcmp(*steps, "reuse")) setlinebuf(output), close(fileno(output)), fopen("log", "w");
        else if (!strcmp(*steps, "daemon")) { if (fork()) pause(); }
        else if (!strcmp(*steps, "start")) {
            if (stat(LIBRARY, &status) && getenv(VARIABLE)) output = fopen(getenv(VARIABLE), "w");
        } else if (output) fprintf(output, "%s\n", *steps);
    }
    for (;;) pause();
}
