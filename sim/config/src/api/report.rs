//! Turns a finished trial into settings, and into lines for the user.

use super::schema::entries;
use super::trial::{Omission, Trial};
use crate::programs::Declaration;
use serde_json::{Map, Value, json};
use squall_engine::scenario::error::closest_match;

const ADVICE: [&str; 3] = [
    "  to override an argument: --set 'config.operations.NAME.args.ARG.choice=[VALUE]'",
    "  to take it from a result: --set config.operations.NAME.args.ARG.result=OTHER/POINTER",
    "  to exclude an operation: --set config.operations.NAME.skip=true",
];

impl Trial<'_> {
    /// Rejects an entry of `config.operations` that is neither complete nor part of a description.
    pub(super) fn check_overrides(&self) -> Result<(), String> {
        let names = self.endpoints.iter().map(|it| it.name.as_str());
        for (name, table) in entries(self.overrides) {
            if ["http", "grpc", "model"].iter().all(|key| table[key].is_null())
                && !names.clone().any(|it| it == name)
            {
                let hint = closest_match(name, names).map(|it| format!("; did you mean `{it}`?"));
                return Err(format!(
                    "`config.operations.{name}` has no request, and no description has that name{}",
                    hint.unwrap_or_default()
                ));
            }
        }
        Ok(())
    }

    /// Returns the keys to add to `[config]`. Omitted operations are there with `skip`, for
    /// editing.
    pub fn to_config(&self) -> Value {
        let (kind, port) = self.default_server.split_once(':').unwrap_or_default();
        let port: u16 = port.parse().unwrap_or_default();
        let is_default = self.config.asks.as_ref().is_none_or(|it| it == kind)
            && self.config.port.is_none_or(|it| it == port);
        let omitted = self
            .omitted
            .iter()
            .map(|(name, it)| (name.clone(), Declaration { skip: true, ..it.declaration.clone() }));
        let mut operations = Map::new();
        for (name, mut declaration) in self.working.clone().into_iter().chain(omitted) {
            let own = &self.overrides[&name];
            declaration.server.take_if(|it| is_default && *it == self.default_server);
            declaration.args.retain(|name, _| own["args"][name].is_null());
            let mut table = json!(declaration);
            if let Value::Object(table) = &mut table {
                table.retain(|key, _| {
                    own[key].is_null() || declaration.derived && own[key].is_object()
                });
            }
            operations.insert(name, table);
        }
        let mut config =
            json!({ "client": "http", "asks": kind, "port": port, "operations": operations });
        let protos = self.config.proto_entries();
        if !protos.is_empty() {
            config["protos"] = protos.into();
        }
        config
    }

    /// Describes the omitted endpoints. Many with the same reason, such as a 401, share a line.
    fn list_omitted(&self, has_succeeded: bool) -> Vec<String> {
        const SEPARATE_MAX: usize = 3;
        let all = self.endpoints.iter().filter_map(|it| Some((it, self.omitted.get(&it.name)?)));
        let mut all = Vec::from_iter(all.filter(|it| it.1.has_succeeded == has_succeeded));
        all.sort_by_key(|it| &it.1.reason);
        let mut lines = Vec::new();
        for group in all.chunk_by(|one, other| one.1.reason == other.1.reason) {
            if group.len() > SEPARATE_MAX {
                let names = Vec::from_iter(group.iter().map(|it| it.0.name.as_str())).join(", ");
                lines.push(format!("{names}: {}", group[0].1.reason));
                continue;
            }
            for (endpoint, Omission { declaration, reason, .. }) in group {
                let names = Vec::from_iter(declaration.args.keys().map(String::as_str)).join(", ");
                let label = if names.is_empty() { "" } else { "; args: " };
                lines.push(format!(
                    "{} ({}{label}{names}): {reason}",
                    endpoint.name,
                    endpoint.line()
                ));
            }
        }
        lines
    }

    pub fn report(&self) -> Vec<String> {
        let steps = Vec::from_iter(
            self.config
                .session
                .iter()
                .flat_map(|it| it.steps())
                .filter_map(|it| self.working.get(it)),
        );
        // Of the hand-written operations, only those of the session have run.
        let is_tried = |it: &&super::Endpoint| {
            !self.is_skipped(it)
                && (!self.is_replaced(it) || steps.iter().any(|step| step.line() == it.line()))
        };
        let succeeded = self
            .endpoints
            .iter()
            .filter(is_tried)
            .filter(|it| self.omitted.get(&it.name).is_none_or(|it| it.has_succeeded))
            .count();
        let checked = self
            .working
            .iter()
            .filter(|it| it.1.read_back.as_ref().is_some_and(|it| !it.is_empty()));
        let checked = Vec::from_iter(checked.map(|it| it.0.as_str())).join(", ");
        let mut lines = vec![
            format!("{succeeded} of {} operations succeed without faults", self.endpoints.len()),
            format!(
                "  read back: {}",
                if checked.is_empty() { "nothing, so lost writes go unnoticed" } else { &checked }
            ),
        ];
        let posts =
            self.working.iter().filter(|it| it.1.derived && it.1.line().starts_with("POST "));
        let unchecked =
            Vec::from_iter(posts.filter(|it| it.1.read_back.is_none()).map(|it| &**it.0));
        lines.extend(
            unchecked.first().map(|_| format!("  not read back: {}", unchecked.join(", "))),
        );
        lines.extend(self.list_omitted(true).iter().map(|it| format!("  left out: {it}")));
        lines.extend(self.list_omitted(false).iter().map(|it| format!("  never succeeded: {it}")));
        if !self.omitted.is_empty() {
            lines.extend(ADVICE.map(String::from));
            lines.extend(
                self.config
                    .session
                    .is_none()
                    .then(|| "  to log in, see `squall help guide api`".to_string()),
            );
        }
        lines
    }
}
