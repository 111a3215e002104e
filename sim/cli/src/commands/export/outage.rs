//! Writes the `docker compose` commands that repeat an outage.

use crate::output::formatting::shell_quote;
use squall_experiments::recipe::{OutageAction, OutageRecipe};

const NETWORK: &str =
    "network=$(docker compose config --format json | jq -r .networks.default.name)";

pub(super) fn write_commands(outage: &OutageRecipe) -> String {
    let services = Vec::from_iter(outage.kinds.iter().map(|kind| shell_quote(kind))).join(" ");
    let sleep = format!("sleep {}", outage.length.as_nanos().div_ceil(1_000_000_000));
    let for_each = |command: &str| {
        format!(
            "for service in {services}; do\n  \
               for id in $(docker compose ps --quiet \"$service\"); do\n    \
                 docker network {command} \"$network\" \"$id\"\n  \
               done\n\
             done"
        )
    };
    let commands = match outage.action {
        OutageAction::Kill => [
            format!("docker compose kill {services}"),
            sleep,
            format!("docker compose start {services}"),
        ]
        .join("\n"),
        OutageAction::Erase => format!(
            "docker compose rm --stop --force --volumes {services}\n\
             # Remove any named volume of it too.\n\
             docker compose up --detach --no-deps {services}"
        ),
        OutageAction::Move => format!(
            "{sleep}\n# Docker may assign the same address again; check that it has not.\n\
             docker compose up --detach --no-deps --force-recreate {services}"
        ),
        OutageAction::Disconnect => {
            let reconnect = for_each("connect --alias \"$service\"");
            [NETWORK.to_string(), for_each("disconnect"), sleep, reconnect].join("\n")
        }
    };
    format!(
        "docker compose up --detach --wait\n# Send some requests, and see that they work.\n\
         {commands}\n\
         # Wait a few minutes, and send the requests of the message above.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::units::Span;

    #[test]
    fn names_of_services_stay_single_words() {
        let kinds = vec!["db".to_string(), "a;b".to_string()];
        let outage = OutageRecipe { action: OutageAction::Kill, kinds, length: Span::secs(150) };
        let expected = "docker compose kill db 'a;b'\nsleep 150\ndocker compose start db 'a;b'\n";
        assert!(write_commands(&outage).contains(expected), "{}", write_commands(&outage));
    }
}
