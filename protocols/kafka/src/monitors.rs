//! Kafka's cluster-wide properties. Most are checked at the end of a run by comparing the records
//! that clients sent, the partition logs and the records that consumers processed.

use super::consumer::{ConsumedRecord, PROCESSED_LOG};
use super::log::{EntryPayload, Epoch, Partition};
use super::{
    Broker, DUPLICATE_RECORDS, Kafka, LOST_RECORDS, Member, REPROCESSED_RECORDS, SKIPPED_RECORDS,
};
use squall::check_histories::{
    KafkaAnomaly, KafkaAnswer, KafkaFinding, KafkaOp, KafkaReport, KafkaStep, KafkaStepResult,
    check_kafka_history,
};
use squall::models::Datum;
use squall::prelude::*;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<Kafka>;
type SendHistory = HistoryOf<Kafka>;
/// The offsets and values returned by one poll, grouped by key.
type PollResult = BTreeMap<u32, Vec<(u64, Datum)>>;

pub(super) fn properties() -> Properties<Kafka> {
    let mut committed = CommittedEntries::default();
    let reports = Rc::new(ReportCache::default());
    let [kept_reports, processed_reports, duplicate_reports, order_reports] =
        [(); 4].map(|()| Rc::clone(&reports));
    Properties::none()
        .always(
            "committed-stays",
            "No replica truncates a committed entry.",
            move |world, moment| committed.check_truncations(world, moment),
        )
        .always_at_end(
            "records-kept",
            "An acknowledged record stays in its partition.",
            move |world, history| {
                let report = kept_reports.partitions_report(world, history);
                check_findings(history, report, is_lost_write, |finding| {
                    let send = describe_acknowledged_send(history, finding);
                    ("lost", format!("{send}, but is missing from its partition"))
                })
            },
        )
        .always_at_end(
            "records-worked-on",
            "The group skips no acknowledged record.",
            move |world, history| {
                let first_offsets = first_processed_offsets(world);
                let report = processed_reports.polls_report(world, history);
                check_findings(history, report, is_lost_write, |finding| {
                    describe_skipped_record(history, finding, &first_offsets)
                })
            },
        )
        .always_at_end("records-once", "No record is written twice.", move |world, history| {
            check_anomalies(duplicate_reports.combined_report(world, history), history, |kind| {
                kind == KafkaAnomaly::Duplicate
            })
        })
        .always_at_end(
            "records-in-order",
            "A partition has one record at each offset, in the order in which they were sent, and \
             polls return them in that order.",
            move |world, history| {
                check_anomalies(order_reports.combined_report(world, history), history, |kind| {
                    kind != KafkaAnomaly::LostWrite
                })
            },
        )
        .sometimes(
            "not-enough-replicas",
            "A leader refuses a record because fewer than `min_insync_replicas` are in sync.",
            has_refused_record,
        )
        .eventually("caught-up", "The group has processed every committed record.", |world, _| {
            describe_group_lag(world).is_none()
        })
        .explain_failure(|world| {
            describe_group_lag(world).unwrap_or_else(|| "the group never caught up".to_string())
        })
        .measure_at_end(move |world, ops, gauge| record_measures(&reports, world, ops, gauge))
}

fn has_refused_record(world: Cluster<'_>, moment: Moment) -> bool {
    let node = moment.node_at_rest(world);
    matches!(node, Some((_, Member::Broker(broker))) if broker.has_refused_record)
}

/// Returns the reason code and the message for an acknowledged record that the group never polled.
fn describe_skipped_record(
    history: &SendHistory,
    finding: &KafkaFinding,
    first_offsets: &BTreeMap<u32, u64>,
) -> (&'static str, String) {
    let is_older = acknowledged_offset(history, finding)
        .is_some_and(|(key, offset)| first_offsets.get(&key).is_none_or(|first| offset < *first));
    let (reason, explanation) = if is_older {
        ("older-than-the-group", "the group started at a later offset")
    } else {
        ("passed-over", "the group skipped it")
    };
    (reason, format!("{}, and {explanation}", describe_acknowledged_send(history, finding)))
}

/// Checker reports for the end of a run. Each report is computed once and shared by several
/// properties.
#[derive(Default)]
struct ReportCache {
    partitions: OnceCell<KafkaReport>,
    polls: OnceCell<KafkaReport>,
    both: OnceCell<KafkaReport>,
}

impl ReportCache {
    fn partitions_report(&self, world: Cluster<'_>, history: &SendHistory) -> &KafkaReport {
        self.partitions
            .get_or_init(|| check_sends_and_polls(history, [read_committed_records(world)]))
    }

    fn polls_report(&self, world: Cluster<'_>, history: &SendHistory) -> &KafkaReport {
        self.polls.get_or_init(|| check_sends_and_polls(history, consumer_polls(world)))
    }

    fn combined_report(&self, world: Cluster<'_>, history: &SendHistory) -> &KafkaReport {
        self.both.get_or_init(|| {
            check_sends_and_polls(
                history,
                consumer_polls(world).into_iter().chain([read_committed_records(world)]),
            )
        })
    }
}

fn record_measures(
    reports: &ReportCache,
    world: Cluster<'_>,
    history: &SendHistory,
    gauge: &mut Gauge,
) {
    let count = |report: &KafkaReport, kind| {
        report.findings.iter().filter(|finding| finding.kind == kind).count() as u64
    };
    gauge.count(
        LOST_RECORDS,
        count(reports.partitions_report(world, history), KafkaAnomaly::LostWrite),
    );
    gauge.count(
        SKIPPED_RECORDS,
        count(reports.polls_report(world, history), KafkaAnomaly::LostWrite),
    );
    gauge.count(
        DUPLICATE_RECORDS,
        count(reports.partitions_report(world, history), KafkaAnomaly::Duplicate),
    );
    let processed: Vec<u64> =
        processed_records(world).map(|(_, processed)| processed.value).collect();
    let distinct: BTreeSet<&u64> = processed.iter().collect();
    gauge.count(REPROCESSED_RECORDS, (processed.len() - distinct.len()) as u64);
}

/// Returns the brokers that are at rest, meaning that they have no pending effects.
fn brokers_at_rest<'a>(world: Cluster<'a>) -> impl Iterator<Item = &'a Broker> {
    at_rest(world).filter_map(|(_, member)| match member {
        Member::Broker(broker) => Some(&**broker),
        _ => None,
    })
}

/// Returns all committed records, as a consumer reading from offset 0 would see them.
fn read_committed_records(world: Cluster<'_>) -> PollResult {
    let mut read = PollResult::new();
    for partition in (0..world.config().partitions.get()).map(Partition) {
        let committed =
            brokers_at_rest(world).find_map(|broker| broker.committed_entries(partition));
        for (offset, entry) in (0..).zip(committed.unwrap_or_default()) {
            if let EntryPayload::Record { key, value } = entry.content {
                read.entry(key).or_default().push((offset, Datum::from(value)));
            }
        }
    }
    read
}

/// Returns every processed record together with the node index of its consumer.
fn processed_records(world: Cluster<'_>) -> impl Iterator<Item = (u32, ConsumedRecord)> {
    let list = |index| world.disk(NodeId::node(index)).durable_log::<ConsumedRecord>(PROCESSED_LOG);
    (0..world.size())
        .flat_map(move |index| list(index).into_iter().map(move |record| (index, record)))
}

/// Returns the processed records, grouped by the poll that returned them.
fn consumer_polls(world: Cluster<'_>) -> Vec<PollResult> {
    let mut polls: BTreeMap<(u32, (u32, u32)), PollResult> = BTreeMap::new();
    for (consumer, ConsumedRecord { poll, offset, key, value }) in processed_records(world) {
        let poll = polls.entry((consumer, poll)).or_default();
        poll.entry(key).or_default().push((offset, Datum::from(value)));
    }
    polls.into_values().collect()
}

/// Runs the Kafka checker on the clients' sends followed by the given consumer polls.
fn check_sends_and_polls(
    history: &SendHistory,
    polls: impl IntoIterator<Item = PollResult>,
) -> KafkaReport {
    let mut combined = history.clone();
    let mut at = u64::MAX / 2;
    let mut add = |step: KafkaStep, result: KafkaStepResult| {
        at += 2;
        combined.complete(u32::MAX, KafkaOp(vec![step]), KafkaAnswer(vec![result]), at, at + 1);
    };
    add(KafkaStep::Subscribe(Vec::new()), KafkaStepResult::Assigned);
    for poll in polls {
        let logs = poll.into_iter().map(|(key, log)| (Datum::from(u64::from(key)), log)).collect();
        add(KafkaStep::Poll, KafkaStepResult::Polled(logs));
    }
    check_kafka_history(&combined)
}

fn is_lost_write(kind: KafkaAnomaly) -> bool {
    kind == KafkaAnomaly::LostWrite
}

/// Describes the acknowledged send that a finding refers to.
fn describe_acknowledged_send(history: &SendHistory, finding: &KafkaFinding) -> String {
    let call = &history.operations[finding.operations[0].get()];
    let response = call.answer().map_or_else(String::new, ToString::to_string);
    format!("{}'s `{}` was acknowledged {response}", call.process, call.operation)
}

/// Returns the key and offset of the send that a finding refers to, if the offset was acknowledged.
fn acknowledged_offset(history: &SendHistory, finding: &KafkaFinding) -> Option<(u32, u64)> {
    let call = &history.operations[finding.operations[0].get()];
    match (call.operation.0.first()?, call.answer()?.0.first()?) {
        (KafkaStep::Send { key, .. }, KafkaStepResult::Sent(offset)) => {
            Some((key.number()? as u32, (*offset)?))
        }
        _ => None,
    }
}

/// Returns the lowest offset that the group has processed for each key.
fn first_processed_offsets(world: Cluster<'_>) -> BTreeMap<u32, u64> {
    let mut first = BTreeMap::new();
    for (_, ConsumedRecord { key, offset, .. }) in processed_records(world) {
        first
            .entry(key)
            .and_modify(|lowest: &mut u64| *lowest = offset.min(*lowest))
            .or_insert(offset);
    }
    first
}

/// Fails on the first finding of a selected kind, using the checker's own description.
fn check_anomalies(
    report: &KafkaReport,
    history: &SendHistory,
    is_selected: impl Fn(KafkaAnomaly) -> bool,
) -> Result<(), PropertyFailure> {
    check_findings(history, report, is_selected, |finding| {
        (finding.kind.name(), finding.problem().to_string())
    })
}

/// Fails on the first finding of a selected kind, with the client operations involved as witnesses.
fn check_findings(
    history: &SendHistory,
    report: &KafkaReport,
    is_selected: impl Fn(KafkaAnomaly) -> bool,
    describe: impl Fn(&KafkaFinding) -> (&'static str, String),
) -> Result<(), PropertyFailure> {
    let mut found = report.findings.iter().filter(|finding| is_selected(finding.kind));
    let Some(first) = found.next() else { return Ok(()) };
    let more = match found.count() {
        0 => String::new(),
        count => format!("; {count} more like it"),
    };
    let calls = first.operations.iter().filter_map(|index| history.operations.get(index.get()));
    let events = calls.flat_map(|call| [Some(call.invoked), call.completed()]);
    let (reason, message) = describe(first);
    let failure = PropertyFailure::new(reason, format!("{message}{more}."));
    Err(failure.with_witnesses(events.flatten().map(EventId)))
}

/// The epoch of each committed entry, and the event at which the commit was observed.
#[derive(Default)]
struct CommittedEntries(BTreeMap<Partition, Vec<(Epoch, EventId)>>);

impl CommittedEntries {
    fn check_truncations(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
    ) -> Result<(), PropertyFailure> {
        let Some((id, Member::Broker(broker))) = moment.node_at_rest(world) else { return Ok(()) };
        for (partition, first) in &broker.truncations {
            let known = self.0.get(partition).and_then(|log| log.get(first.offset as usize));
            if let Some((_, event)) = known.filter(|(epoch, _)| *epoch == first.epoch) {
                let (name, offset) = (world.name(id), first.offset);
                let message = format!(
                    "{name} truncated offset {offset} of {partition}, committed at {event}."
                );
                return Err(
                    PropertyFailure::new("committed-cut-off", message).with_witnesses([*event])
                );
            }
        }
        for partition in broker.replicas.keys() {
            let Some(committed) = broker.committed_entries(*partition) else { continue };
            let known = self.0.entry(*partition).or_default();
            let new = committed.iter().skip(known.len());
            known.extend(new.map(|entry| (entry.epoch, world.event())));
        }
        Ok(())
    }
}

/// Describes how the group is lagging, or returns `None` if it has processed every committed
/// record.
fn describe_group_lag(world: Cluster<'_>) -> Option<String> {
    (0..world.config().partitions.get()).map(Partition).find_map(|partition| {
        let Some(committed) =
            brokers_at_rest(world).find_map(|broker| broker.committed_entries(partition))
        else {
            return Some(format!("{partition} has no leader"));
        };
        let processed = at_rest(world).filter_map(|(_, member)| match member {
            Member::Consumer(consumer) => consumer.processed_offset(partition),
            _ => None,
        });
        let (processed, total) = (processed.max(), committed.len() as u64);
        match processed {
            Some(processed) if processed >= total => None,
            Some(processed) => {
                Some(format!("{processed} of {total} records of {partition} are processed"))
            }
            None => Some(format!("no consumer has processed its polls of {partition}")),
        }
    })
}
