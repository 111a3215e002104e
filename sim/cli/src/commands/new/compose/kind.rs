//! Translates a service into a kind of node.

use super::health::{HealthCheck, Probe};
use super::images::{self, Image, Preparation};
use super::names::Names;
use super::service::Service;
use super::source::Remarks;
use super::volumes::{Mount, rewrite_paths};
use std::collections::BTreeMap;
use std::time::Duration;

/// Texts that squall replaces in commands and environment values.
const PLACEHOLDERS: [&str; 5] = ["{ip}", "{ip.", "{name}", "{index}", "{peers}"];
/// Endings of the names of variables whose values are host names.
const HOST_VARIABLES: [&str; 5] = ["HOST", "HOSTS", "HOSTNAME", "ADDR", "ADDRESS"];

/// A `[config.programs]` table.
#[derive(Debug, Default)]
pub(super) struct Kind {
    pub(super) name: String,
    pub(super) nodes: u32,
    /// Whether the service is built from source, and so is probably the one under test.
    pub(super) is_built: bool,
    /// The local program, and where to get it.
    pub(super) needs: String,
    pub(super) command: Vec<String>,
    pub(super) init: Vec<Vec<String>>,
    pub(super) environment: BTreeMap<String, String>,
    pub(super) copy: BTreeMap<String, String>,
    pub(super) files: BTreeMap<String, String>,
    pub(super) ready: Option<HealthCheck>,
    pub(super) after: Vec<String>,
    pub(super) restart: Option<&'static str>,
    pub(super) user: Option<String>,
    pub(super) stop_timeout: Option<Duration>,
}

/// The command of a service on this machine.
struct Launch {
    command: Vec<String>,
    needs: String,
    /// The well-known image, if the command runs that image's own program.
    image: Option<&'static Image>,
}

/// Translates a service. `runs_once` means that others wait until it has exited.
pub(super) fn translate(
    mut service: Service,
    runs_once: bool,
    names: &Names,
    remarks: &mut Remarks,
) -> Kind {
    let Launch { command, needs, image } = choose_launch(&service);
    if let Some(data) = image.and_then(|image| image.data) {
        drop_data_mounts(&mut service, data, remarks);
    }
    let preparation = image.map(|image| image.prepare(&service)).unwrap_or_default();
    let Preparation { init, files, user, note } = preparation;
    if let Some(note) = note {
        remarks.note(&service.at, note);
    }
    let mut kind = Kind {
        is_built: service.build.is_some(),
        name: names.kind_of(&service.name).to_string(),
        nodes: service.replicas,
        needs,
        ready: service.health.take().or_else(|| port_check(&service, &command, image)),
        command,
        init,
        files,
        environment: service.environment.clone(),
        after: service.dependencies.iter().map(|it| names.kind_of(&it.name).to_string()).collect(),
        restart: service.restart,
        user: service.user.take().or(user.map(str::to_string)),
        stop_timeout: service.stop_timeout,
        copy: BTreeMap::new(),
    };
    rewrite_texts(&mut kind, &service, names, remarks);
    enter_working_dir(&mut kind, &service, remarks);
    add_mounts(&mut kind, &service.mounts, remarks);
    if runs_once {
        let idle = ["sleep", "infinity"].map(str::to_string).to_vec();
        kind.init.push(std::mem::replace(&mut kind.command, idle));
        (kind.ready, kind.restart, kind.stop_timeout) = (None, None, None);
        remarks.note(&service.at, format!("`{}` must complete, so it is an `init`", service.name));
    }
    if let Some(HealthCheck { probe: Probe::Command(words), .. }) = &kind.ready {
        let check = if words[0] == "sh" { &words[words.len() - 1] } else { &words[0] };
        let program = check.split_whitespace().next().unwrap_or_default();
        kind.needs += &format!("; {program} for its health check");
    }
    kind
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn choose_launch(service: &Service) -> Launch {
    let mut command = service.entrypoint.clone().unwrap_or_default();
    command.extend(service.command.iter().cloned());
    // Without a program, the words are arguments of the image's entrypoint.
    let named = command.first().filter(|word| !word.is_empty() && !word.starts_with('-')).cloned();
    let arguments = &command[usize::from(named.is_some())..];
    let reference = service.image.as_deref().unwrap_or_default();
    let known = images::find(reference).filter(|_| service.build.is_none());
    let is_own_program = |image: &Image| match named.as_deref().map(file_name) {
        None => true,
        Some(name) => name == image.program || (name, image.program) == ("python", "python3"),
    };
    if let Some(image) = known.filter(|image| is_own_program(image)) {
        let package = image.package.map(|name| format!(" (on Debian: apt-get install {name})"));
        let needs = format!("{}{}", image.program, package.unwrap_or_default());
        let command = image.command(arguments, &service.mounts);
        return Launch { command, needs, image: Some(image) };
    }
    let is_mounted = |path: &str| {
        service.mounts.iter().any(|it| it.source.is_some() && it.strip_target(path).is_some())
    };
    let is_system = |path: &str| ["/bin/", "/usr/bin/"].iter().any(|dir| path.starts_with(dir));
    let (program, origin) = match (named.as_deref(), &service.build) {
        (Some(path), _) if is_mounted(path) => (path.to_string(), "from its volume".to_string()),
        (Some(path), Some(context)) if path.contains('/') && !is_system(path) => {
            (format!("./bin/{}", file_name(path)), format!("build it from {context}"))
        }
        (Some(path), Some(context)) => {
            (file_name(path).to_string(), format!("and whatever the Dockerfile in {context} adds"))
        }
        (None, Some(context)) => {
            (format!("./bin/{}", service.name), format!("build it from {context}"))
        }
        (Some(path), None) if path.starts_with('.') => {
            (path.to_string(), format!("as in {reference}"))
        }
        (Some(path), None) if known.is_some() || service.entrypoint.is_some() => {
            (file_name(path).to_string(), format!("as in {reference}"))
        }
        (path, None) => (
            path.map_or(images::short_name(reference), file_name).to_string(),
            format!("a guess: check the entrypoint of {reference}"),
        ),
    };
    let needs = format!("{program} ({origin})");
    Launch { command: [&[program], arguments].concat(), needs, image: None }
}

/// Removes the mounts of an image's data directory, which the node's directory replaces.
fn drop_data_mounts(service: &mut Service, data: &str, remarks: &mut Remarks) {
    let words = service.command.join(" ");
    service.mounts.retain(|mount| {
        let is_data = mount.target == data || mount.target == format!("{data}/data");
        if !is_data || words.contains(&mount.target) {
            return true;
        }
        if let Some(source) = &mount.source {
            remarks.note(&mount.at, format!("{source} is not copied: nodes start without data"));
        }
        false
    });
}

/// Without a health check, a service is ready when it listens on its port.
fn port_check(service: &Service, command: &[String], image: Option<&Image>) -> Option<HealthCheck> {
    let declared = service.ports.first().copied();
    let port = match image.and_then(|image| image.port) {
        None => declared?,
        Some(usual) => {
            let option = command.windows(2).find(|pair| ["--port", "-p"].contains(&&*pair[0]));
            let other = if service.ports.contains(&usual) { None } else { declared };
            option.and_then(|pair| pair[1].parse().ok()).or(other).unwrap_or(usual)
        }
    };
    Some(HealthCheck { probe: Probe::Port(port), within: None })
}

/// Rewrites paths and host names in the command, the environment and the health check.
fn rewrite_texts(kind: &mut Kind, service: &Service, names: &Names, remarks: &mut Remarks) {
    let mut rewrite = |text: &mut String, is_host_list: bool| {
        if let Some(placeholder) = PLACEHOLDERS.iter().find(|it| text.contains(**it)) {
            let note =
                format!("squall replaces `{placeholder}` in the settings of `{}`", service.name);
            remarks.note(&service.at, note);
        }
        *text = rewrite_paths(&names.rewrite_hosts(text, is_host_list), &service.mounts);
    };
    let probe = match &mut kind.ready {
        Some(HealthCheck { probe: Probe::Command(words), .. }) => words.as_mut_slice(),
        _ => &mut [],
    };
    for words in [kind.command.as_mut_slice(), probe] {
        let mut follows_host_option = false;
        for word in words {
            rewrite(word, follows_host_option);
            follows_host_option = word == "-h" || word == "--host";
        }
    }
    for (name, value) in &mut kind.environment {
        rewrite(value, HOST_VARIABLES.iter().any(|ending| name.ends_with(ending)));
    }
}

/// Programs start in the node's directory and must exist on the host. A shell lifts both limits.
fn enter_working_dir(kind: &mut Kind, service: &Service, remarks: &mut Remarks) {
    let mut script = kind.command[0].starts_with("/srv/").then(|| "exec \"$@\"".to_string());
    if let Some((at, dir)) = &service.working_dir {
        let on_node = rewrite_paths(dir, &service.mounts);
        let is_mounted = service.mounts.iter().any(|mount| mount.strip_target(dir).is_some());
        let is_built_here = service.build.is_some() && kind.command[0].starts_with("./bin/");
        if is_mounted && !is_built_here {
            let dir = shlex::try_quote(&on_node).unwrap_or_default();
            script = Some(format!("cd {dir} && exec \"$@\""));
        } else {
            remarks.skip(at, format!("{}.working_dir (programs start in /srv)", service.name));
        }
    }
    if let Some(script) = script {
        kind.command.splice(..0, ["sh", "-c", &script, "sh"].map(str::to_string));
    }
}

fn add_mounts(kind: &mut Kind, mounts: &[Mount], remarks: &mut Remarks) {
    for mount in mounts {
        let path = mount.node_path();
        let mut texts = (kind.command.iter().chain(kind.init.iter().flatten()))
            .chain(kind.environment.values().chain(kind.files.values()));
        if !texts.any(|text| text.contains(&path)) {
            let note = format!("{} is {path} on the node; tell the program so", mount.target);
            remarks.note(&mount.at, note);
        }
        if let Some(source) = &mount.source {
            kind.copy.insert(mount.name.clone(), source.clone());
        } else {
            kind.init.insert(0, vec!["mkdir".to_string(), "-p".to_string(), path]);
        }
    }
}
