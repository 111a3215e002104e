//! Messages exchanged by targets, Prometheus, Alertmanagers and the pager.

use squall::prelude::*;
use std::collections::BTreeSet;
use std::fmt;

/// An alert that Prometheus sends to Alertmanager.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Alert {
    /// The target that the alert refers to.
    pub target: NodeId,
    /// How long the alert keeps firing unless it is refreshed, or `None` if it is resolved.
    pub lasts: Option<Span>,
}

impl fmt::Debug for Alert {
    /// Formats the alert compactly for stories, e.g. `n1 fires for 4m`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lasts {
            Some(lasts) => write!(f, "{} fires for {lasts}", self.target),
            None => write!(f, "{} is over", self.target),
        }
    }
}

/// The firing and resolved alerts of a group, as sent to the pager.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Summary {
    /// The targets whose alerts are firing.
    pub firing: BTreeSet<NodeId>,
    /// The targets whose alerts are resolved.
    pub resolved: BTreeSet<NodeId>,
}

impl fmt::Debug for Summary {
    /// Formats the summary compactly for stories, e.g. `firing {n1} resolved {}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "firing {:?} resolved {:?}", self.firing, self.resolved)
    }
}

/// A notification log entry: the latest notification sent to the pager.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The time of the notification, according to the sender's wall clock.
    pub at: WallTime,
    /// The contents of the notification.
    pub summary: Summary,
}

/// A message of the alerting protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A scrape request from Prometheus, with its sequence number.
    Scrape(u64),
    /// A scrape response, which reports whether the target is returning errors.
    Samples(u64, bool),
    /// Firing and resolved alerts, sent from Prometheus to Alertmanager.
    Alerts(Vec<Alert>),
    /// An Alertmanager's latest notification log entry. `None` is sent at startup to request the
    /// peers' entries.
    Log(Option<Entry>),
    /// A notification for the pager, with its sequence number.
    Notify(u64, Summary),
    /// The pager's acknowledgement of a notification.
    Notified(u64),
}
