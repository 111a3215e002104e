//! What a protocol tells about itself: the names that a scenario may use.
//!
//! It is plain data, so that a scenario can be checked without a node being made.

use super::bound::Unit;
use super::tables::{Consistency, Isolation};
use crate::derived::{Derived, built_in};
pub use crate::monitor::Form;
use squall_check::Kind;

/// The names that a scenario for one protocol may use.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The name of the protocol.
    pub protocol: &'static str,
    /// Its kinds of nodes, in the order in which their nodes are numbered; empty: one kind.
    pub kinds: Vec<&'static str>,
    /// Those of them that a cluster may do without.
    pub kinds_optional: Vec<&'static str>,
    /// Whether a cluster may have kinds by names of its own.
    pub kinds_free: bool,
    /// The roles that its nodes report in their views.
    pub roles: Vec<&'static str>,
    /// The properties that it has beside those of [`Facts::built_in`].
    pub properties: Vec<PropertyFact>,
    /// The fault points that it declares.
    pub chances: Vec<&'static str>,
    /// Whether an operator may change who is in the cluster.
    pub membership: bool,
    /// The marks that it declares, for `checks.sometimes`.
    pub marks: Vec<&'static str>,
    /// The name of the model that its clients' history is judged by; empty: it has no clients.
    pub model: &'static str,
    /// The kinds of operation of that model.
    pub operations: Vec<Kind>,
    /// Those of them that leave every state as it is.
    pub reads: Vec<&'static str>,
    /// The measures that it reports beside the built-in ones.
    pub measures: Vec<MeasureFact>,
    /// The consistencies that its model can be judged by, its default first.
    pub consistencies: Vec<Consistency>,
    /// The isolation that its clients' transactions are judged by unless a scenario says otherwise;
    /// `None` if the operations of its model are no transactions.
    pub isolation: Option<Isolation>,
    /// Whether its model supports `checks.final_reads`.
    pub final_reads: bool,
    /// Whether it supports `checks.wait_for_ready`.
    pub readiness: bool,
    /// Whether it supports `checks.recovers_within`.
    pub recovery: bool,
}

/// A property of a protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyFact {
    /// What scenarios and verdicts call it.
    pub name: &'static str,
    /// When it must hold.
    pub form: Form,
    /// What it says, in one sentence.
    pub about: &'static str,
}

impl Form {
    /// The key of `[checks]` that lists such properties.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Form::Always => "always",
            Form::Sometimes => "sometimes",
            Form::Eventually => "eventually",
        }
    }
}

/// A measure that a protocol reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasureFact {
    /// What scenarios and summaries call it.
    pub name: &'static str,
    /// What it counts or measures, in one sentence.
    pub about: &'static str,
    /// What its bounds are written in; `None`: whatever their author writes.
    pub unit: Option<Unit>,
    /// Whether it is made of counts: one value for all that is judged, rather than samples.
    pub derived: bool,
}

impl From<Derived> for MeasureFact {
    fn from(derived: Derived) -> MeasureFact {
        let Derived { name, about, formula } = derived;
        MeasureFact { name, about, unit: Some(formula.unit()), derived: true }
    }
}

/// The property that the clients' transactions have the wanted isolation.
pub const ISOLATION: PropertyFact = PropertyFact {
    name: "isolation",
    form: Form::Always,
    about: "transactions show no anomaly that the isolation level forbids",
};

/// The property that no handler panics.
pub const PANIC: PropertyFact =
    PropertyFact { name: "panic", form: Form::Always, about: "no handler panics" };

/// The property that operations are answered in the calm, which `progress_within` asks for.
pub const PROGRESS: PropertyFact = PropertyFact {
    name: "progress",
    form: Form::Always,
    about: "in the calm, every operation is answered within `progress_within`",
};

/// The property that clients are served in the storm too, which `served_within` asks for.
pub const SERVICE: PropertyFact = PropertyFact {
    name: "service",
    form: Form::Always,
    about: "while clients are waiting, one of them is answered within `served_within`",
};

/// The property that the reads of `checks.final_reads` succeed.
pub const FINAL_READS: PropertyFact = PropertyFact {
    name: "final-reads",
    form: Form::Always,
    about: "with `final_reads`, everything that was written can be read at the end of the run",
};

/// The property that as many nodes are in each role as `[checks.roles]` says.
pub const ROLES: PropertyFact = PropertyFact {
    name: "roles",
    form: Form::Always,
    about: "each role has as many nodes as `[checks.roles]` allows",
};

/// The measure that every protocol with clients has.
pub const LATENCY: MeasureFact = MeasureFact {
    name: "latency",
    about: "how long successful operations took, from call to return",
    unit: Some(Unit::Span),
    derived: false,
};

impl Facts {
    /// The properties that are judged without being named in `[checks]`, under the names that
    /// `expect` may use.
    #[must_use]
    pub fn built_in(&self) -> Vec<PropertyFact> {
        let judged = self.consistencies.iter().filter_map(|consistency| consistency.property());
        let of_clients = if self.operations.is_empty() { vec![] } else { vec![PROGRESS, SERVICE] };
        let roles = (!self.roles.is_empty()).then_some(ROLES);
        let isolated = self.isolation.map(|_| ISOLATION);
        let final_reads = self.final_reads.then_some(FINAL_READS);
        judged
            .chain(isolated)
            .chain(of_clients)
            .chain(final_reads)
            .chain(roles)
            .chain([PANIC])
            .collect()
    }

    /// All measures that a scenario may bound: the protocol's own, and the built-in ones of other
    /// names.
    #[must_use]
    pub fn all_measures(&self) -> Vec<MeasureFact> {
        let clients = !self.operations.is_empty();
        let made = built_in(clients).map(MeasureFact::from);
        let built_in = clients.then_some(LATENCY).into_iter().chain(made);
        let own = |name: &str| self.measures.iter().any(|own| own.name == name);
        self.measures.iter().cloned().chain(built_in.filter(|one| !own(one.name))).collect()
    }

    /// Whether nodes are called by kind and number rather than `n1`, `n2`, ….
    #[must_use]
    pub fn has_kinds(&self) -> bool {
        !self.kinds.is_empty()
    }
}
