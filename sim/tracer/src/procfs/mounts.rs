//! Rewrites `/proc/PID/mountinfo` and `/proc/PID/mounts`. Mount points, types and flags are kept,
//! mount ids and devices are renumbered, and file-system-specific options are dropped.

const FLAGS: [&str; 8] =
    ["ro", "rw", "nosuid", "nodev", "noexec", "noatime", "nodiratime", "relatime"];

const PRIVATE: [&str; 5] = ["/tmp/", "/var/", "/run/", "/srv/", "/dev/shm/"];

fn flags(options: &str) -> String {
    options.split(',').filter(|option| FLAGS.contains(option)).collect::<Vec<_>>().join(",")
}

fn source<'a>(real: &str, kind: &'a str) -> &'a str {
    if real.starts_with('/') { "/dev/sda1" } else { kind }
}

/// Splits a mount table into rows of fields. `point` and `options` are the column indices of the
/// mount point and the flags. Bind mounts of the host files that a node's commands need are
/// omitted, since they vary with the host.
fn split_lines(real: &str, point: usize, options: usize) -> Vec<Vec<&str>> {
    let is_import = |row: &Vec<&str>| {
        let is_private = |it: &&str| PRIVATE.iter().any(|directory| it.starts_with(directory));
        row.get(point).is_some_and(is_private)
            && row.get(options).is_some_and(|it| it.starts_with("ro"))
    };
    real.lines().map(|line| line.split(' ').collect()).filter(|row| !is_import(row)).collect()
}

pub(super) fn rewrite_mountinfo(real: &str) -> Option<String> {
    let rows = split_lines(real, 4, 5);
    // A mount id or device number is replaced with the 1-based index of the first row that contains
    // it.
    let number = |column: usize, value: &str| {
        rows.iter().position(|row| row.get(column) == Some(&value)).map_or(0, |index| index + 1)
    };
    let mut text = String::new();
    for row in &rows {
        let [id, parent, device, root, point, options, .., kind, origin, super_options] = row[..]
        else {
            return None;
        };
        let (id, parent, minor) = (number(0, id), number(0, parent), number(2, device));
        let (source, super_flags) = (source(origin, kind), flags(super_options));
        text += &format!(
            "{id} {parent} 0:{minor} {root} {point} {options} - {kind} {source} {super_flags}\n"
        );
    }
    Some(text)
}

pub(super) fn rewrite_mounts(real: &str) -> Option<String> {
    let rewrite = |row: Vec<&str>| {
        let [origin, point, kind, options, ..] = row[..] else { return None };
        Some(format!("{} {point} {kind} {} 0 0\n", source(origin, kind), flags(options)))
    };
    split_lines(real, 1, 3).into_iter().map(rewrite).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mountinfo_keeps_flags_and_renumbers_ids() {
        let real = "412 77 0:53 / / ro,nosuid - tmpfs tmpfs rw,size=16k,uid=1000\n\
                    530 412 254:0 /usr /usr ro,nodev master:1 - ext4 /dev/vda rw,discard\n";
        assert_eq!(
            rewrite_mountinfo(real).unwrap(),
            "1 0 0:1 / / ro,nosuid - tmpfs tmpfs rw\n\
             2 1 0:2 /usr /usr ro,nodev - ext4 /dev/sda1 rw\n"
        );
    }
}
