//! Reads the tables of a temporary copy of a SQLite database.
//!
//! The file is untrusted. No view, virtual table or generated column is evaluated, and SQLite's
//! steps and memory are limited.

use super::collector::{Collector, TableBuilder};
use super::dialect::quote;
use super::files::{Contents, MAX_FILE_SIZE};
use super::problem::{FileProblem, TableProblem};
use super::values::{self, MAX_VALUE_SIZE};
use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use serde_json::Value;
use squall::cleanup;
use squall_experiments::Row;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

/// The limit on the steps of SQLite's virtual machine for one file, in thousands.
const MAX_KILOSTEPS: u32 = 20_000;
/// The limit on the bytes of all values of a file, which only a damaged file can exceed.
const MAX_VALUE_BYTES: usize = 4 * MAX_FILE_SIZE as usize;
/// Ends a rollback journal that names a super-journal.
const JOURNAL_MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

/// The exclusive mode needs no shared memory for the WAL. The heap limit is for all threads.
const SETTINGS: &str = "PRAGMA locking_mode = EXCLUSIVE; PRAGMA hard_heap_limit = 1073741824; \
    PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON;";

/// SQLite marks shadow tables only if it has their module. A virtual table without its module has
/// no columns, and its shadow tables are recognised by their prefix.
const LIST_QUERY: &str = "\
    WITH list AS MATERIALIZED (SELECT * FROM pragma_table_list WHERE schema = 'main') \
    SELECT name FROM list t WHERE type = 'table' AND substr(name, 1, 7) <> 'sqlite_' \
      AND NOT EXISTS (SELECT 1 FROM list v WHERE v.type = 'virtual' AND v.ncol = 0 \
        AND substr(t.name, 1, length(v.name) + 1) = v.name || '_') \
    ORDER BY name";

impl From<rusqlite::Error> for TableProblem {
    fn from(_: rusqlite::Error) -> TableProblem {
        TableProblem::Failed
    }
}

pub(super) fn read(contents: &Contents, collector: &mut Collector<'_>) -> Result<(), FileProblem> {
    let directory = TempDirectory::create().map_err(|_| FileProblem::NoCopy)?;
    let path = directory.write(contents).map_err(|_| FileProblem::NoCopy)?;
    let connection = open(path).map_err(|_| FileProblem::Damaged)?;
    let mut remaining_bytes = MAX_VALUE_BYTES;
    for name in list_tables(&connection).map_err(|_| FileProblem::Damaged)? {
        if collector.wants(&name) {
            let result = read_table(&connection, &name, collector, &mut remaining_bytes);
            collector.add(&name, result);
        }
    }
    Ok(())
}

fn open(path: PathBuf) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut connection = Connection::open_with_flags(path, flags)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false)?;
    connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_FILE_SIZE as i32)?;
    let mut kilosteps = 0;
    let is_over_limit = move || {
        kilosteps += 1;
        kilosteps > MAX_KILOSTEPS
    };
    connection.progress_handler(1000, Some(is_over_limit))?;
    connection.execute_batch(SETTINGS)?;
    Ok(connection)
}

fn list_tables(connection: &Connection) -> rusqlite::Result<Vec<String>> {
    connection.prepare(LIST_QUERY)?.query_map([], |row| row.get(0))?.collect()
}

fn read_table(
    connection: &Connection,
    name: &str,
    collector: &Collector<'_>,
    remaining_bytes: &mut usize,
) -> Result<TableBuilder, TableProblem> {
    let table = quote(name, '"');
    let (mut columns, mut key) = (Vec::new(), Vec::new());
    let mut statement = connection.prepare(&format!("PRAGMA table_info({table})"))?;
    let mut infos = statement.query([])?;
    while let Some(info) = infos.next()? {
        let (column, position): (String, u16) = (info.get("name")?, info.get("pk")?);
        if let Some(index) = usize::from(position).checked_sub(1) {
            key.resize(key.len().max(index + 1), String::new());
            key[index].clone_from(&column);
        }
        columns.push(column);
    }
    let list = Vec::from_iter(columns.iter().map(|column| quote(column, '"'))).join(", ");
    // An index may need a collation that only the program has.
    let mut statement = connection.prepare(&format!("SELECT {list} FROM {table} NOT INDEXED"))?;
    let mut records = statement.query([])?;
    let mut builder = collector.begin_table(key);
    while let Some(record) = records.next()? {
        let (mut row, mut size) = (Row::new(), 0);
        for (index, column) in columns.iter().enumerate() {
            let value = record.get_ref(index)?;
            let length = value.as_bytes().map_or(size_of::<i64>(), <[u8]>::len);
            *remaining_bytes = remaining_bytes.checked_sub(length).ok_or(TableProblem::Failed)?;
            size += column.len() + length.min(MAX_VALUE_SIZE) + r#""":,"#.len();
            row.insert(column.clone(), to_json(value));
        }
        builder.push(row, size)?;
    }
    Ok(builder)
}

fn to_json(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) if number.is_finite() => number.into(),
        ValueRef::Real(number) => number.to_string().into(),
        ValueRef::Text(bytes) => {
            str::from_utf8(bytes).map_or_else(|_| values::summarize(bytes), values::from_text)
        }
        ValueRef::Blob(bytes) => values::summarize(bytes),
    }
}

/// A private directory that is removed when it is dropped, or when the watchdog ends the process.
struct TempDirectory {
    path: PathBuf,
    _cleanup: cleanup::Guard,
}

impl TempDirectory {
    fn create() -> io::Result<TempDirectory> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let name = format!("squall-sqlite-{}-{number}", std::process::id());
            let path = std::env::temp_dir().join(name);
            match fs::DirBuilder::new().mode(0o700).create(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                result => result?,
            }
            let removed = path.clone();
            let _cleanup = cleanup::defer(move || drop(fs::remove_dir_all(removed)));
            return Ok(TempDirectory { path, _cleanup });
        }
    }

    /// Returns the path of the database file.
    fn write(&self, contents: &Contents) -> io::Result<PathBuf> {
        // SQLite would read and then delete the super-journal, whose path is one of the host here.
        let mut journal = &contents.journal[..];
        while let Some(rest) = journal.strip_suffix(&JOURNAL_MAGIC) {
            journal = rest;
        }
        for (name, bytes) in [("copy-wal", &contents.wal[..]), ("copy-journal", journal)] {
            if !bytes.is_empty() {
                fs::write(self.path.join(name), bytes)?;
            }
        }
        let path = self.path.join("copy");
        fs::write(&path, &contents.database)?;
        Ok(path)
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use squall_experiments::Tables;

    /// Returns the files of a database whose connection has executed `sql` and is still open.
    fn contents_after(sql: &str) -> Contents {
        let directory = TempDirectory::create().unwrap();
        let connection = Connection::open(directory.path.join("db")).unwrap();
        connection.execute_batch(&format!("PRAGMA page_size = 512; {sql}")).unwrap();
        let read = |name| fs::read(directory.path.join(name)).unwrap_or_default();
        Contents { database: read("db"), wal: read("db-wal"), journal: read("db-journal") }
    }

    fn tables_of(contents: &Contents) -> Result<Tables, FileProblem> {
        let mut collector = Collector::new(None, &[]);
        read(contents, &mut collector).map(|()| collector.finish())
    }

    /// Returns a database with one committed row, whose file has pages of an open transaction.
    fn contents_in_transaction() -> Contents {
        contents_after(
            "PRAGMA synchronous = OFF; CREATE TABLE t (n); INSERT INTO t VALUES (1);
             PRAGMA cache_size = 1; BEGIN; UPDATE t SET n = 2;
             INSERT INTO t VALUES (zeroblob(50000)); CREATE TABLE u (n);
             INSERT INTO u VALUES (zeroblob(50000));",
        )
    }

    #[test]
    fn user_tables_are_read_from_the_wal() {
        let contents = contents_after(
            "PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL;
             CREATE TABLE \"a b\" (x, y, z, g AS (x + 1), PRIMARY KEY (y, x)) WITHOUT ROWID;
             INSERT INTO \"a b\" VALUES (1.5, '{\"k\": 1}', x'616263');
             CREATE TABLE search_log (id INTEGER PRIMARY KEY AUTOINCREMENT);
             CREATE VIEW v AS SELECT 1; CREATE VIRTUAL TABLE search USING fts5(body);
             CREATE TABLE vectors_chunks (n); PRAGMA writable_schema = ON;
             INSERT INTO sqlite_schema VALUES ('table', 'vectors', 'vectors', 0,
               'CREATE VIRTUAL TABLE vectors USING unknown(n)');",
        );
        let tables = tables_of(&contents).unwrap();
        assert_eq!(Vec::from_iter(tables.by_name.keys()), ["a b", "search_log"]);
        assert_eq!(tables.by_name["a b"].key, ["y", "x"]);
        let row = json!({"x": 1.5, "y": {"k": 1}, "z": "3 bytes, hash 900150983cd24fb0"});
        assert_eq!(json!(tables.by_name["a b"].rows), json!([row]));
        assert!(tables.problems.is_empty());
    }

    #[test]
    fn open_transaction_is_rolled_back() {
        let contents = contents_in_transaction();
        let tables = tables_of(&contents).unwrap();
        assert_eq!(json!(tables.by_name["t"].rows), json!([{"n": 1}]));
        assert_ne!(tables_of(&Contents { journal: Vec::new(), ..contents }), Ok(tables));
    }

    #[test]
    fn journal_cannot_delete_a_file_of_the_host() {
        let directory = TempDirectory::create().unwrap();
        let other = directory.path.join("copy-mj000000900");
        fs::write(&other, "kept").unwrap();
        let name = other.to_str().unwrap().as_bytes();
        let checksum: u32 = name.iter().copied().map(u32::from).sum();
        let mut contents = contents_in_transaction();
        let length = name.len() as u32;
        let trailer = [name, &length.to_be_bytes(), &checksum.to_be_bytes(), &JOURNAL_MAGIC];
        contents.journal.extend(trailer.concat());
        assert_eq!(tables_of(&contents).unwrap().by_name["t"].rows.len(), 1);
        assert!(other.exists());
    }

    #[test]
    fn damaged_file_is_a_problem() {
        let original = contents_after(
            "PRAGMA synchronous = OFF; CREATE TABLE t (a PRIMARY KEY, b);
             INSERT INTO t VALUES (1, zeroblob(900)), (2, 'two');",
        );
        let (mut damaged_files, mut damaged_tables) = (0, 0);
        for offset in (0..original.database.len()).step_by(16) {
            let mut contents = original.clone();
            contents.database[offset..offset + 16].fill(0xff);
            match tables_of(&contents) {
                Ok(tables) => damaged_tables += tables.problems.len(),
                Err(problem) => {
                    assert_eq!(problem, FileProblem::Damaged);
                    damaged_files += 1;
                }
            }
        }
        assert!(damaged_files > 0 && damaged_tables > 0);
    }
}
