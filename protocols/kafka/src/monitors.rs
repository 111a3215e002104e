//! Kafka's cluster-wide properties. Most are checked at the end of a run by comparing the records
//! that clients sent, the partition logs and the records that consumers processed.

use super::consumer::{DONE, Done};
use super::log::{Content, Epoch, Partition};
use super::{AGAIN, Broker, DOUBLED, Kafka, LOST, Member, SKIPPED};
use squall::check_histories::{
    KafkaAnomaly, KafkaAnswer, KafkaFinding, KafkaOp, KafkaReport, KafkaStep, KafkaTold, kafka,
};
use squall::models::Datum;
use squall::prelude::*;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<Kafka>;
type Sent = HistoryOf<Kafka>;
/// The offsets and values returned by one poll, grouped by key.
type Read = BTreeMap<u32, Vec<(u64, Datum)>>;

pub(super) fn properties() -> Properties<Kafka> {
    let mut committed = Committed::default();
    let reports = Rc::new(Reports::default());
    let [kept, worked_on, once, in_order] = [(); 4].map(|()| Rc::clone(&reports));
    Properties::none()
        .always(
            "committed-stays",
            "No replica truncates a committed entry.",
            move |world, moment| committed.watch(world, moment),
        )
        .always_at_end(
            "records-kept",
            "An acknowledged record stays in its partition.",
            move |world, sent| {
                judge(sent, kept.of_partitions(world, sent), is_lost, |finding| {
                    (
                        "lost",
                        format!("{}, but is missing from its partition", confirmed(sent, finding)),
                    )
                })
            },
        )
        .always_at_end(
            "records-worked-on",
            "The group skips no acknowledged record.",
            move |world, sent| {
                let begun = first_done(world);
                judge(sent, worked_on.of_polls(world, sent), is_lost, |finding| {
                    let is_older = offset(sent, finding).is_some_and(|(key, offset)| {
                        begun.get(&key).is_none_or(|first| offset < *first)
                    });
                    let (reason, how) = match is_older {
                        true => ("older-than-the-group", "the group started at a later offset"),
                        false => ("passed-over", "the group skipped it"),
                    };
                    (reason, format!("{}, and {how}", confirmed(sent, finding)))
                })
            },
        )
        .always_at_end("records-once", "No record is written twice.", move |world, sent| {
            judge_others(once.of_both(world, sent), sent, |kind| kind == KafkaAnomaly::Duplicate)
        })
        .always_at_end(
            "records-in-order",
            "A partition has one record at each offset, in the order in which they were sent, and \
             polls return them in that order.",
            move |world, sent| {
                judge_others(in_order.of_both(world, sent), sent, |kind| {
                    kind != KafkaAnomaly::LostWrite
                })
            },
        )
        .sometimes(
            "not-enough-replicas",
            "A leader refuses a record because fewer than `min_insync_replicas` are in sync.",
            |world, moment| match moment.rested(world) {
                Some((_, Member::Broker(broker))) => broker.has_refused_record,
                _ => false,
            },
        )
        .eventually("caught-up", "The group has processed every committed record.", |world, _| {
            behind(world).is_none()
        })
        .hindered_by(|world| behind(world).unwrap_or_else(|| "the group never caught up".to_string()))
        .measured_at_end(move |world, sent, gauge| measure(&reports, world, sent, gauge))
}

/// Checker reports for the end of a run. Each report is computed once and shared by several
/// properties.
#[derive(Default)]
struct Reports {
    partitions: OnceCell<KafkaReport>,
    polls: OnceCell<KafkaReport>,
    both: OnceCell<KafkaReport>,
}

impl Reports {
    fn of_partitions(&self, world: Cluster<'_>, sent: &Sent) -> &KafkaReport {
        self.partitions.get_or_init(|| report(sent, [final_read(world)]))
    }

    fn of_polls(&self, world: Cluster<'_>, sent: &Sent) -> &KafkaReport {
        self.polls.get_or_init(|| report(sent, polls(world)))
    }

    fn of_both(&self, world: Cluster<'_>, sent: &Sent) -> &KafkaReport {
        self.both.get_or_init(|| report(sent, polls(world).into_iter().chain([final_read(world)])))
    }
}

fn measure(reports: &Reports, world: Cluster<'_>, sent: &Sent, gauge: &mut Gauge) {
    let count = |report: &KafkaReport, kind| {
        report.findings.iter().filter(|one| one.kind == kind).count() as u64
    };
    gauge.count(LOST, count(reports.of_partitions(world, sent), KafkaAnomaly::LostWrite));
    gauge.count(SKIPPED, count(reports.of_polls(world, sent), KafkaAnomaly::LostWrite));
    gauge.count(DOUBLED, count(reports.of_partitions(world, sent), KafkaAnomaly::Duplicate));
    let done: Vec<u64> = done(world).map(|(_, done)| done.value).collect();
    let different: BTreeSet<&u64> = done.iter().collect();
    gauge.count(AGAIN, (done.len() - different.len()) as u64);
}

/// Returns the brokers that are at rest, meaning that they have no pending effects.
fn brokers<'a>(world: Cluster<'a>) -> impl Iterator<Item = &'a Broker> {
    at_rest(world).filter_map(|(_, member)| match member {
        Member::Broker(broker) => Some(&**broker),
        _ => None,
    })
}

/// Returns all committed records, as a consumer reading from offset 0 would see them.
fn final_read(world: Cluster<'_>) -> Read {
    let mut read = Read::new();
    for partition in (0..world.config().partitions.get()).map(Partition) {
        let committed = brokers(world).find_map(|broker| broker.committed(partition));
        for (offset, entry) in (0..).zip(committed.unwrap_or_default()) {
            if let Content::Record { key, value } = entry.content {
                read.entry(key).or_default().push((offset, Datum::from(value)));
            }
        }
    }
    read
}

/// Returns every processed record together with the node index of its consumer.
fn done(world: Cluster<'_>) -> impl Iterator<Item = (u32, Done)> {
    let list = |index| world.disk(NodeId::node(index)).durable_log::<Done>(DONE);
    (0..world.size()).flat_map(move |index| list(index).into_iter().map(move |one| (index, one)))
}

/// Returns the processed records, grouped by the poll that returned them.
fn polls(world: Cluster<'_>) -> Vec<Read> {
    let mut polls: BTreeMap<(u32, (u32, u32)), Read> = BTreeMap::new();
    for (consumer, Done { poll, offset, key, value }) in done(world) {
        let poll = polls.entry((consumer, poll)).or_default();
        poll.entry(key).or_default().push((offset, Datum::from(value)));
    }
    polls.into_values().collect()
}

/// Runs the Kafka checker on the clients' sends followed by the given consumer polls.
fn report(sent: &Sent, polls: impl IntoIterator<Item = Read>) -> KafkaReport {
    let mut history = sent.clone();
    let mut at = u64::MAX / 2;
    let mut add = |step: KafkaStep, told: KafkaTold| {
        at += 2;
        history.complete(u32::MAX, KafkaOp(vec![step]), KafkaAnswer(vec![told]), at, at + 1);
    };
    add(KafkaStep::Subscribe(Vec::new()), KafkaTold::Assigned);
    for poll in polls {
        let logs = poll.into_iter().map(|(key, log)| (Datum::from(u64::from(key)), log)).collect();
        add(KafkaStep::Poll, KafkaTold::Polled(logs));
    }
    kafka(&history)
}

fn is_lost(kind: KafkaAnomaly) -> bool {
    kind == KafkaAnomaly::LostWrite
}

/// Describes the acknowledged send that a finding refers to.
fn confirmed(sent: &Sent, finding: &KafkaFinding) -> String {
    let call = &sent.operations[finding.operations[0].get()];
    let answer = call.answer().map_or_else(String::new, ToString::to_string);
    format!("{}'s `{}` was acknowledged {answer}", call.process, call.operation)
}

/// Returns the key and offset of the send that a finding refers to, if the offset was acknowledged.
fn offset(sent: &Sent, finding: &KafkaFinding) -> Option<(u32, u64)> {
    let call = &sent.operations[finding.operations[0].get()];
    match (call.operation.0.first()?, call.answer()?.0.first()?) {
        (KafkaStep::Send { key, .. }, KafkaTold::Sent(offset)) => {
            Some((key.number()? as u32, (*offset)?))
        }
        _ => None,
    }
}

/// Returns the lowest offset that the group has processed for each key.
fn first_done(world: Cluster<'_>) -> BTreeMap<u32, u64> {
    let mut first = BTreeMap::new();
    for (_, Done { key, offset, .. }) in done(world) {
        first
            .entry(key)
            .and_modify(|least: &mut u64| *least = offset.min(*least))
            .or_insert(offset);
    }
    first
}

/// Fails on the first finding of a selected kind, using the checker's own description.
fn judge_others(
    report: &KafkaReport,
    sent: &Sent,
    is_judged: impl Fn(KafkaAnomaly) -> bool,
) -> Result<(), Breach> {
    judge(sent, report, is_judged, |finding| (finding.kind.name(), finding.problem().to_string()))
}

/// Fails on the first finding of a selected kind, with the client operations involved as witnesses.
fn judge(
    sent: &Sent,
    report: &KafkaReport,
    is_judged: impl Fn(KafkaAnomaly) -> bool,
    told: impl Fn(&KafkaFinding) -> (&'static str, String),
) -> Result<(), Breach> {
    let mut found = report.findings.iter().filter(|finding| is_judged(finding.kind));
    let Some(first) = found.next() else { return Ok(()) };
    let more = match found.count() {
        0 => String::new(),
        count => format!("; {count} more like it"),
    };
    let calls = first.operations.iter().filter_map(|index| sent.operations.get(index.get()));
    let events = calls.flat_map(|call| [Some(call.invoked), call.completed()]);
    let (reason, sentence) = told(first);
    let breach = Breach::new(reason, format!("{sentence}{more}."));
    Err(breach.witnessed(events.flatten().map(EventId)))
}

/// The epoch of each committed entry, and the event at which the commit was observed.
#[derive(Default)]
struct Committed(BTreeMap<Partition, Vec<(Epoch, EventId)>>);

impl Committed {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        let Some((id, Member::Broker(broker))) = moment.rested(world) else { return Ok(()) };
        for (partition, first) in &broker.cut_off {
            let known = self.0.get(partition).and_then(|log| log.get(first.offset as usize));
            if let Some((_, event)) = known.filter(|(epoch, _)| *epoch == first.epoch) {
                let (name, offset) = (world.name(id), first.offset);
                let sentence =
                    format!("{name} truncated offset {offset} of {partition}, committed at {event}.");
                return Err(Breach::new("committed-cut-off", sentence).witnessed([*event]));
            }
        }
        for partition in broker.replicas.keys() {
            let Some(committed) = broker.committed(*partition) else { continue };
            let known = self.0.entry(*partition).or_default();
            let new = committed.iter().skip(known.len());
            known.extend(new.map(|entry| (entry.epoch, world.event())));
        }
        Ok(())
    }
}

/// Describes how the group is lagging, or returns `None` if it has processed every committed
/// record.
fn behind(world: Cluster<'_>) -> Option<String> {
    (0..world.config().partitions.get()).map(Partition).find_map(|partition| {
        let Some(committed) = brokers(world).find_map(|broker| broker.committed(partition)) else {
            return Some(format!("{partition} has no leader"));
        };
        let done = at_rest(world).filter_map(|(_, member)| match member {
            Member::Consumer(consumer) => consumer.position(partition),
            _ => None,
        });
        let (done, all) = (done.max(), committed.len() as u64);
        match done {
            Some(done) if done >= all => None,
            Some(done) => Some(format!("{done} of {all} records of {partition} are processed")),
            None => Some(format!("no consumer has processed its polls of {partition}")),
        }
    })
}
