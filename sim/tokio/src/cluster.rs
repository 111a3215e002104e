//! What a test declares: the `main` of each kind of node, and its clients.

use crate::current;
use crate::subject::TokioSubject;
use crate::system;
use squall::Check;
use squall::engine::protocol::Service;
use squall::prelude::{Model, NoClients, NodeId, Roster};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

/// The kind of the nodes on which clients run.
pub(crate) const CLIENT_KIND: &str = "client";

pub(crate) type Task<T> = Pin<Box<dyn Future<Output = Result<T, Error>>>>;
pub(crate) type Main = Rc<dyn Fn(Node) -> Task<()>>;
type Perform<M> = Rc<dyn Fn(Node, <M as Model>::Operation) -> Task<<M as Model>::Answer>>;

thread_local! {
    /// The [`Cluster`] of this thread's test. Runs happen only on that thread, or on its
    /// counterpart in a worker process, so the closures need not be `Send`.
    static DECLARED: RefCell<Option<Rc<dyn Any>>> = const { RefCell::new(None) };
    static HAS_CHECK: Cell<bool> = const { Cell::new(false) };
}

/// Starts to describe a cluster of tokio nodes. The [front page](crate) has an example.
pub fn cluster() -> Cluster<NoClients> {
    Cluster { mains: BTreeMap::new(), script: None, perform: None }
}

/// The code of a cluster. `M` is the model whose operations its clients perform.
#[must_use = "nothing runs before `check`"]
pub struct Cluster<M: Model> {
    pub(crate) mains: BTreeMap<String, Main>,
    pub(crate) script: Option<Main>,
    pub(crate) perform: Option<Perform<M>>,
}

fn erase(main: impl AsyncFn(Node) -> Result<(), Error> + 'static) -> Main {
    let main = Rc::new(main);
    Rc::new(move |node| {
        let main = main.clone();
        Box::pin(async move { main(node).await })
    })
}

impl<M: Service> Cluster<M> {
    /// Adds a kind of node. Its nodes are named `KIND1`, `KIND2` and so on, and each runs `main` at
    /// every boot. If `main` returns `Ok`, the node exits, and boots again a second later. An error
    /// violates the property `main`.
    ///
    /// # Panics
    /// Panics if the cluster already has that kind, or if it is `client`.
    #[track_caller]
    pub fn node(
        mut self,
        kind: &str,
        main: impl AsyncFn(Node) -> Result<(), Error> + 'static,
    ) -> Cluster<M> {
        assert!(kind != CLIENT_KIND, "use `.client` or `.operations` for the kind `{kind}`");
        let previous = self.mains.insert(kind.to_string(), erase(main));
        assert!(previous.is_none(), "the cluster already has the kind `{kind}`");
        self
    }

    /// Lets each client run `main` once, from the start of the run. It must return `Ok` before the
    /// run ends, or it violates the property `client`.
    ///
    /// # Panics
    /// Panics at a second call. For different clients, branch on [`Node::index`].
    #[track_caller]
    pub fn client(self, main: impl AsyncFn(Node) -> Result<(), Error> + 'static) -> Cluster<M> {
        assert!(self.script.is_none(), "all clients share one function; branch on `index()`");
        Cluster { script: Some(erase(main)), ..self }
    }

    /// Returns the test of this cluster, which still needs a scenario and seeds. Clone it for
    /// several scenarios.
    ///
    /// Each run has a process of its own, which repeats the test up to this call.
    ///
    /// # Panics
    /// Panics if the test has already called this method, and on any system but Linux with glibc.
    #[track_caller]
    pub fn check(self) -> Check {
        system::require_support();
        assert!(
            !HAS_CHECK.replace(true),
            "a test can check only one cluster, because each run repeats the test up to its first \
             `.check()`; move this one into a test of its own"
        );
        let subject = TokioSubject::<M>::new(&self);
        DECLARED.set(Some(Rc::new(self)));
        squall::check_subject(Box::leak(Box::new(subject)), std::any::type_name::<Self>()).isolate()
    }

    pub(crate) fn declared() -> Rc<Cluster<M>> {
        let cluster = DECLARED.with_borrow(Clone::clone).and_then(|any| any.downcast().ok());
        cluster.expect("a run happens on the thread that has called `check`")
    }
}

impl Cluster<NoClients> {
    /// Lets the clients perform the operations of the model `M`, whose history is then checked for
    /// linearizability. `perform` does one operation with your own client, and is cancelled after
    /// `workload.timeout`. After an [`Error`], the operation may or may not take effect.
    pub fn operations<M: Service>(
        self,
        perform: impl AsyncFn(Node, M::Operation) -> Result<M::Answer, Error> + 'static,
    ) -> Cluster<M> {
        let perform = Rc::new(perform);
        let perform: Perform<M> = Rc::new(move |node, operation| {
            let perform = perform.clone();
            Box::pin(async move { perform(node, operation).await })
        });
        Cluster { mains: self.mains, script: self.script, perform: Some(perform) }
    }
}

impl<M: Model> Debug for Cluster<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("kinds", &self.mains.keys()).finish_non_exhaustive()
    }
}

/// The node or client on which a function runs.
#[derive(Clone)]
pub struct Node {
    pub(crate) id: NodeId,
    pub(crate) roster: Arc<Roster>,
}

impl Node {
    /// Returns the node's name, such as `server2`, which is also its host name.
    #[must_use]
    pub fn name(&self) -> String {
        self.roster.name(self.id)
    }

    /// Returns the node's position among those of its kind, from 0.
    #[must_use]
    pub fn index(&self) -> usize {
        let kind = self.roster.kind_of(self.id).expect("every node has a kind");
        self.roster.members(kind).take_while(|member| *member != self.id).count()
    }

    /// Returns the names of all nodes of a kind.
    #[must_use]
    pub fn members(&self, kind: &str) -> Vec<String> {
        self.roster.members_of(kind).into_iter().flatten().map(|id| self.roster.name(id)).collect()
    }

    /// Returns this node's value of the type `T`, which lasts until the node crashes. A client can
    /// keep its connections there between operations.
    pub fn state<T: 'static>(&self, create: impl FnOnce() -> T) -> Rc<T> {
        let process = current::process();
        let known = process.states.borrow().iter().find_map(|state| state.clone().downcast().ok());
        known.unwrap_or_else(|| {
            let state = Rc::new(create());
            process.states.borrow_mut().push(state.clone());
            state
        })
    }

    pub(crate) fn kind(&self) -> &str {
        let kind = self.roster.kind_of(self.id).and_then(|kind| self.roster.kinds().nth(kind));
        kind.expect("every node has a kind")
    }
}

impl Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

/// The error of a node, a client or an operation. `?` converts anything that can be displayed.
#[derive(Debug)]
pub struct Error {
    pub(crate) message: String,
    pub(crate) has_no_effect: bool,
}

impl Error {
    /// Creates the error of an operation that has certainly not taken effect and never will, such
    /// as one whose connection was refused.
    pub fn no_effect(error: impl Display) -> Error {
        Error { has_no_effect: true, ..error.into() }
    }
}

impl<E: Display> From<E> for Error {
    fn from(error: E) -> Error {
        // With this flag, the errors of anyhow include their causes.
        Error { message: format!("{error:#}"), has_no_effect: false }
    }
}
