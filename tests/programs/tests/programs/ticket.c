// Draws a random ticket, and fails for one ticket in four. The macros are edits of the program.
#include <sys/random.h>
#include <unistd.h>

#ifndef DRAWS
#define DRAWS 1
#endif
#ifndef FAIL
#define FAIL return 1
#endif

int main(void) {
    unsigned ticket;
    for (int draw = 0; draw < DRAWS; draw++) getrandom(&ticket, sizeof ticket, 0);
    usleep(1000);
    if (ticket % 4 == 0) FAIL;
    pause();
}
