//! Finds the operation that reads each created resource, and those that destroy other resources.

use super::links::{last_key, scalars};
use super::requests::split_path;
use super::trial::{Created, Sample, Stop, Trial};
use super::{Endpoint, System, to_name};
use crate::programs::{is_same_value, plain_text};
use serde_json::Value;
use std::collections::BTreeMap;

/// How many resources are read again after each operation.
const WATCHED_MAX: usize = 12;
/// The status of a request that has only been accepted for later.
const ACCEPTED: u16 = 202;

/// Returns an id of the same form that is unlikely to exist.
fn unknown_id(id: &Value) -> Value {
    let text = plain_text(id);
    match text.parse::<i64>() {
        Ok(number) => number.wrapping_add(30_000).into(),
        Err(_) => format!(
            "{}{}",
            if text.starts_with('a') { 'b' } else { 'a' },
            text.chars().skip(1).collect::<String>()
        )
        .into(),
    }
}

impl Trial<'_> {
    pub(super) fn add_read_backs(&mut self, system: &mut dyn System) {
        for endpoint in Vec::from_iter(self.producers.iter().map(|it| it.endpoint.clone())) {
            if let Some((writer, expect)) = self.try_reader(system, &endpoint)
                && let Some(writer) = self.working.get_mut(&writer)
            {
                writer.read_back = Some(endpoint.name);
                writer.expect = expect.into_iter().chain(writer.expect.clone()).collect();
            }
        }
    }

    /// If an endpoint reads what another one has created, returns that one's name and `expect`.
    fn try_reader(
        &self,
        system: &mut dyn System,
        endpoint: &Endpoint,
    ) -> Option<(String, BTreeMap<String, String>)> {
        let (reader, (parameters, end)) =
            (&self.working[&endpoint.name], split_path(&endpoint.path));
        let id = match parameters.last() {
            Some((_, name)) if matches!(end, "" | "/") => to_name(name),
            None if reader.args.len() == 1 => reader.args.keys().next()?.clone(),
            _ => return None,
        };
        let (name, _) = reader.args.get(&id)?.source()?;
        let writer = &self.working[name];
        let is_read = reader.is_get() || endpoint.is_grpc() && reader.read_back.is_none();
        let is_reader = self.working.values().any(|it| it.read_back.as_deref() == Some(name));
        if !is_read || !writer.derived || writer.is_get() || is_reader || writer.read_back.is_some()
        {
            return None;
        }
        let mut created = Created::new();
        let first = self.call(system, reader, &mut created);
        // The resource must outlive its first read and the next write.
        self.call(system, writer, &mut created.clone());
        let Sample { mut args, reply } = self.call(system, reader, &mut created);
        let write = created.get(name).filter(|it| it.reply.status != ACCEPTED)?;
        if !first.reply.is_success || !reply.is_success || scalars(&reply.body).is_empty() {
            return None;
        }
        let mut expect = BTreeMap::new();
        for (pointer, value) in scalars(&reply.body).into_iter().filter(|it| !it.0.contains("/0")) {
            let argument = to_name(last_key(&pointer));
            let template = format!("{{{argument}}}");
            if write.args.get(&argument).is_some_and(|it| is_same_value(value, &plain_text(it)))
                && !expect.values().any(|it| *it == template)
            {
                expect.insert(pointer, template);
            }
        }
        args[&id] = unknown_id(&args[&id]);
        let missing = system.send(reader, &args, true);
        let differs =
            |pointer: &String| missing.body.pointer(pointer) != reply.body.pointer(pointer);
        (!missing.is_success || missing.body.is_null() || expect.keys().any(differs))
            .then(|| (name.to_string(), expect))
    }

    /// Creates resources, and returns the name of each one's writer with its read.
    fn create_watched(&self, system: &mut dyn System) -> Vec<(String, Sample)> {
        let readers = self
            .working
            .iter()
            .filter_map(|(name, it)| Some((name, self.working.get(it.read_back.as_ref()?)?)));
        let reads = readers
            .map(|(name, reader)| (name.clone(), self.call(system, reader, &mut Created::new())));
        reads.filter(|it| it.1.reply.is_success).take(WATCHED_MAX).collect()
    }

    /// Reads a watched resource, and returns false if it is gone. Stops expecting changed fields.
    fn is_intact(&mut self, system: &mut dyn System, (name, before): &(String, Sample)) -> bool {
        let reader = self.working.get(name).and_then(|it| self.working.get(it.read_back.as_ref()?));
        let Some(reply) = reader.map(|reader| system.send(reader, &before.args, true)) else {
            return true;
        };
        let exists = reply.is_success && !reply.body.is_null();
        if exists && let Some(writer) = self.working.get_mut(name).filter(|it| it.derived) {
            writer.expect.retain(|pointer, _| {
                reply.body.pointer(pointer) == before.reply.body.pointer(pointer)
            });
        }
        exists
    }

    /// Omits each operation that ends the session, or deletes resources whose ids it did not get.
    pub(super) fn omit_destructive(&mut self, system: &mut dyn System) -> Result<(), Stop> {
        if self.private.is_none() {
            let derived = self.working.values().filter(|it| it.derived && it.fails.is_empty());
            self.private = self.find_private(system, &mut derived.cloned());
        }
        let mut watched = self.create_watched(system);
        for (name, operation) in self.working.clone().into_iter().filter(|it| it.1.derived) {
            self.call(system, &operation, &mut Created::new());
            let mut reason = system.failure().map(|problem| format!("after it, {problem}"));
            if self.check_session(system).is_err() {
                reason.get_or_insert("ends the session".to_string());
            }
            if reason.is_none()
                && !operation.is_get()
                && !watched.iter().all(|it| self.is_intact(system, it))
            {
                // A resource may have expired by itself, so repeat the operation with new ones.
                watched = self.create_watched(system);
                self.call(system, &operation, &mut Created::new());
                let lost = watched.iter().find(|it| !self.is_intact(system, it));
                reason = lost.map(|(writer, _)| format!("deletes what `{writer}` has created"));
            }
            if let Some(reason) = reason {
                self.omit_and_recover(system, &name, &reason)?;
                watched = self.create_watched(system);
            }
        }
        Ok(())
    }
}
