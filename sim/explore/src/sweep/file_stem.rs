//! Names the files of a failure group: `SCENARIO+SIGNATURE`, or `SCENARIO+SIGNATURE+CAUSE-HASH` if
//! the first two parts do not identify the group.
//!
//! Stems are lower case, because some file systems ignore case. They always contain `+`, by which
//! an output directory recognises its repros. No code parses a stem, so older ones stay valid.

use squall_engine::digest::FixedHasher;
use std::hash::Hasher;

/// Maximum length of the scenario part and of the signature part. The whole name, with the cause,
/// the hash and the suffixes of a split group, must fit in the file system's limit of 255 bytes.
const NAME_LENGTH_MAX: usize = 64;
const CAUSE_LENGTH_MAX: usize = 32;

/// Returns a group's file name, without an extension.
pub(super) fn file_stem(scenario: &str, signature: &str, cause: Option<&str>) -> String {
    // Reports name these files, so they must not reveal the directories of the host.
    let is_absolute = scenario.starts_with('/');
    let name = if is_absolute { scenario.rsplit('/').next().unwrap_or_default() } else { scenario };
    let name = simplify_name(name.strip_suffix(".toml").unwrap_or(name));
    let property = simplify_name(signature);
    let is_exact = |simple: &str, original: &str| simple.replace('.', "/") == original;
    if cause.is_none() && is_exact(&name, scenario) && is_exact(&property, signature) {
        return format!("{name}+{property}");
    }
    let mut hasher = FixedHasher::new();
    for part in [scenario, signature].into_iter().chain(cause) {
        hasher.write(part.as_bytes());
    }
    let mut detail = first_words(cause.unwrap_or_default());
    detail.push(format!("{:08x}", hasher.finish() as u32));
    format!("{name}+{property}+{}", detail.join("-"))
}

/// Joins the segments of a path with dots, and the words of each segment with hyphens. Keeps the
/// end of a long path, which is more informative than its start.
fn simplify_name(path: &str) -> String {
    let segments = path.split('/').map(|segment| split_words(segment).join("-"));
    let name = segments.filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join(".");
    // A leading dot would hide the file, and a leading hyphen looks like an option.
    match name[name.len().saturating_sub(NAME_LENGTH_MAX)..].trim_start_matches(['.', '-']) {
        "" => "unnamed".to_string(),
        name => name.to_string(),
    }
}

/// Returns the words at the start of a cause, up to the first path.
fn first_words(cause: &str) -> Vec<String> {
    let message = cause.rsplit_once(" at ").map_or(cause, |(message, _location)| message);
    let tokens = message.split_whitespace().take_while(|token| !token.contains(['/', '\\']));
    let mut length = 0;
    let fits = |word: &String| {
        length += word.len() + 1;
        length <= CAUSE_LENGTH_MAX
    };
    tokens.flat_map(split_words).take_while(fits).collect()
}

/// Splits `text` into lower-case words of ASCII letters, digits and underscores.
fn split_words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| !word.is_empty()).map(str::to_ascii_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn without_hash(scenario: &str, signature: &str, cause: Option<&str>) -> String {
        let stem = file_stem(scenario, signature, cause);
        let (rest, hash) = stem.split_at(stem.len() - 8);
        assert!(hash.bytes().all(|byte| byte.is_ascii_hexdigit()), "{stem}");
        rest.to_string()
    }

    #[test]
    fn plain_names_need_no_hash() {
        let stem = file_stem("raft/cut", "linearizable/stale-read", None);
        assert_eq!(stem, "raft.cut+linearizable.stale-read");
    }

    #[test]
    fn files_and_causes_are_named_in_words() {
        assert_eq!(without_hash("general.toml", "runs/ended", None), "general+runs.ended+");
        assert_eq!(
            without_hash("../My Dir/a.toml", "out of steps", None),
            "my-dir.a+out-of-steps+"
        );
        let cause = Some("The queue is full at src/queue.rs:41:9");
        assert_eq!(without_hash("a", "p", cause), "a+p+the-queue-is-full-");
        assert_eq!(without_hash("测试.toml", "p", None), "unnamed+p+");
    }

    #[test]
    fn host_directories_are_left_out() {
        let cause = Some("cannot open /home/someone/data now");
        assert_eq!(without_hash("/home/someone/a.toml", "p", cause), "a+p+cannot-open-");
    }

    #[test]
    fn similar_failures_get_different_stems_in_lower_case() {
        let names = ["a/b", "a.b", "a-b", "a b", "a_b", "A/b", "a/b.toml", "./a/b", "/a/b", "/c/b"];
        let causes = [None, Some(""), Some("full at x.rs:3:1"), Some("full at x.rs:4:1")];
        let mut stems = BTreeSet::new();
        for (scenario, signature) in names.iter().flat_map(|a| names.iter().map(move |b| (a, b))) {
            for cause in causes {
                let stem = file_stem(scenario, signature, cause);
                assert_eq!(stem, stem.to_lowercase());
                assert!(stems.insert(stem.clone()), "{stem}");
            }
        }
    }

    #[test]
    fn long_names_are_shortened_at_the_start() {
        let long = |start| format!("{start}/{}/end.toml", "dir/测试".repeat(200));
        let cause = "word ".repeat(100);
        let [first, other] = ["a", "b"].map(|it| file_stem(&long(it), &long(it), Some(&cause)));
        assert!(first.len() <= 170 && first.contains(".end+"), "{first}");
        assert_ne!(first, other);
    }
}
