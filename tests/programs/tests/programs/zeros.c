// Fills its memory mostly with zeros, and later checks that it is unchanged.
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { PAGE = 4096, PAGES = 16384, FILE_PAGES = 64 };

static char anonymous[PAGES][PAGE];
// A copy that omitted zeros here would have the contents of the executable again.
static char from_file[FILE_PAGES][PAGE] = {[0 ... FILE_PAGES - 1] = {1}};

int main(void) {
    for (int page = 0; page < PAGES; page++) anonymous[page][page % PAGE] = page % 8 < 2;
    memset(from_file, 0, sizeof from_file);
    puts("ready");
    fflush(stdout);
    sleep(1);
    for (int page = 0; page < PAGES; page++) assert(anonymous[page][page % PAGE] == (page % 8 < 2));
    for (int page = 0; page < FILE_PAGES; page++) assert(from_file[page][0] == 0);
    pause();
}
