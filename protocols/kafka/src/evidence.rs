//! Explains the findings of the end-of-run checks with the events that caused them.

use super::group_timeline::GroupTimeline;
use super::log_timeline::{Append, LogTimeline};
use super::monitors::{Cluster, Explanation, SendHistory};
use squall::check_histories::{KafkaAnomaly, KafkaFinding, KafkaStep, KafkaStepResult};
use squall::prelude::*;
use squall::sorted::sort_small_by_key;
use std::collections::BTreeMap;

/// What the brokers and consumers did during a run.
#[derive(Default)]
pub(super) struct Evidence {
    pub(super) logs: LogTimeline,
    pub(super) group: GroupTimeline,
}

/// A client's send of one record.
#[derive(Clone, Copy)]
pub(super) struct SentRecord {
    pub(super) key: u32,
    pub(super) value: u64,
    /// The offset in the acknowledgement.
    pub(super) offset: Option<u64>,
    invoked: EventId,
    completed: Option<EventId>,
}

/// A record that a client, a consumer or the final log has at an offset.
#[derive(Clone, Copy)]
pub(super) struct Sighting {
    pub(super) key: u32,
    pub(super) offset: u64,
    pub(super) value: u64,
}

impl SentRecord {
    /// Returns the send at `index` in the history.
    pub(super) fn at(history: &SendHistory, index: usize) -> Option<SentRecord> {
        let call = history.operations.get(index)?;
        let KafkaStep::Send { key, value } = call.operation.0.first()? else { return None };
        let offset = match call.answer().and_then(|answer| answer.0.first()) {
            Some(KafkaStepResult::Sent(offset)) => *offset,
            _ => None,
        };
        Some(SentRecord {
            key: key.number()? as u32,
            value: value.number()?,
            offset,
            invoked: EventId(call.invoked),
            completed: call.completed().map(EventId),
        })
    }

    /// Returns the sends among the operations of a finding.
    pub(super) fn in_finding(history: &SendHistory, finding: &KafkaFinding) -> Vec<SentRecord> {
        finding.operations.iter().filter_map(|it| SentRecord::at(history, it.get())).collect()
    }

    pub(super) fn all(history: &SendHistory) -> impl Iterator<Item = SentRecord> {
        (0..history.operations.len()).filter_map(|index| SentRecord::at(history, index))
    }

    /// Returns the acknowledgement, or the invocation if there is none.
    fn event(&self) -> EventId {
        self.completed.unwrap_or(self.invoked)
    }
}

impl Evidence {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.logs.observe(world, moment);
        self.group.observe(world, moment);
    }

    /// Explains why an acknowledged record is not in its partition.
    pub(super) fn explain_lost(&self, world: Cluster<'_>, sent: SentRecord) -> Explanation {
        let append = self.logs.find_append(sent.value, sent.offset);
        let mut text = describe_acknowledgement(sent, append);
        let mut witnesses = vec![sent.event()];
        let Some(append) = append else { return (format!("{text}, but is missing"), witnesses) };
        let brokers = self.logs.brokers_with(&append, sent.event());
        text += &match brokers.len() {
            1 => format!(", when only {} had it ({})", world.name(append.broker), append.event),
            count => format!(", when {count} brokers had it (first at {})", append.event),
        };
        text += ", but is missing";
        witnesses.insert(0, append.event);
        if let Some((loss, events)) = self.logs.explain_loss(world, &append) {
            text += &format!(": {loss}");
            witnesses.extend(events);
        }
        (text, witnesses)
    }

    /// Explains why the group never processed an acknowledged record.
    pub(super) fn explain_skipped(&self, world: Cluster<'_>, sent: SentRecord) -> Explanation {
        let append = self.logs.find_append(sent.value, sent.offset);
        let mut text = format!("{}, but never processed", describe_acknowledgement(sent, append));
        let mut witnesses = vec![sent.event()];
        let cause = append.and_then(|append| {
            let loss = self.logs.explain_loss(world, &append);
            loss.or_else(|| self.group.explain_skip(world, append.partition, append.offset))
        });
        if let Some((cause, events)) = cause {
            text += &format!(". {cause}");
            witnesses.extend(events);
        }
        (text, witnesses)
    }

    /// Explains a record that is duplicated, overwritten or out of order.
    pub(super) fn explain_anomaly(
        &self,
        world: Cluster<'_>,
        history: &SendHistory,
        (finding, sightings): (&KafkaFinding, &[Sighting]),
    ) -> Explanation {
        let pair = match finding.kind {
            KafkaAnomaly::Duplicate => find_pair(sightings, |it| (it.value, it.offset)),
            KafkaAnomaly::InconsistentOffsets => {
                find_pair(sightings, |it| ((it.key, it.offset), it.value))
            }
            _ => None,
        };
        let sends = SentRecord::in_finding(history, finding);
        let records: Vec<(u64, Option<u64>)> = match pair {
            Some(pair) => pair.iter().map(|it| (it.value, Some(it.offset))).collect(),
            None => sends.iter().map(|sent| (sent.value, sent.offset)).collect(),
        };
        let appends = records.iter().filter_map(|(value, offset)| {
            let sent = SentRecord::all(history).find(|sent| sent.value == *value)?;
            Some((sent, self.logs.find_append(*value, *offset)?))
        });
        let mut appends: Vec<(SentRecord, Append)> = appends.collect();
        sort_small_by_key(&mut appends, |(_, append)| append.event);
        let [(first_sent, first), (second_sent, second)] = appends[..] else {
            return (finding.problem().to_string(), sends.iter().map(SentRecord::event).collect());
        };
        let describe = |sent: SentRecord, append: Append| {
            format!(
                "{} appended record {} (sent at {}) to {} at offset {} at {}",
                world.name(append.broker),
                sent.value,
                sent.invoked,
                append.partition,
                append.offset,
                append.event
            )
        };
        let mut text = describe(first_sent, first);
        let mut witnesses = vec![first_sent.invoked, first.event, second.event];
        if first_sent.value == second_sent.value {
            let Append { broker, offset, event, .. } = second;
            let name = world.name(broker);
            text += &format!(", and {name} appended it again at offset {offset} at {event}");
        } else if first.offset == second.offset {
            let Append { broker, event, .. } = second;
            let (name, value) = (world.name(broker), second_sent.value);
            text += &format!(", and {name} put {value} at that offset at {event}");
            if let Some((loss, events)) = self.logs.explain_loss(world, &first) {
                text += &format!(". The first was lost: {loss}");
                witnesses.extend(events);
            }
        } else {
            text = format!("{}: {text}, and {}", finding.problem(), describe(second_sent, second));
            witnesses.insert(1, second_sent.invoked);
        }
        (text, witnesses)
    }
}

fn describe_acknowledgement(sent: SentRecord, append: Option<Append>) -> String {
    let place = append.map(|append| format!(" (offset {} of {})", append.offset, append.partition));
    let (value, event) = (sent.value, sent.event());
    format!("Record {value}{} was acknowledged at {event}", place.unwrap_or_default())
}

/// Returns the first two sightings for which `split` returns equal keys and different values.
fn find_pair<K: Ord>(
    sightings: &[Sighting],
    split: impl Fn(&Sighting) -> (K, u64),
) -> Option<[Sighting; 2]> {
    let mut first = BTreeMap::new();
    sightings.iter().find_map(|sighting| {
        let (key, value) = split(sighting);
        let (known, other) = *first.entry(key).or_insert((value, *sighting));
        (known != value).then_some([other, *sighting])
    })
}
