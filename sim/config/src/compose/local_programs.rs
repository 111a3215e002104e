//! The local programs and default commands of well-known images.

use super::service::Service;
use super::volumes::Mount;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// How to run the program of an image without the image.
#[derive(Debug)]
pub(super) struct Image {
    /// The last component of the image's name, and those of equivalent images.
    names: &'static [&'static str],
    pub(super) program: &'static str,
    /// The Debian package.
    pub(super) package: Option<&'static str>,
    /// Arguments that replace the image's configuration. The service's own arguments override them.
    settings: &'static [&'static str],
    /// The arguments if the service has none.
    default_arguments: &'static [&'static str],
    pub(super) port: Option<u16>,
    /// Where the image keeps its data, which is in the node's directory instead.
    pub(super) data: Option<&'static str>,
}

const fn image(names: &'static [&str], program: &'static str, package: &'static str) -> Image {
    let package = if package.is_empty() { None } else { Some(package) };
    Image { names, program, package, settings: &[], default_arguments: &[], port: None, data: None }
}

const NGINX_CONFIG: &str = "/etc/nginx/nginx.conf";
const POSTGRES_SCRIPTS: &str = "/docker-entrypoint-initdb.d";

static IMAGES: [Image; 14] = [
    Image {
        settings: &["--protected-mode", "no"],
        port: Some(6379),
        data: Some("/data"),
        ..image(&["redis"], "redis-server", "redis-server")
    },
    Image {
        settings: &["--protected-mode", "no"],
        port: Some(6379),
        data: Some("/data"),
        ..image(&["valkey"], "valkey-server", "valkey-server")
    },
    Image {
        settings: &["-D", "/srv/pgdata", "-h", "*", "-k", "/tmp"],
        port: Some(5432),
        data: Some("/var/lib/postgresql"),
        ..image(&["postgres", "postgresql"], "postgres", "postgresql")
    },
    Image {
        settings: &["-e", "stderr", "-c", NGINX_CONFIG],
        default_arguments: &["-g", "daemon off;"],
        port: Some(80),
        ..image(&["nginx"], "nginx", "nginx")
    },
    Image {
        default_arguments: &["-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
        ..image(&["haproxy"], "haproxy", "haproxy")
    },
    Image {
        settings: &["-u", "nobody"],
        port: Some(11211),
        ..image(&["memcached"], "memcached", "memcached")
    },
    Image { port: Some(2379), ..image(&["etcd"], "etcd", "etcd-server") },
    Image { port: Some(4222), ..image(&["nats"], "nats-server", "nats-server") },
    Image {
        settings: &["--dbpath", "/srv", "--bind_ip_all"],
        port: Some(27017),
        data: Some("/data/db"),
        ..image(&["mongo"], "mongod", "")
    },
    image(&["python"], "python3", "python3"),
    image(&["node"], "node", "nodejs"),
    image(&["ruby"], "ruby", "ruby"),
    image(&["openjdk", "eclipse-temurin", "amazoncorretto"], "java", "default-jre-headless"),
    image(&["alpine", "busybox", "debian", "ubuntu"], "sh", ""),
];

/// Returns the name of an image without its registry, namespace, tag and digest.
pub(super) fn short_name(reference: &str) -> &str {
    let name = reference.rsplit('/').next().unwrap_or(reference);
    name.split([':', '@']).next().unwrap_or(name)
}

pub(super) fn find(reference: &str) -> Option<&'static Image> {
    IMAGES.iter().find(|image| image.names.contains(&short_name(reference)))
}

/// What the image's entrypoint does before it starts the program.
#[derive(Debug, Default)]
pub(super) struct Preparation {
    pub(super) init: Vec<Vec<String>>,
    pub(super) files: BTreeMap<String, String>,
    pub(super) user: Option<&'static str>,
    pub(super) note: Option<&'static str>,
}

impl Image {
    /// Returns the command that runs the image's program with the service's `arguments`.
    pub(super) fn command(&self, arguments: &[String], mounts: &[Mount]) -> Vec<String> {
        let owned = |words: &[&str]| words.iter().map(ToString::to_string).collect::<Vec<_>>();
        let mut settings = owned(self.settings);
        if self.program == "nginx" && !is_mounted(NGINX_CONFIG, mounts) {
            settings.pop();
            settings.push("/srv/nginx.conf".to_string());
        }
        let defaults = owned(self.default_arguments);
        let arguments = if arguments.is_empty() { &defaults } else { arguments };
        // Redis requires its configuration file to come before all options.
        let files = arguments.iter().take_while(|word| !word.starts_with('-')).count();
        let program = match self.program {
            "postgres" => postgres_tool("postgres"),
            name => name.to_string(),
        };
        [&[program], &arguments[..files], &settings, &arguments[files..]].concat()
    }

    pub(super) fn prepare(&self, service: &Service) -> Preparation {
        match self.program {
            "postgres" => prepare_postgres(service),
            "nginx" if !is_mounted(NGINX_CONFIG, &service.mounts) => prepare_nginx(&service.mounts),
            _ => Preparation::default(),
        }
    }
}

fn is_mounted(path: &str, mounts: &[Mount]) -> bool {
    mounts.iter().any(|mount| mount.host_path().is_some() && mount.strip_target(path).is_some())
}

/// Returns a shell pattern for each mount of files with this extension in `dir`.
fn patterns_in(dir: &str, extension: &str, mounts: &[Mount]) -> Vec<String> {
    let mut copied: Vec<&Mount> =
        mounts.iter().filter(|mount| mount.host_path().is_some()).collect();
    copied.sort_by_key(|mount| &mount.target);
    let pattern = |mount: &Mount| match mount.target.strip_prefix(dir)? {
        "" => Some(format!("{}/*{extension}", mount.node_path())),
        file => file.ends_with(extension).then(|| mount.node_path()),
    };
    copied.into_iter().filter_map(pattern).collect()
}

fn prepare_nginx(mounts: &[Mount]) -> Preparation {
    let sites = patterns_in("/etc/nginx/conf.d", ".conf", mounts);
    let mut http: Vec<String> = sites.iter().map(|site| format!("include {site};")).collect();
    if http.is_empty() {
        http.push("server { listen 80; return 200; }".to_string());
    }
    let config = format!("events {{}}\nhttp {{ access_log off; {} }}\n", http.join(" "));
    Preparation { files: [("nginx.conf".to_string(), config)].into(), ..Preparation::default() }
}

/// Debian keeps the server's programs out of `PATH`, in a directory for each major version.
fn postgres_tool(name: &str) -> String {
    let version = |path: &PathBuf| path.iter().nth(4)?.to_str()?.parse::<u32>().ok();
    let installed = glob::glob(&format!("/usr/lib/postgresql/*/bin/{name}"));
    let newest = installed.into_iter().flatten().flatten().max_by_key(version);
    newest.map_or_else(|| name.to_string(), |path| path.display().to_string())
}

fn prepare_postgres(service: &Service) -> Preparation {
    let variable = |name: &str| service.environment.get(name).filter(|value| !value.is_empty());
    let user = variable("POSTGRES_USER").map_or("postgres", String::as_str);
    let database = variable("POSTGRES_DB").map_or(user, String::as_str);
    let (initdb, control) = (postgres_tool("initdb"), postgres_tool("pg_ctl"));
    let quote = |word| shlex::try_quote(word).unwrap_or_default();
    let login = format!("-h /tmp -U {}", quote(user));
    let mut steps = Vec::new();
    if database != "postgres" {
        steps.push(format!("{} {login} {}", postgres_tool("createdb"), quote(database)));
    }
    for scripts in patterns_in(POSTGRES_SCRIPTS, ".sql", &service.mounts) {
        let psql = format!("{} {login} -d {}", postgres_tool("psql"), quote(database));
        steps.push(format!("for f in {scripts}; do {psql} -v ON_ERROR_STOP=1 -f \"$f\"; done"));
    }
    if !steps.is_empty() {
        steps.insert(0, format!("{control} -D pgdata -o \"-h '' -k /tmp\" start"));
        steps.push(format!("{control} -D pgdata stop"));
    }
    let create = format!("{initdb} -D pgdata -A trust -U {}", quote(user));
    let script =
        format!("rm -rf pgdata; {create}; echo host all all all trust >>pgdata/pg_hba.conf");
    steps.insert(0, script);
    steps.push("sync".to_string());
    Preparation {
        init: vec![vec!["sh".to_string(), "-ec".to_string(), steps.join("; ")]],
        user: Some("postgres"),
        note: Some("PostgreSQL accepts any password, and runs only init scripts that end in .sql"),
        ..Preparation::default()
    }
}
