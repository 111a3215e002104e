//! Generates synthetic histories with concurrent clients, operations that never complete and an
//! optional injected bug.
//!
//! Without an injected bug, the history is linearizable. The output depends only on the generator's
//! fields.

use crate::history::{Completion, History, Operation, Process};
use crate::model::{OperationSource, Serve};
use std::collections::VecDeque;

/// A SplitMix64 pseudo-random number generator. Its output is the same on every platform.
#[derive(Clone, Debug)]
pub struct SplitMix64(u64);

impl SplitMix64 {
    /// Creates a generator from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    /// Returns the next 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    /// Returns a random number in `0..bound`, treating a bound of 0 as 1.
    pub fn below(&mut self, bound: u32) -> u32 {
        (((self.next_u64() >> 32) * u64::from(bound.max(1))) >> 32) as u32
    }
}

/// How the values in generated operations are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueDistribution {
    /// Every operation uses a unique value.
    Distinct,
    /// Operations share at most this many distinct values, so values repeat.
    Few(u32),
}

/// A bug to inject into the simulated service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// The service is correct.
    None,
    /// One operation runs against a copy of the state from `lag` operations earlier, and does not
    /// affect the current state.
    Stale {
        /// The age of the stale state, in operations.
        lag: u32,
    },
    /// One operation returns the correct result, but its effect is lost.
    Lost,
}

/// Parameters for generating a synthetic history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryGenerator {
    /// The seed for all random choices.
    pub seed: u64,
    /// The maximum number of concurrent operations, excluding those that never complete.
    pub clients: u32,
    /// The total number of operations.
    pub operations: u32,
    /// The number of keys, for models that have keys.
    pub keys: u32,
    /// The number of operations that never complete.
    pub pending: u32,
    /// Whether the values in operations are unique or repeat.
    pub values: ValueDistribution,
    /// The bug to inject, if any.
    pub flaw: InjectedBug,
}

impl Default for HistoryGenerator {
    fn default() -> Self {
        HistoryGenerator {
            seed: 0,
            clients: 3,
            operations: 100,
            keys: 3,
            pending: 0,
            values: ValueDistribution::Distinct,
            flaw: InjectedBug::None,
        }
    }
}

enum ClientState<A> {
    Idle,
    Invoked { index: usize },
    Served { index: usize, answer: A },
}

struct HistorySimulation<M: Serve> {
    config: HistoryGenerator,
    rng: SplitMix64,
    history: History<M::Operation, M::Answer>,
    state: M::State,
    old_states: VecDeque<M::State>,
    served: u32,
    /// The index, in execution order, of the operation that triggers the injected bug.
    buggy_index: u32,
    clients: Vec<(ClientState<M::Answer>, u64)>,
    /// The process id of each client. A client gets a new id after one of its operations is lost.
    process_ids: Vec<u32>,
    /// Operations that will never complete but may still take effect.
    delayed: Vec<usize>,
    clock: u64,
    lost: u32,
}

impl HistoryGenerator {
    /// Generates a history for the model `M`.
    #[must_use]
    pub fn generate<M: Serve>(self) -> History<M::Operation, M::Answer> {
        let mut rng = SplitMix64::new(self.seed);
        let clients = self.clients.max(1);
        let latest = self.operations.max(1);
        let buggy_index = latest / 2 + rng.below(latest - latest / 2);
        let mut simulation = HistorySimulation::<M> {
            config: self,
            rng,
            history: History::default(),
            state: M::initial(),
            old_states: VecDeque::new(),
            served: 0,
            buggy_index,
            clients: (0..clients).map(|_| (ClientState::Idle, 0)).collect(),
            process_ids: (1..=clients).collect(),
            delayed: Vec::new(),
            clock: 0,
            lost: 0,
        };
        simulation.run();
        simulation.history
    }
}

impl<M: Serve> HistorySimulation<M> {
    fn run(&mut self) {
        let total = self.config.operations as usize;
        loop {
            let slot = self.rng.below(self.clients.len() as u32) as usize;
            let (client_state, invoked_count) =
                std::mem::replace(&mut self.clients[slot], (ClientState::Idle, 0));
            self.clients[slot] = match client_state {
                ClientState::Idle if self.history.operations.len() < total => {
                    (self.invoke_operation(slot, invoked_count), invoked_count + 1)
                }
                ClientState::Idle => (ClientState::Idle, invoked_count),
                ClientState::Invoked { index } => {
                    (self.execute_or_delay(slot, index), invoked_count)
                }
                ClientState::Served { index, answer } => {
                    self.clock += 1;
                    let completion = Completion::Ok { at: self.clock, answer };
                    self.history.operations[index].completion = completion;
                    (ClientState::Idle, invoked_count)
                }
            };
            if !self.delayed.is_empty() && self.rng.below(8) == 0 {
                let late = self.rng.below(self.delayed.len() as u32) as usize;
                let index = self.delayed.swap_remove(late);
                self.execute_operation(index);
            }
            let busy = self.clients.iter().any(|slot| !matches!(slot.0, ClientState::Idle));
            if !busy && self.history.operations.len() == total {
                return;
            }
        }
    }

    fn invoke_operation(&mut self, slot: usize, invoked_count: u64) -> ClientState<M::Answer> {
        let weights: u32 = M::KINDS.iter().map(|kind| kind.weight).sum();
        let mut pick = self.rng.below(weights);
        let mut kind = 0;
        while pick >= M::KINDS[kind].weight {
            pick -= M::KINDS[kind].weight;
            kind += 1;
        }
        let process_id = self.process_ids[slot];
        let (client, index) = match self.config.values {
            ValueDistribution::Distinct => (process_id, invoked_count),
            ValueDistribution::Few(few) => (1, u64::from(self.rng.below(few))),
        };
        let rng = &mut self.rng;
        let mut next_u32 = || (rng.next_u64() >> 32) as u32;
        let mut draws =
            OperationSource { word: &mut next_u32, client, index, keys: self.config.keys };
        let operation = M::generate(kind, &mut draws);
        self.clock += 1;
        self.history.operations.push(Operation {
            process: Process::for_client(process_id),
            invoked: self.clock,
            operation,
            completion: Completion::Unknown,
        });
        ClientState::Invoked { index: self.history.operations.len() - 1 }
    }

    /// Executes an operation, or delays it and leaves the client without a response.
    fn execute_or_delay(&mut self, slot: usize, index: usize) -> ClientState<M::Answer> {
        let remaining = (self.config.operations as usize - index) as u32;
        let missing = self.config.pending.saturating_sub(self.lost);
        if self.rng.below(remaining.max(1)) < missing {
            self.lost += 1;
            self.process_ids[slot] = self.clients.len() as u32 + self.lost;
            self.delayed.push(index);
            return ClientState::Idle;
        }
        ClientState::Served { index, answer: self.execute_operation(index) }
    }

    fn execute_operation(&mut self, index: usize) -> M::Answer {
        let operation = &self.history.operations[index].operation;
        let is_buggy = self.served == self.buggy_index;
        self.served += 1;
        let lag = match self.config.flaw {
            InjectedBug::Stale { lag } => lag as usize,
            InjectedBug::Lost if is_buggy => return M::serve(&mut self.state.clone(), operation),
            InjectedBug::None | InjectedBug::Lost => return M::serve(&mut self.state, operation),
        };
        if is_buggy {
            let mut old = self.old_states.front().unwrap_or(&self.state).clone();
            return M::serve(&mut old, operation);
        }
        if self.served + lag as u32 > self.buggy_index && self.served <= self.buggy_index {
            self.old_states.push_back(self.state.clone());
        }
        M::serve(&mut self.state, operation)
    }
}
