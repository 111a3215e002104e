//! Reads MySQL 5.7, MariaDB 10.2 and their later versions with `mariadb` or `mysql`.

use super::dialect::{Dialect, LOCK_TIMEOUT_SECS, ListedTable, Listing, Login, Variables, quote};
use super::values::{HASH_DIGITS, MAX_VALUE_SIZE};
use crate::config::DatabaseKind;
use serde::Deserialize;
use squall_tracer::ipc::Command;
use std::net::SocketAddrV4;

pub(super) const DIALECT: Dialect = Dialect {
    kind: DatabaseKind::Mysql,
    name: "MySQL",
    protocol: "mysql",
    port: 3306,
    servers: &["mariadbd", "mysqld"],
    clients: &["mariadb", "mysql"],
    guess_logins,
    configure,
    print_end: "SELECT 'end';",
    lock_error: "ERROR 1205",
    list_query: LIST_QUERY,
    parse_listing,
    rows_query: |union| format!("{union};"),
    has_hex_values: false,
};

/// A join of these tables would be slow, because they have no indexes.
const LIST_QUERY: &str = "\
    SELECT '\"replica\"' FROM DUAL WHERE @@read_only NOT IN ('0', 'OFF'); \
    SELECT JSON_OBJECT('table', JSON_ARRAY(table_schema, table_name)) \
      FROM information_schema.tables \
      WHERE table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') \
        AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED'); \
    SELECT JSON_OBJECT('column', \
        JSON_ARRAY(table_schema, table_name, column_name, CONVERT(data_type USING utf8mb4))) \
      FROM information_schema.columns \
      WHERE table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys'); \
    SELECT JSON_OBJECT('key', JSON_ARRAY(table_schema, table_name, column_name)) \
      FROM information_schema.statistics \
      WHERE table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') \
        AND index_name = 'PRIMARY' \
      ORDER BY seq_in_index;";

const NUMBER_TYPES: &str = "bigint bit decimal double float int mediumint smallint tinyint year";
const BINARY_TYPES: &str = "binary blob geomcollection geometry geometrycollection linestring \
    longblob mediumblob multilinestring multipoint multipolygon point polygon tinyblob varbinary \
    vector";

/// A line of the answer to [`LIST_QUERY`]. The first two fields are a database and a table.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Entry {
    Replica,
    Table(String, String),
    /// Also has the column's name and type.
    Column(String, String, String, String),
    /// Also has the name of the primary key's next column.
    Key(String, String, String),
}

#[derive(Default)]
struct Relation {
    database: String,
    name: String,
    /// The arguments of `JSON_OBJECT` for each column.
    fields: Vec<String>,
    key: Vec<String>,
}

/// The official images take these variables. A new server's `root` has no password.
fn guess_logins(variable: Variables<'_>) -> Vec<Login> {
    let setting = |name: &str| {
        variable(&format!("MARIADB_{name}")).or_else(|| variable(&format!("MYSQL_{name}")))
    };
    let login = |user, password| Login { user: Some(user), password, database: None };
    let mut logins = vec![login("root".to_string(), setting("ROOT_PASSWORD"))];
    logins.extend(setting("USER").map(|user| login(user, setting("PASSWORD"))));
    logins
}

fn configure(command: &mut Command, login: &Login, address: Option<SocketAddrV4>) {
    let arguments = [
        "--no-defaults",
        "--batch",
        "--raw",
        "--quick",
        "--unbuffered",
        "--binary-mode",
        "--skip-column-names",
        "--skip-reconnect",
        "--default-character-set=utf8mb4",
        // Each client knows only some of these options, and `loose` makes it skip the others.
        "--loose-skip-ssl",
        "--loose-ssl-mode=DISABLED",
        "--loose-get-server-public-key",
    ];
    command.words.extend(arguments.map(String::from));
    command.words.push(format!(
        "--init-command=SET SESSION sql_mode = '', autocommit = 1, \
         lock_wait_timeout = {LOCK_TIMEOUT_SECS}"
    ));
    command.words.extend(login.user.iter().map(|user| format!("--user={user}")));
    command.words.extend(login.database.iter().map(|name| format!("--database={name}")));
    if let Some(address) = address {
        command.words.push(format!("--host={}", address.ip()));
        command.words.push(format!("--port={}", address.port()));
    }
    let is_setting = |name: &str| name.starts_with("MYSQL_") || name.starts_with("MARIADB_");
    command.environment.retain(|(name, _)| !is_setting(name));
    command.environment.extend(login.password.clone().map(|text| ("MYSQL_PWD".to_string(), text)));
}

fn parse_listing(answer: &str, only_database: Option<&str>) -> Option<Listing> {
    let mut relations: Vec<Relation> = Vec::new();
    for line in answer.lines() {
        match serde_json::from_str(line).ok()? {
            Entry::Replica => return Some(Listing::default()),
            Entry::Table(database, name) => {
                if only_database.is_none_or(|only| only == database) {
                    relations.push(Relation { database, name, ..Relation::default() });
                }
            }
            Entry::Column(database, table, name, data_type) => {
                if let Some(relation) = find(&mut relations, &database, &table) {
                    relation.fields.push(select_field(&name, &data_type));
                }
            }
            Entry::Key(database, table, column) => {
                if let Some(relation) = find(&mut relations, &database, &table) {
                    relation.key.push(column);
                }
            }
        }
    }
    let mut listing = Listing::default();
    for Relation { database, name, fields, key } in relations {
        let source = format!("{}.{}", quote(&database, '`'), quote(&name, '`'));
        let object = format!("CONVERT(JSON_OBJECT({}) USING utf8mb4)", fields.join(", "));
        let selection = (!fields.is_empty()).then(|| format!("{object} FROM {source}"));
        listing.tables.push(ListedTable { name, key, selection });
    }
    Some(listing)
}

fn find<'a>(relations: &'a mut [Relation], database: &str, name: &str) -> Option<&'a mut Relation> {
    relations.iter_mut().find(|relation| relation.name == name && relation.database == database)
}

/// Returns a column's name and value as arguments of `JSON_OBJECT`. The server shortens the value.
fn select_field(name: &str, data_type: &str) -> String {
    let is_among = |types: &str| types.split(' ').any(|other| other == data_type);
    let column = quote(name, '`');
    let hash = format!("LEFT(SHA2({column}, 256), {HASH_DIGITS})");
    let summary = format!("CONCAT(LENGTH({column}), ' bytes, hash ', {hash})");
    let value = if is_among(NUMBER_TYPES) {
        // The addition removes leading zeros, and makes a number of a `BIT`.
        format!("{column} + 0")
    } else if is_among(BINARY_TYPES) {
        summary
    } else {
        let text = format!("CONVERT({column} USING utf8mb4)");
        format!("IF(LENGTH({column}) > {MAX_VALUE_SIZE}, {summary}, {text})")
    };
    format!("{}, {value}", quote(&name.replace('\\', "\\\\"), '\''))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &str = r#"{"table": ["shop", "a`b"]}
        {"table": ["other", "log"]}
        {"column": ["shop", "a`b", "it's", "int"]}
        {"column": ["shop", "a_view", "id", "int"]}
        {"key": ["shop", "a`b", "it's"]}"#;

    #[test]
    fn listing_has_the_tables_of_the_chosen_database() {
        let selection =
            "CONVERT(JSON_OBJECT('it''s', `it's` + 0) USING utf8mb4) FROM `shop`.`a``b`";
        let (name, key) = ("a`b".to_string(), vec!["it's".to_string()]);
        let table = ListedTable { name, key, selection: Some(selection.to_string()) };
        assert_eq!(parse_listing(ANSWER, Some("shop")).unwrap().tables, [table]);
        assert_eq!(parse_listing(ANSWER, None).unwrap().tables.len(), 2);
        let replica = format!("\"replica\"\n{ANSWER}");
        assert_eq!(parse_listing(&replica, None), Some(Listing::default()));
    }

    #[test]
    fn logins_come_from_the_variables_of_either_image() {
        let variable = |name: &str| {
            ["MARIADB_ROOT_PASSWORD", "MYSQL_USER", "MYSQL_PASSWORD"]
                .contains(&name)
                .then(|| name.to_lowercase())
        };
        let logins = guess_logins(&variable);
        let pairs = logins.iter().map(|login| (login.user.as_deref(), login.password.as_deref()));
        let expected = [
            (Some("root"), Some("mariadb_root_password")),
            (Some("mysql_user"), Some("mysql_password")),
        ];
        assert_eq!(Vec::from_iter(pairs), expected);
    }
}
