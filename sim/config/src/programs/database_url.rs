//! The entries of `config.compare.rows`.

use percent_encoding::percent_decode_str;

/// The database systems whose tables can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseKind {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    /// SQLite.
    Sqlite,
}

/// Where a database is, and how to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatabaseUrl {
    /// The URL's scheme.
    pub kind: DatabaseKind,
    /// The URL's host.
    pub node_kind: String,
    /// Default: the port that the server has bound.
    pub port: Option<u16>,
    /// Default: the users that squall tries without a URL.
    pub user: Option<String>,
    /// The password of `user`.
    pub password: Option<String>,
    /// The name of the database, or `None` for all. For SQLite, the path of the file.
    pub name: Option<String>,
}

impl DatabaseUrl {
    /// Returns `None` if `text` is invalid.
    pub fn parse(text: &str) -> Option<DatabaseUrl> {
        let (scheme, rest) = text.split_once("://")?;
        let kind = match scheme {
            "postgres" | "postgresql" => DatabaseKind::Postgres,
            "mysql" | "mariadb" => DatabaseKind::Mysql,
            "sqlite" => DatabaseKind::Sqlite,
            _ => return None,
        };
        let is_file = kind == DatabaseKind::Sqlite;
        // The last `@` ends the login, so that no part of a password is taken for the host.
        let (login, location) = match rest.rsplit_once('@') {
            Some(parts) if !is_file => parts,
            _ => ("", rest),
        };
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (address, name) = location.split_once('/').unwrap_or((location, ""));
        let (host, port) = match address.split_once(':') {
            Some((host, port)) if !is_file => (host, Some(port.parse().ok()?)),
            Some(_) => return None,
            None => (address, None),
        };
        if host.is_empty()
            || location.contains('?')
            || is_file && name.is_empty()
            || user.is_empty() && !password.is_empty()
        {
            return None;
        }
        let (user, password, name) = (decode(user), decode(password), decode(name));
        Some(DatabaseUrl { kind, node_kind: host.to_string(), port, user, password, name })
    }
}

fn decode(part: &str) -> Option<String> {
    (!part.is_empty()).then(|| percent_decode_str(part).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_has_login_host_port_and_name() {
        let url = DatabaseUrl::parse("postgresql://ann:p/a@s%20s@db:5433/shop").unwrap();
        assert_eq!((url.kind, url.port), (DatabaseKind::Postgres, Some(5433)));
        assert_eq!(url.node_kind, "db");
        assert_eq!(url.user.as_deref(), Some("ann"));
        assert_eq!(url.password.as_deref(), Some("p/a@s s"));
        assert_eq!(url.name.as_deref(), Some("shop"));
    }

    #[test]
    fn url_needs_only_a_host_or_a_path() {
        let server = DatabaseUrl::parse("mysql://db").unwrap();
        assert_eq!((server.user, server.port, server.name), (None, None, None));
        let file = DatabaseUrl::parse("sqlite://web/data/a@b.db").unwrap();
        assert_eq!((&*file.node_kind, file.name.as_deref()), ("web", Some("data/a@b.db")));
    }

    #[test]
    fn invalid_urls_are_rejected() {
        for text in [
            "db",
            "redis://db",
            "postgres://",
            "postgres://ann:secret",
            "postgres://:secret@db",
            "postgres://db/shop?sslmode=disable",
            "sqlite://web",
            "sqlite:///app.db",
            "sqlite://ann:secret@web/app.db",
        ] {
            assert_eq!(DatabaseUrl::parse(text), None, "{text}");
        }
    }
}
