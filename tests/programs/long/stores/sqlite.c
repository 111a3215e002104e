// A log in SQLite. The mode is the journal mode.
#include "log.h"
#include <sqlite3.h>

static sqlite3 *db;

static sqlite3_stmt *prepare(const char *sql) {
    sqlite3_stmt *statement;
    REQUIRE(sqlite3_prepare_v2(db, sql, -1, &statement, NULL) == SQLITE_OK);
    return statement;
}

static void open_store(const char *mode, int syncs) {
    char *sql = sqlite3_mprintf(
        "PRAGMA journal_mode=%s; PRAGMA synchronous=%s;"
        "CREATE TABLE IF NOT EXISTS log (position INTEGER PRIMARY KEY, entry BLOB)",
        mode, syncs ? "FULL" : "OFF");
    REQUIRE(sqlite3_open("log.db", &db) == SQLITE_OK);
    REQUIRE(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
    sqlite3_stmt *check = prepare("PRAGMA integrity_check");
    REQUIRE(sqlite3_step(check) == SQLITE_ROW);
    REQUIRE(!strcmp((const char *)sqlite3_column_text(check, 0), "ok"));
    sqlite3_finalize(check);
}

static int get(long offset, char *entry) {
    sqlite3_stmt *select = prepare("SELECT entry FROM log WHERE position = ?");
    sqlite3_bind_int64(select, 1, offset);
    int result = sqlite3_step(select);
    if (result != SQLITE_DONE) {
        REQUIRE(result == SQLITE_ROW && sqlite3_column_bytes(select, 0) == ENTRY_SIZE);
        memcpy(entry, sqlite3_column_blob(select, 0), ENTRY_SIZE);
    }
    sqlite3_finalize(select);
    return result == SQLITE_ROW;
}

static void put(long offset, const char *entry) {
    sqlite3_stmt *insert = prepare("INSERT INTO log VALUES (?, ?)");
    sqlite3_bind_int64(insert, 1, offset);
    sqlite3_bind_blob(insert, 2, entry, ENTRY_SIZE, SQLITE_STATIC);
    REQUIRE(sqlite3_step(insert) == SQLITE_DONE);
    sqlite3_finalize(insert);
}
