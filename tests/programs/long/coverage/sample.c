// Has macros, skipped code, gaps and an unused function, in C and in C++.
#include <stdio.h>
#include <unistd.h>

#define FAIL(text) \
    do { \
        perror(text); \
        return -1; \
    } while (0)
#define CHECK(call) \
    if ((call) < 0) \
    FAIL(#call)

static inline int unused(int value) {
    return value + 1;
}

int sample(void) {
    int sum = 0;
    CHECK(access("/", F_OK));
#if 0
    sum = 7;
#endif

    for (int i = 0; i < 5; i++) {
        switch (i) {
        case 1:
            continue;
        case 9:
            sum--; // unreached
            break;
        default:
            sum += i > 2 && sum > 0 ? 1 : 2;
        }
    }
    if (access("/", R_OK) == -1)
        return 1;
    if (close(-1) < 0) {
        // reached
        return 0;
    } else {
        sum++;
    }

    return sum;
}
