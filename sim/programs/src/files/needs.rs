//! Implements `[config.needs]`: locates the software that a scenario requires, and suggests how to
//! install it.

use super::executable::{locate, locate_on_user_path};
use crate::base::{InvalidSetting, invalid};
use crate::config::{Need, Needs};
use serde_json::Value;
use squall::engine::subject::Finding;
use std::fs;
use std::path::{Path, PathBuf};

const PLACEHOLDER_START: &str = "{needs.";

/// Returns the directory in which the software is installed.
pub(crate) fn installation(need: &Need, name: &str) -> Option<PathBuf> {
    if let Some(archive) = crate::files::project::archive() {
        return archive.needs.iter().find(|it| it.0 == name).map(|it| it.1.clone());
    }
    let mut candidates = match (user_installation(name), &need.debian, &need.dir) {
        (Some(dir), ..) => vec![dir],
        (None, None, _) if has_other_version(need, &cache_dir(name)) => return None,
        (None, None, _) => vec![cache_dir(name)],
        (None, Some(_), Some(pattern)) => matching_paths(pattern),
        (None, Some(_), None) => {
            let program =
                locate(&need.has).or_else(|| locate_on_user_path(&need.has).map(PathBuf::from))?;
            program.parent().map(Path::to_path_buf).into_iter().collect()
        }
    };
    candidates.retain(|dir| {
        let dir = glob::Pattern::escape(&dir.to_string_lossy());
        !matching_paths(&format!("{dir}/{}", need.has)).is_empty()
    });
    let newest = candidates.into_iter().max_by_key(|dir| version_numbers(dir))?;
    std::path::absolute(newest).ok()
}

/// Returns true if a different version of the software is installed in `dir`.
fn has_other_version(need: &Need, dir: &Path) -> bool {
    let Some(package) = &need.conda else {
        let pom = fs::read_to_string(dir.join("pom.xml"));
        return pom.is_ok_and(|pom| pom.trim_end() != format_pom(need));
    };
    let mut parts = package.split('=').filter(|part| !part.is_empty());
    let (Some(package), Some(version)) = (parts.next(), parts.next()) else { return false };
    // Conda records each installed package as `NAME-VERSION-BUILD.json`, and `NAME=1.7` also
    // selects 1.7.3.
    let records = dir.join("conda-meta");
    let prefix = glob::Pattern::escape(&records.to_string_lossy());
    records.is_dir()
        && matching_paths(&format!("{prefix}/{package}-{version}[-.]*.json")).is_empty()
}

pub(crate) fn finding(need: &Need, name: &str) -> Finding {
    if let Some(dir) = installation(need, name) {
        return Finding::satisfied(&format!("{name} is in {}", dir.display()));
    }
    let variable = variable_name(name);
    if let Some(dir) = user_installation(name) {
        let what = format!("{variable} is {}, which has no {}", dir.display(), need.has);
        return Finding::missing(&what, &format!("unset {variable}"));
    }
    let (dir, has) = (cache_dir(name), &need.has);
    let what = if need.debian.is_none() && has_other_version(need, &dir) {
        format!("{name} is not installed: {} has another version", dir.display())
    } else if need.debian.is_none() && dir.is_dir() {
        format!("{name} is not installed, or `has` is wrong: {} has no {has}", dir.display())
    } else {
        format!("{name} is not installed (or set {variable} to your own directory with {has})")
    };
    Finding::missing(&what, &install_command(need, &dir))
}

fn install_command(need: &Need, dir: &Path) -> String {
    let dir = format!("'{}'", dir.to_string_lossy().replace('\'', r"'\''"));
    if let Some(package) = &need.debian {
        return format!("apt-get install --yes --no-install-recommends {package}");
    }
    if let Some(package) = &need.conda {
        return format!("micromamba create --yes --prefix {dir} --channel conda-forge {package}");
    }
    format!(
        "mkdir -p {dir} && rm -f {dir}/*.jar && echo '{}' >{dir}/pom.xml && \
         mvn --quiet --file {dir}/pom.xml dependency:copy-dependencies \
         -DincludeScope=runtime -DoutputDirectory={dir}",
        format_pom(need)
    )
}

fn format_pom(need: &Need) -> String {
    let bom = need.bom.as_ref().map_or_else(String::new, |bom| {
        format!(
            "<dependencyManagement><dependencies><dependency>{}<type>pom</type>\
             <scope>import</scope></dependency></dependencies></dependencyManagement>",
            coordinates_as_xml(bom)
        )
    });
    let dependency = |it: &String| format!("<dependency>{}</dependency>", coordinates_as_xml(it));
    format!(
        "<project><modelVersion>4.0.0</modelVersion>{}{bom}<dependencies>{}</dependencies>\
         </project>",
        coordinates_as_xml("squall:needs:1"),
        need.maven.iter().map(dependency).collect::<String>()
    )
}

fn validate_need(need: &Need, name: &str) -> Result<(), InvalidSetting> {
    let invalid = |message: String| invalid(&["config", "needs", name], message);
    if !is_valid_name(name, "-_") {
        return invalid(format!("`{name}` must consist of letters, digits, `-` and `_`"));
    }
    let sources = [need.debian.is_some(), need.conda.is_some(), !need.maven.is_empty()];
    if sources.iter().filter(|is_set| **is_set).count() != 1 {
        return invalid(format!("`{name}` needs exactly one of `debian`, `conda` and `maven`"));
    }
    if need.dir.is_some() && need.debian.is_none() {
        return invalid("`dir` applies only to `debian`".to_string());
    }
    if need.bom.is_some() && need.maven.is_empty() {
        return invalid("`bom` applies only to `maven`".to_string());
    }
    // Package names are inserted unquoted into the suggested shell command, so restrict their
    // characters.
    if let Some(it) = need.debian.iter().chain(&need.conda).find(|it| !is_valid_name(it, "+-.=_")) {
        return invalid(format!("expected a package, such as `consul=1.22.0`, found `{it}`"));
    }
    let is_artifact = |it: &str| {
        it.split(':').count() == 3 && it.split(':').all(|part| is_valid_name(part, "-._"))
    };
    if let Some(it) = need.maven.iter().chain(&need.bom).find(|it| !is_artifact(it)) {
        return invalid(format!("expected `GROUP:ARTIFACT:VERSION`, found `{it}`"));
    }
    if need.has.starts_with('/') {
        return invalid(format!("`has` must be relative to the directory, found `{}`", need.has));
    }
    let is_pattern = |it: &str| !it.is_empty() && glob::Pattern::new(it).is_ok();
    match need.dir.iter().chain([&need.has]).find(|it| !is_pattern(it)) {
        Some(it) => invalid(format!("expected a path, which may contain `*`, found `{it}`")),
        None => Ok(()),
    }
}

/// Returns true if `text` starts with an ASCII letter or digit, and contains only letters, digits
/// and characters of `punctuation`.
fn is_valid_name(text: &str, punctuation: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || punctuation.contains(it))
}

fn coordinates_as_xml(coordinates: &str) -> String {
    let parts = ["groupId", "artifactId", "version"].into_iter().zip(coordinates.split(':'));
    parts.map(|(tag, value)| format!("<{tag}>{value}</{tag}>")).collect()
}

fn matching_paths(pattern: &str) -> Vec<PathBuf> {
    glob::glob(pattern).into_iter().flatten().flatten().collect()
}

fn version_numbers(dir: &Path) -> Vec<u64> {
    let text = dir.to_string_lossy();
    text.split(|it: char| !it.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

fn variable_name(name: &str) -> String {
    format!("SQUALL_NEEDS_{}", name.to_ascii_uppercase().replace('-', "_"))
}

#[expect(clippy::disallowed_methods, reason = "like PATH, this selects the programs of a run")]
fn path_from_environment(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn user_installation(name: &str) -> Option<PathBuf> {
    path_from_environment(&variable_name(name))
}

/// Returns squall's directory in the user's cache.
pub(crate) fn cache_root() -> PathBuf {
    let default = || path_from_environment("HOME").unwrap_or_default().join(".cache");
    path_from_environment("XDG_CACHE_HOME").unwrap_or_else(default).join("squall")
}

fn cache_dir(name: &str) -> PathBuf {
    cache_root().join("needs").join(name)
}

pub(crate) fn has_placeholder(text: &str) -> bool {
    text.contains(PLACEHOLDER_START)
}

/// Validates `[config.needs]`, and checks that every `{needs.NAME}` in `config` is declared there.
pub(crate) fn validate(needs: &Needs, config: &Value) -> Result<(), InvalidSetting> {
    needs.iter().try_for_each(|(name, need)| validate_need(need, name))?;
    let text = config.to_string();
    let rests = text.split(PLACEHOLDER_START).skip(1);
    let mut names = rests.filter_map(|rest| Some(rest.split_once('}')?.0));
    match names.find(|name| is_valid_name(name, "-_") && !needs.contains_key(*name)) {
        Some(name) => {
            invalid(&["config"], format!("`{{needs.{name}}}` is not declared in [config.needs]"))
        }
        None => Ok(()),
    }
}

/// Replaces `{needs.NAME}` in all strings of `value`, if the software is installed.
pub(crate) fn expand(value: &mut Value, needs: &Needs) {
    for (name, need) in needs {
        if let Some(dir) = installation(need, name) {
            let placeholder = format!("{PLACEHOLDER_START}{name}}}");
            edit_strings(value, &|text| text.replace(&placeholder, &dir.to_string_lossy()));
        }
    }
}

pub(crate) fn edit_strings(value: &mut Value, edit: &dyn Fn(&str) -> String) {
    match value {
        Value::String(text) => *text = edit(text),
        Value::Array(items) => items.iter_mut().for_each(|item| edit_strings(item, edit)),
        Value::Object(table) => table.values_mut().for_each(|item| edit_strings(item, edit)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn needs(table: Value) -> Needs {
        serde_json::from_value(table).expect("the table is well formed")
    }

    #[test]
    fn placeholder_becomes_the_directory_that_has_the_file() {
        let root = env!("CARGO_MANIFEST_DIR");
        let needs = needs(json!({
            "source": { "debian": "x", "dir": format!("{root}/src/*"), "has": "redis.r*" },
            "absent": { "debian": "x", "dir": root, "has": "no-such-file" },
        }));
        let mut value = json!({ "command": ["{needs.source}/a", "{needs.absent}/b"] });
        expand(&mut value, &needs);
        assert_eq!(value["command"], json!([format!("{root}/src/client/a"), "{needs.absent}/b"]));
        assert_eq!(finding(&needs["source"], "source").remedy, None);
        assert_eq!(
            finding(&needs["absent"], "absent").remedy.unwrap(),
            "apt-get install --yes --no-install-recommends x"
        );
    }

    #[test]
    fn versions_compare_as_numbers() {
        assert!(
            version_numbers(Path::new("/pg/9.6/bin")) < version_numbers(Path::new("/pg/15/bin"))
        );
    }

    #[test]
    fn malformed_declarations_are_rejected() {
        for (need, error) in [
            (json!({ "has": "a" }), "exactly one of"),
            (json!({ "has": "a", "debian": "a", "conda": "a" }), "exactly one of"),
            (json!({ "has": "a", "debian": "a; reboot" }), "expected a package"),
            (json!({ "has": "a", "conda": "--help" }), "expected a package"),
            (json!({ "has": "a", "maven": ["a:b"] }), "GROUP:ARTIFACT:VERSION"),
            (json!({ "has": "a", "maven": ["a:b:1'"] }), "GROUP:ARTIFACT:VERSION"),
            (json!({ "has": "a", "conda": "a", "dir": "/a" }), "only to `debian`"),
            (json!({ "has": "a", "conda": "a", "bom": "a:b:1" }), "only to `maven`"),
            (json!({ "has": "/usr/bin/a", "debian": "a" }), "must be relative"),
            (json!({ "has": "", "conda": "a" }), "expected a path"),
        ] {
            let message = validate(&needs(json!({ "a": need })), &Value::Null).unwrap_err().message;
            assert!(message.contains(error), "{message}");
        }
        let undeclared = validate(&Needs::new(), &json!(["{needs.a}/b"])).unwrap_err();
        assert_eq!(undeclared.message, "`{needs.a}` is not declared in [config.needs]");
    }
}
