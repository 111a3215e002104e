//! Embeds the client programs in the scenarios that copy them, so that those need no checkout.

macro_rules! clients {
    ($($file:literal)*) => {
        /// The name and text of each file in `programs/clients`.
        const CLIENTS: &[(&str, &str)] =
            &[$(($file, include_str!(concat!("../programs/clients/", $file)))),*];
    };
}

clients! {
    "cassandra.py"
    "consul.py"
    "eureka.py"
    "gift_cards.py"
    "kafka.py"
    "postgres.py"
    "postgres_2pc.py"
    "redis_cluster.py"
    "zookeeper.py"
}

/// Turns each line `copy.NAME = "clients/FILE"` into `files.NAME` with the text of that file.
pub(crate) fn embed(scenario: &str) -> String {
    let embed_line = |line: &str| {
        let (name, file) = line.strip_prefix("copy.")?.split_once(" = \"clients/")?;
        let (_, text) = CLIENTS.iter().find(|(it, _)| Some(*it) == file.strip_suffix('"'))?;
        Some(format!("files.{name} = '''\n{text}'''"))
    };
    scenario.lines().map(|line| embed_line(line).unwrap_or_else(|| line.into()) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_contain_nothing_that_toml_or_placeholders_would_change() {
        for (name, text) in CLIENTS {
            for special in ["'''", "{ip}", "{ip.", "{name}", "{index}", "{peers}", "{needs."] {
                assert!(!text.contains(special), "{name} contains {special}");
            }
        }
    }

    #[test]
    fn shipped_scenarios_copy_no_file() {
        for (name, text) in crate::with_programs().scenarios() {
            assert!(!text.lines().any(|line| line.starts_with("copy")), "{name}");
        }
    }
}
