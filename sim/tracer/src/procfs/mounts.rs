//! Rewrites `/proc/PID/mountinfo` and `/proc/PID/mounts`. Mount points, types and flags are kept,
//! mount ids and devices are renumbered, and file-system-specific options are dropped.

const FLAGS: [&str; 8] =
    ["ro", "rw", "nosuid", "nodev", "noexec", "noatime", "nodiratime", "relatime"];

fn flags(options: &str) -> String {
    options.split(',').filter(|option| FLAGS.contains(option)).collect::<Vec<_>>().join(",")
}

fn source<'a>(real: &str, kind: &'a str) -> &'a str {
    if real.starts_with('/') { "/dev/sda1" } else { kind }
}

/// Splits a mount table into rows of fields. `point` and `options` are the column indices of the
/// mount point and the flags. The read-only mounts of host files and of the kernel's entries in
/// `/proc` are omitted, since they vary with the host.
fn split_lines(real: &str, has_image: bool, point: usize, options: usize) -> Vec<Vec<&str>> {
    let is_from_host =
        |path: &&str| path.starts_with("/proc/") || !has_image && !["/", "/dev"].contains(path);
    let varies = |row: &Vec<&str>| {
        row.get(point).is_some_and(is_from_host)
            && row.get(options).is_some_and(|it| it.starts_with("ro"))
    };
    real.lines().map(|line| line.split(' ').collect()).filter(|row| !varies(row)).collect()
}

pub(super) fn rewrite_mountinfo(real: &str, has_image: bool) -> Option<String> {
    let rows = split_lines(real, has_image, 4, 5);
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

pub(super) fn rewrite_mounts(real: &str, has_image: bool) -> Option<String> {
    let rewrite = |row: Vec<&str>| {
        let [origin, point, kind, options, ..] = row[..] else { return None };
        Some(format!("{} {point} {kind} {} 0 0\n", source(origin, kind), flags(options)))
    };
    split_lines(real, has_image, 1, 3).into_iter().map(rewrite).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mountinfo_keeps_flags_and_renumbers_ids() {
        let real = "412 77 0:53 / / ro,nosuid - tmpfs tmpfs rw,size=16k,uid=1000\n\
                    530 412 254:0 /usr /usr ro,nodev master:1 - ext4 /dev/vda rw,discard\n";
        assert_eq!(
            rewrite_mountinfo(real, true).unwrap(),
            "1 0 0:1 / / ro,nosuid - tmpfs tmpfs rw\n\
             2 1 0:2 /usr /usr ro,nodev - ext4 /dev/sda1 rw\n"
        );
    }
}
