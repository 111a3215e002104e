//! Loads a Compose project into one tree: the file, its override file, and the files that they
//! name in `include` and `extends`.

use super::ComposeError;
use super::merge::{PathBase, apply_resets, clean, expand_text, merge, normalize_service};
use super::variables::Variables;
use crate::yaml::{self, Expansion, Location, Node, Remarks, Value, read_text};
use std::path::{Path, PathBuf};

/// The file names that Compose looks for by default. Override files apply only to these.
const DEFAULT_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";
/// The top-level keys whose entries `include` imports.
const RESOURCES: [&str; 5] = ["services", "networks", "volumes", "configs", "secrets"];
/// The maximum nesting depth of `include` and `extends`, and the maximum number of files read.
const MAX_CHAIN: usize = 32;
const MAX_FILES: usize = 2_000;

/// What is needed to interpret the tree of a project.
pub(super) struct Project<'a> {
    pub(super) name: String,
    /// The directory of the Compose file.
    pub(super) dir: &'a Path,
    pub(super) variables: Variables<'a>,
    pub(super) remarks: Remarks,
}

/// Returns the project and its tree, in which variables are interpolated, keys have their long
/// syntax, and paths are relative to the directory of `file`.
pub(super) fn load<'a>(
    file: &'a Path,
    shell: &'a dyn Fn(&str) -> Option<String>,
) -> Result<(Project<'a>, Node), ComposeError> {
    let (dir, start) = (file.parent().unwrap_or(Path::new("")), Location::start_of(file));
    let absolute_dir = std::path::absolute(dir.join(".")).map_err(|error| start.error(error))?;
    let mut loader = Loader {
        dir,
        absolute_dir: &clean(&absolute_dir),
        remarks: Remarks::default(),
        chain: Vec::new(),
        file_count: 0,
        expansion: Expansion::default(),
    };
    let mut variables = Variables::new(shell);
    if dir.join(".env").is_file() {
        variables.add_defaults(&[dir.join(".env")], &mut loader.remarks)?;
    }
    let mut files = vec![PathBuf::from(file.file_name().unwrap_or_default())];
    if DEFAULT_FILES.iter().any(|name| file.ends_with(name)) {
        files.extend(OVERRIDE_FILES.iter().find(|it| dir.join(it).is_file()).map(PathBuf::from));
    }
    let name = loader.project_name(&files, &variables, &start)?;
    variables.set(PROJECT_NAME, &name);
    let tree = loader.load_files(&files, Path::new(""), &variables, &start)?;
    Ok((Project { name, dir, variables, remarks: loader.remarks }, tree))
}

/// Loads a project's files. Its methods take paths relative to the project directory.
struct Loader<'a> {
    dir: &'a Path,
    absolute_dir: &'a Path,
    remarks: Remarks,
    /// The files and services that are being included or extended.
    chain: Vec<String>,
    file_count: usize,
    expansion: Expansion,
}

/// A YAML document in which the services' `extends` keys are not yet resolved.
#[derive(Clone, Copy)]
struct Scope<'a> {
    root: &'a Node,
    file: &'a Path,
    /// The directory to which the document's paths refer.
    dir: &'a Path,
    variables: &'a Variables<'a>,
}

impl<'a> Loader<'a> {
    fn base<'b>(&self, dir: &'b Path) -> PathBase<'b>
    where
        'a: 'b,
    {
        PathBase { project: self.absolute_dir, dir }
    }

    fn project_name(
        &mut self,
        files: &[PathBuf],
        variables: &Variables<'_>,
        start: &Location,
    ) -> Result<String, ComposeError> {
        let mut name = self.absolute_dir.file_name().unwrap_or_default().to_string_lossy().into();
        for file in files {
            for mut document in self.parse(file, start)? {
                if let Some(node) = document.get("kind").and(document.get("apiVersion")) {
                    return Err(node
                        .at
                        .error("Kubernetes manifests are not supported; expected a Compose file"));
                }
                if let Some(node) = document.get_mut("name") {
                    variables.interpolate_tree(node, &mut self.remarks)?;
                    name = node.text()?.to_string();
                }
            }
        }
        let chosen = variables.get(PROJECT_NAME, start, &mut self.remarks)?;
        let mut name = chosen.filter(|it| !it.is_empty()).unwrap_or(name).to_ascii_lowercase();
        name.retain(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        Ok(name.trim_start_matches(['-', '_']).to_string())
    }

    /// Parses the YAML documents in `file`. `at` is the reference to the file, for errors.
    fn parse(&mut self, file: &Path, at: &Location) -> Result<Vec<Node>, ComposeError> {
        let path = self.dir.join(file);
        self.file_count += 1;
        if self.file_count > MAX_FILES {
            return Err(at.error(format!("`include` and `extends` read over {MAX_FILES} files")));
        }
        if self.file_count > 1 && !path.is_file() {
            return Err(at.error(format!("there is no file {}", path.display())));
        }
        let documents = yaml::parse(&read_text(&path)?, &Location::start_of(&path))?;
        match documents.iter().find(|it| !matches!(it.value, Value::Map(_))) {
            Some(other) => Err(other.expected("a Compose file with `services`")),
            None => Ok(documents),
        }
    }

    /// Pushes `link` onto `chain`, rejecting cycles and deep nesting. The caller must pop it.
    fn enter(&mut self, link: String, key: &str, at: &Location) -> Result<(), ComposeError> {
        if let Some(first) = self.chain.iter().position(|other| *other == link) {
            let cycle = self.chain[first..].join(" -> ");
            return Err(at.error(format!("`{key}` has a cycle: {cycle} -> {link}")));
        }
        if self.chain.len() == MAX_CHAIN {
            return Err(at.error(format!("`{key}` is nested more than {MAX_CHAIN} deep")));
        }
        self.chain.push(link);
        Ok(())
    }

    /// Merges `files`, whose paths refer to `dir`.
    fn load_files(
        &mut self,
        files: &[PathBuf],
        dir: &Path,
        variables: &Variables<'_>,
        at: &Location,
    ) -> Result<Node, ComposeError> {
        let mut tree = Node::new(at, Value::Map(Vec::new()));
        for file in files {
            self.enter(file.display().to_string(), "include", at)?;
            for mut document in self.parse(file, at)? {
                self.normalize(&mut document, dir, variables)?;
                let mut root = Node::new(at, Value::Map(Vec::new()));
                for entry in document.remove("include").map_or(Ok(Vec::new()), Node::into_list)? {
                    merge(&mut root, self.include(entry, dir, variables)?, "");
                }
                let mut extended = document.clone();
                let services = extended.get_mut("services").map(Node::entries_mut);
                for (name, service) in services.unwrap_or_default() {
                    let scope = Scope { root: &document, file, dir, variables };
                    *service = self.extend(name, scope, &service.at)?;
                }
                merge(&mut root, extended, "");
                merge(&mut tree, root, "");
                apply_resets(&mut tree);
            }
            self.chain.pop();
        }
        Ok(tree)
    }

    fn normalize(
        &mut self,
        root: &mut Node,
        dir: &Path,
        variables: &Variables<'_>,
    ) -> Result<(), ComposeError> {
        let base = self.base(dir);
        variables.interpolate_tree(root, &mut self.remarks)?;
        for (key, section) in root.entries_mut() {
            for (_, node) in section.entries_mut() {
                match key.as_str() {
                    "services" => normalize_service(node, base)?,
                    "configs" | "secrets" => base.resolve_key(node, "file"),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Loads the project that an entry of `include` names, and returns its resources.
    fn include(
        &mut self,
        mut entry: Node,
        dir: &Path,
        variables: &Variables<'_>,
    ) -> Result<Node, ComposeError> {
        expand_text(&mut entry, "path");
        let (at, base) = (entry.at.clone(), self.base(dir));
        let mut fields = entry.into_fields("include")?;
        let mut take_paths = |key: &str| -> Result<Vec<PathBuf>, ComposeError> {
            fields.take_list(key)?.iter().map(|it| Ok(base.resolve(it.text()?).into())).collect()
        };
        let (files, mut env_files) = (take_paths("path")?, take_paths("env_file")?);
        let first = files.first().ok_or_else(|| at.error("`include` has no `path`"))?;
        let own_dir = take_paths("project_directory")?.pop();
        let own_dir = own_dir.as_deref().or(first.parent()).unwrap_or(dir);
        fields.finish(&mut self.remarks);
        if env_files.is_empty() && self.dir.join(own_dir).join(".env").is_file() {
            env_files.push(own_dir.join(".env"));
        }
        let env_files: Vec<PathBuf> = env_files.iter().map(|it| self.dir.join(it)).collect();
        let mut variables = variables.clone();
        variables.add_defaults(&env_files, &mut self.remarks)?;
        let mut tree = self.load_files(&files, own_dir, &variables, &at)?;
        if let Some(section) = tree.get("x-squall") {
            self.remarks.skip(&section.at, "x-squall (it is in an included file)");
        }
        if let Value::Map(entries) = &mut tree.value {
            entries.retain(|(key, _)| RESOURCES.contains(&key.as_str()));
        }
        Ok(tree)
    }

    /// Returns the service `name` with its `extends` resolved. `at` is the location for errors.
    fn extend(
        &mut self,
        name: &str,
        scope: Scope<'_>,
        at: &Location,
    ) -> Result<Node, ComposeError> {
        let service = scope.root.get("services").and_then(|services| services.get(name));
        let missing = || at.error(format!("{} has no service `{name}`", scope.file.display()));
        let mut service = service.ok_or_else(missing)?.clone();
        let Some(mut extends) = service.remove("extends") else { return Ok(service) };
        let at = extends.at.clone();
        self.enter(format!("{name} in {}", scope.file.display()), "extends", &at)?;
        expand_text(&mut extends, "service");
        let mut fields = extends.into_fields(&format!("{name}.extends"))?;
        let parent =
            fields.take("service").ok_or_else(|| at.error("`extends` has no `service`"))?;
        let mut base = if let Some(file) = fields.take("file") {
            let file = PathBuf::from(self.base(scope.dir).resolve(file.text()?));
            let dir = file.parent().unwrap_or(scope.dir);
            let mut root = Node::new(&at, Value::Null);
            for mut document in self.parse(&file, &at)? {
                self.normalize(&mut document, dir, scope.variables)?;
                merge(&mut root, document, "");
            }
            self.extend(parent.text()?, Scope { root: &root, file: &file, dir, ..scope }, &at)?
        } else {
            self.extend(parent.text()?, scope, &at)?
        };
        fields.finish(&mut self.remarks);
        self.chain.pop();
        self.expansion.add(base.size(), "the uses of `extends`", &at)?;
        apply_resets(&mut base);
        (base.at, base.replaces) = (service.at.clone(), std::mem::take(&mut service.replaces));
        merge(&mut base, service, "");
        Ok(base)
    }
}
