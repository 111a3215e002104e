//! Reads PostgreSQL 11 and later with `psql`.

use super::dialect::{Dialect, LOCK_TIMEOUT_SECS, ListedTable, Listing, Login, Variables, quote};
use super::values::{HASH_DIGITS, MAX_VALUE_SIZE};
use crate::config::DatabaseKind;
use serde::Deserialize;
use squall_tracer::ipc::Command;
use std::net::SocketAddrV4;

pub(super) const DIALECT: Dialect = Dialect {
    kind: DatabaseKind::Postgres,
    name: "PostgreSQL",
    protocol: "postgres",
    port: 5432,
    servers: &["postgres", "postmaster"],
    clients: &["psql"],
    guess_logins,
    configure,
    print_end: "\\echo end",
    lock_error: "55P03",
    list_query: LIST_QUERY,
    parse_listing,
    rows_query,
    has_hex_values: true,
};

/// The schema `pg_catalog` has the OID 11. A partition is read through its parent, and the tables
/// of extensions are left out.
const LIST_QUERY: &str = "\
    SELECT json_build_object('is_replica', pg_is_in_recovery(), \
      'databases', ARRAY(SELECT datname FROM pg_database \
        WHERE datallowconn AND NOT datistemplate AND datname <> current_database()), \
      'tables', ARRAY(SELECT json_build_object( \
          'schema', (SELECT nspname FROM pg_namespace n WHERE n.oid = relnamespace), \
          'name', relname, \
          'is_partitioned', relkind = 'p', \
          'is_readable', has_table_privilege(c.oid, 'SELECT'::text), \
          'key', ARRAY(SELECT \
              (SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum = k) \
            FROM unnest((SELECT conkey FROM pg_constraint \
              WHERE conrelid = c.oid AND contype = 'p')) k)) \
        FROM pg_class c \
        WHERE relnamespace <> 11::oid AND (relkind = 'r' OR relkind = 'p') \
          AND NOT relispartition AND relpersistence <> 't' \
          AND (SELECT true FROM pg_depend \
            WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e' LIMIT 1) IS NULL));";

#[derive(Deserialize)]
struct Catalogue {
    is_replica: bool,
    databases: Vec<String>,
    tables: Vec<Relation>,
}

#[derive(Deserialize)]
struct Relation {
    schema: String,
    name: String,
    is_partitioned: bool,
    is_readable: bool,
    key: Vec<String>,
}

/// The superuser is that of the official image, `postgres`, or the user who ran `initdb`.
fn guess_logins(variable: Variables<'_>) -> Vec<Login> {
    let user = variable("POSTGRES_USER").unwrap_or_else(|| "postgres".to_string());
    let (password, database) = (variable("POSTGRES_PASSWORD"), variable("POSTGRES_DB"));
    let database = database.unwrap_or_else(|| user.clone());
    vec![Login { user: Some(user), password, database: Some(database) }, Login::default()]
}

fn configure(command: &mut Command, login: &Login, address: Option<SocketAddrV4>) {
    let arguments = [
        "--no-psqlrc",
        "--no-password",
        "--quiet",
        "--no-align",
        "--tuples-only",
        "--field-separator=\t",
        "--set=ON_ERROR_STOP=1",
        "--set=VERBOSITY=verbose",
    ];
    command.words.extend(arguments.map(String::from));
    let options = format!(
        "-c jit=off -c max_parallel_workers_per_gather=0 -c search_path=pg_catalog \
         -c bytea_output=hex -c default_transaction_isolation=read\\ committed \
         -c statement_timeout=0 -c lock_timeout={LOCK_TIMEOUT_SECS}s"
    );
    let variables = [
        ("PGHOST", address.map(|address| address.ip().to_string())),
        ("PGPORT", address.map(|address| address.port().to_string())),
        ("PGUSER", login.user.clone()),
        ("PGPASSWORD", login.password.clone()),
        ("PGDATABASE", Some(login.database.as_deref().unwrap_or("postgres").to_string())),
        ("PGOPTIONS", Some(options)),
        ("PGCLIENTENCODING", Some("UTF8".to_string())),
        // TLS is tried only if the server refuses a plain connection.
        ("PGSSLMODE", Some("allow".to_string())),
        ("PGGSSENCMODE", Some("disable".to_string())),
    ];
    command.environment.retain(|(name, _)| !name.starts_with("PG"));
    for (name, value) in variables {
        command.environment.extend(value.map(|value| (name.to_string(), value)));
    }
}

fn parse_listing(answer: &str, only_database: Option<&str>) -> Option<Listing> {
    let catalogue: Catalogue = serde_json::from_str(answer).ok()?;
    let mut listing = Listing::default();
    if catalogue.is_replica {
        return Some(listing);
    }
    if only_database.is_none() {
        listing.other_databases = catalogue.databases;
    }
    for Relation { schema, name, is_partitioned, is_readable, key } in catalogue.tables {
        if schema == "information_schema" {
            continue;
        }
        // Without `ONLY`, a table would include the rows of those that inherit from it.
        let only = if is_partitioned { "" } else { "ONLY " };
        let source = format!("{only}{}.{}", quote(&schema, '"'), quote(&name, '"'));
        let selection = is_readable.then(|| format!("row_to_json(t.*) FROM {source} t"));
        let name = if schema == "public" { name } else { format!("{schema}.{name}") };
        listing.tables.push(ListedTable { name, key, selection });
    }
    Some(listing)
}

/// The server shortens long values. A line break can only be white space in a `json` column.
fn rows_query(union: &str) -> String {
    format!(
        "SELECT number, replace(CASE WHEN octet_length(whole::text) <= {MAX_VALUE_SIZE} THEN whole \
           ELSE (SELECT json_object_agg(key, \
               CASE WHEN octet_length(value::text) <= {MAX_VALUE_SIZE} THEN value \
               ELSE to_json(concat(octet_length(value::text), ' bytes, hash ', \
                 left(md5(value::text), {HASH_DIGITS}))) END) \
             FROM json_each(whole)) END::text, E'\\n', ' ') \
         FROM ({union}) u(number, whole);"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &str = r#"{"is_replica": false, "databases": ["shop"], "tables": [
        {"schema": "public", "name": "a\"b", "is_partitioned": false, "is_readable": true,
         "key": ["id"]},
        {"schema": "audit", "name": "log", "is_partitioned": true, "is_readable": false,
         "key": []}]}"#;

    #[test]
    fn listing_names_tables_as_applications_do() {
        let listing = parse_listing(ANSWER, None).unwrap();
        let selection = Some(r#"row_to_json(t.*) FROM ONLY "public"."a""b" t"#.to_string());
        let tables = [
            ListedTable { name: "a\"b".into(), key: vec!["id".into()], selection },
            ListedTable { name: "audit.log".into(), key: Vec::new(), selection: None },
        ];
        assert_eq!(listing.tables, tables);
        assert_eq!(listing.other_databases, ["shop"]);
    }

    #[test]
    fn listing_omits_replicas_and_databases_that_the_url_excludes() {
        assert!(parse_listing(ANSWER, Some("postgres")).unwrap().other_databases.is_empty());
        let replica = ANSWER.replacen("false", "true", 1);
        assert_eq!(parse_listing(&replica, None), Some(Listing::default()));
    }
}
