//! Kafka's cluster-wide properties. Most are checked at the end of a run by comparing the records
//! that clients sent, the partition logs and the records that consumers processed.

use super::consumer::{ConsumedRecord, PROCESSED_LOG};
use super::evidence::{Evidence, SentRecord, Sighting};
use super::log::{Entry, EntryPayload, Epoch, Partition};
use super::{
    Broker, DUPLICATE_RECORDS, Kafka, LOST_RECORDS, Member, REPROCESSED_RECORDS, SKIPPED_RECORDS,
};
use squall::check_histories::{
    KafkaAnomaly, KafkaAnswer, KafkaFinding, KafkaOp, KafkaReport, KafkaStep, KafkaStepResult,
    check_kafka_history,
};
use squall::models::Datum;
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

pub(super) type Cluster<'a> = &'a dyn World<Kafka>;
pub(super) type SendHistory = HistoryOf<Kafka>;
/// A text without a final full stop, and the events that it cites. The last event did the damage.
pub(super) type Explanation = (String, Vec<EventId>);
/// The offsets and values returned by one poll, grouped by key.
type PollResult = VecMap<u32, Vec<(u64, Datum)>>;

pub(super) fn properties() -> Properties<Kafka> {
    let mut committed = CommittedEntries::default();
    let checks = Rc::new(FinalChecks::default());
    let [observed, truncated, kept, processed, once, in_order, lagging] =
        [(); 7].map(|()| Rc::clone(&checks));
    Properties::none()
        .observe(move |world, moment| observed.evidence.borrow_mut().observe(world, moment))
        .always(
            "committed-stays",
            "No replica truncates a committed entry.",
            move |world, moment| committed.check_truncations(world, moment, &truncated.evidence),
        )
        .always_at_end(
            "records-kept",
            "An acknowledged record stays in its partition.",
            move |world, history| kept.check_kept(world, history),
        )
        .always_at_end(
            "records-worked-on",
            "The group skips no acknowledged record.",
            move |world, history| processed.check_processed(world, history),
        )
        .always_at_end("records-once", "No record is written twice.", move |world, history| {
            once.check_anomalies(world, history, |kind| kind == KafkaAnomaly::Duplicate)
        })
        .always_at_end(
            "records-in-order",
            "A partition has one record at each offset, in the order in which they were sent, and \
             polls return them in that order.",
            move |world, history| {
                in_order.check_anomalies(world, history, |kind| kind != KafkaAnomaly::LostWrite)
            },
        )
        .sometimes(
            "not-enough-replicas",
            "A leader refuses a record because fewer than `min_insync_replicas` are in sync.",
            has_refused_record,
        )
        .eventually("caught-up", "The group has processed every committed record.", |world, _| {
            find_group_lag(world).is_none()
        })
        .explain_with_witnesses(move |world| explain_group_lag(world, &lagging.evidence.borrow()))
        .measure_at_end(move |world, ops, gauge| {
            record_measures(&checks.reports, world, ops, gauge)
        })
}

fn has_refused_record(world: Cluster<'_>, moment: Moment) -> bool {
    let node = moment.node_at_rest(world);
    matches!(node, Some((_, Member::Broker(broker))) if broker.has_refused_record)
}

/// The state that the end-of-run checks share.
#[derive(Default)]
struct FinalChecks {
    reports: ReportCache,
    evidence: RefCell<Evidence>,
}

impl FinalChecks {
    fn check_kept(&self, world: Cluster<'_>, history: &SendHistory) -> Result<(), PropertyFailure> {
        check_findings(self.reports.partitions_report(world, history), is_lost_write, |finding| {
            let sent = *SentRecord::in_finding(history, finding).first()?;
            Some(("lost", self.evidence.borrow().explain_lost(world, sent)))
        })
    }

    fn check_processed(
        &self,
        world: Cluster<'_>,
        history: &SendHistory,
    ) -> Result<(), PropertyFailure> {
        check_findings(self.reports.polls_report(world, history), is_lost_write, |finding| {
            let sent = *SentRecord::in_finding(history, finding).first()?;
            let first = first_processed_offsets(world).get(&sent.key).copied();
            let is_older = sent.offset.is_some_and(|it| first.is_none_or(|first| it < first));
            let reason = if is_older { "older-than-the-group" } else { "passed-over" };
            Some((reason, self.evidence.borrow().explain_skipped(world, sent)))
        })
    }

    fn check_anomalies(
        &self,
        world: Cluster<'_>,
        history: &SendHistory,
        is_selected: impl Fn(KafkaAnomaly) -> bool,
    ) -> Result<(), PropertyFailure> {
        check_findings(self.reports.combined_report(world, history), is_selected, |finding| {
            let (evidence, sightings) = (self.evidence.borrow(), sightings(world, history));
            let explanation = evidence.explain_anomaly(world, history, (finding, &sightings));
            Some((finding.kind.name(), explanation))
        })
    }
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

/// Returns the latest epoch in which a broker at rest leads `partition`, and the entries that this
/// broker knows to be committed. A leader that hangs or is cut off does not learn of its successor.
fn latest_leader_log<'a>(world: Cluster<'a>, partition: Partition) -> Option<(Epoch, &'a [Entry])> {
    let logs = brokers_at_rest(world).filter_map(|broker| {
        Some((broker.replicas.get(&partition)?.state.epoch, broker.committed_entries(partition)?))
    });
    logs.max_by_key(|(epoch, _)| *epoch)
}

/// Returns true if a broker or the controller knows of a later epoch of `partition`.
fn is_superseded(world: Cluster<'_>, partition: Partition, epoch: Epoch) -> bool {
    at_rest(world).any(|(_, member)| {
        let state = match member {
            Member::Controller(controller) => controller.metadata.partition_state(partition),
            Member::Broker(broker) => broker.metadata.partition_state(partition),
            Member::Producer(_) | Member::Consumer(_) => None,
        };
        state.is_some_and(|state| state.epoch > epoch)
    })
}

/// Returns all committed records, as a consumer reading from offset 0 would see them.
fn read_committed_records(world: Cluster<'_>) -> PollResult {
    let mut read = PollResult::new();
    for partition in (0..world.config().partitions.get()).map(Partition) {
        let (_, committed) = latest_leader_log(world, partition).unwrap_or_default();
        for (offset, entry) in (0..).zip(committed) {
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
    let mut polls: VecMap<(u32, (u32, u32)), PollResult> = VecMap::new();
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

/// Returns the offsets at which clients, consumers and the final logs have each record.
fn sightings(world: Cluster<'_>, history: &SendHistory) -> Vec<Sighting> {
    let acknowledged = SentRecord::all(history)
        .filter_map(|it| Some(Sighting { key: it.key, offset: it.offset?, value: it.value }));
    let processed = processed_records(world)
        .map(|(_, ConsumedRecord { key, offset, value, .. })| Sighting { key, offset, value });
    let stored = read_committed_records(world).into_iter().flat_map(|(key, log)| {
        log.into_iter().filter_map(move |(offset, value)| {
            Some(Sighting { key, offset, value: value.number()? })
        })
    });
    acknowledged.chain(processed).chain(stored).collect()
}

/// Returns the lowest offset that the group has processed for each key.
fn first_processed_offsets(world: Cluster<'_>) -> VecMap<u32, u64> {
    let mut first = VecMap::new();
    for (_, ConsumedRecord { key, offset, .. }) in processed_records(world) {
        first
            .entry(key)
            .and_modify(|lowest: &mut u64| *lowest = offset.min(*lowest))
            .or_insert(offset);
    }
    first
}

/// Fails on the first finding of a selected kind. `explain` returns the reason code and the
/// explanation, or `None` to use those of the checker.
fn check_findings(
    report: &KafkaReport,
    is_selected: impl Fn(KafkaAnomaly) -> bool,
    explain: impl Fn(&KafkaFinding) -> Option<(&'static str, Explanation)>,
) -> Result<(), PropertyFailure> {
    let mut found = report.findings.iter().filter(|finding| is_selected(finding.kind));
    let Some(first) = found.next() else { return Ok(()) };
    let more = match found.count() {
        0 => String::new(),
        count => format!(" {count} more like it."),
    };
    let (reason, (message, witnesses)) = explain(first)
        .unwrap_or_else(|| (first.kind.name(), (first.problem().to_string(), Vec::new())));
    Err(PropertyFailure::new(reason, format!("{message}.{more}")).with_witnesses(witnesses))
}

/// The epoch of each committed entry, and the event at which the commit was observed.
#[derive(Default)]
struct CommittedEntries(VecMap<Partition, Vec<(Epoch, EventId)>>);

impl CommittedEntries {
    fn check_truncations(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
        evidence: &RefCell<Evidence>,
    ) -> Result<(), PropertyFailure> {
        let Some((id, Member::Broker(broker))) = moment.node_at_rest(world) else { return Ok(()) };
        for (partition, first) in &broker.truncations {
            let known = self.0.get(partition).and_then(|log| log.get(first.offset as usize));
            if let Some((_, event)) = known.filter(|(epoch, _)| *epoch == first.epoch) {
                let (name, offset, now) = (world.name(id), first.offset, world.event());
                let (details, mut witnesses) =
                    evidence.borrow().logs.explain_truncation(world, (id, *partition), offset);
                let message = format!(
                    "Offset {offset} of {partition} was committed at {event}, but {name} truncated \
                     it at {now}.{details}"
                );
                witnesses.push(*event);
                sort_small(&mut witnesses);
                let failure = PropertyFailure::new("committed-cut-off", message);
                return Err(failure.with_witnesses(witnesses));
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

/// The way in which the group is behind in a partition.
enum Lag {
    NoLeader,
    /// `processed` is `None` if no consumer has processed all that it has polled.
    Behind {
        processed: Option<u64>,
        total: u64,
    },
}

/// Returns a partition with a committed record that the group has not processed.
fn find_group_lag(world: Cluster<'_>) -> Option<(Partition, Lag)> {
    (0..world.config().partitions.get()).map(Partition).find_map(|partition| {
        let Some((_, committed)) = latest_leader_log(world, partition)
            .filter(|(epoch, _)| !is_superseded(world, partition, *epoch))
        else {
            return Some((partition, Lag::NoLeader));
        };
        let processed = at_rest(world).filter_map(|(_, member)| match member {
            Member::Consumer(consumer) => consumer.processed_offset(partition),
            _ => None,
        });
        let (processed, total) = (processed.max(), committed.len() as u64);
        let is_behind = processed.unwrap_or(0) < total;
        is_behind.then_some((partition, Lag::Behind { processed, total }))
    })
}

fn explain_group_lag(world: Cluster<'_>, evidence: &Evidence) -> Explanation {
    let Some((partition, lag)) = find_group_lag(world) else {
        return ("the group never caught up".to_string(), Vec::new());
    };
    let (problem, cause) = match lag {
        Lag::NoLeader => (
            format!("{partition} has no leader"),
            evidence.logs.explain_no_leader(world, partition),
        ),
        Lag::Behind { processed, total } => {
            let problem = match processed {
                Some(count) => format!("{count} of {total} records of {partition} are processed"),
                None => format!("the group is behind on the {total} records of {partition}"),
            };
            (problem, evidence.group.explain_lag(world, partition))
        }
    };
    match cause {
        Some((cause, witnesses)) => (format!("{problem}. {cause}"), witnesses),
        None => (problem, Vec::new()),
    }
}
