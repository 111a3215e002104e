// Commits 500 rows to a new SQLite database. After a crash, checks it and commits one more.
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static sqlite3 *database;

static int is_not_ok(void *unused, int count, char **values, char **names) {
    return strcmp(values[0], "ok") != 0;
}

static void execute(const char *statement) {
    if (sqlite3_exec(database, statement, is_not_ok, NULL, NULL))
        fprintf(stderr, "panic: %s: %s\n", statement, sqlite3_errmsg(database)), abort();
}

int main(void) {
    int commits = access("data.db", F_OK) ? 500 : 1;
    sqlite3_open("data.db", &database);
    execute("CREATE TABLE IF NOT EXISTS rows (payload)");
    execute("PRAGMA integrity_check");
    while (commits--) execute("INSERT INTO rows VALUES (randomblob(100))");
    pause();
}
