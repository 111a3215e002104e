// A log in LMDB. The mode `writemap` writes through a mapping.
#include "log.h"
#include <lmdb.h>

static MDB_env *env;

static void open_store(const char *mode, int syncs) {
    unsigned flags = (syncs ? 0 : MDB_NOSYNC) | (strcmp(mode, "writemap") ? 0 : MDB_WRITEMAP);
    REQUIRE(!mdb_env_create(&env));
    REQUIRE(!mdb_env_open(env, ".", flags, 0644));
}

static MDB_txn *begin(unsigned flags, MDB_dbi *dbi) {
    MDB_txn *txn;
    REQUIRE(!mdb_txn_begin(env, NULL, flags, &txn));
    REQUIRE(!mdb_dbi_open(txn, NULL, 0, dbi));
    return txn;
}

static int get(long offset, char *entry) {
    MDB_dbi dbi;
    MDB_txn *txn = begin(MDB_RDONLY, &dbi);
    MDB_val key = {sizeof offset, &offset}, value;
    int result = mdb_get(txn, dbi, &key, &value);
    if (result != MDB_NOTFOUND) {
        REQUIRE(!result && value.mv_size == ENTRY_SIZE);
        memcpy(entry, value.mv_data, ENTRY_SIZE);
    }
    mdb_txn_abort(txn);
    return !result;
}

static void put(long offset, const char *entry) {
    MDB_dbi dbi;
    MDB_txn *txn = begin(0, &dbi);
    MDB_val key = {sizeof offset, &offset}, value = {ENTRY_SIZE, (void *)entry};
    REQUIRE(!mdb_put(txn, dbi, &key, &value, 0));
    REQUIRE(!mdb_txn_commit(txn));
}
