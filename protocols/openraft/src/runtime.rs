//! Implements openraft's `AsyncRuntime` on top of squall's tasks. The runtime traits of other
//! libraries can be implemented in the same way.

use futures_util::lock;
use openraft::async_runtime::{
    AsyncRuntime, Instant, Mpsc, MpscReceiver, MpscSender, MpscWeakSender, Mutex, Oneshot,
    OneshotSender, RecvError, SendError, TryRecvError, Watch, WatchReceiver, WatchSender, watch,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use squall::runtime::{self, Sleep, Timeout};
use squall::{Elapsed, channel};
use std::cell::Ref;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

/// The async runtime of the simulated node that is currently executing.
#[derive(Debug)]
pub struct Tasks;

impl AsyncRuntime for Tasks {
    type JoinError = channel::Closed;
    type JoinHandle<T: 'static> = channel::OneshotReceiver<T>;
    type Sleep = Sleep;
    type Instant = Reading;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R>> = Timeout<T>;
    type ThreadLocalRng = ChaCha8Rng;
    type Mpsc = Tasks;
    type Watch = Tasks;
    type Oneshot = Tasks;
    type Mutex<T: 'static> = Lock<T>;

    fn spawn<T: Future<Output: 'static> + 'static>(future: T) -> Self::JoinHandle<T::Output> {
        runtime::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        runtime::sleep(duration.into())
    }

    fn sleep_until(deadline: Reading) -> Sleep {
        Self::sleep(deadline - Reading::now())
    }

    fn timeout<R, F: Future<Output = R>>(duration: Duration, future: F) -> Timeout<F> {
        runtime::timeout(duration.into(), future)
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: Reading, future: F) -> Timeout<F> {
        Self::timeout(deadline - Reading::now(), future)
    }

    /// Always returns false, because a panic in a task ends the whole run.
    fn is_panic(_: &channel::Closed) -> bool {
        false
    }

    fn thread_rng() -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(runtime::random())
    }

    fn new(_: usize) -> Tasks {
        Tasks
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        panic!("a task of a node waits by `await`")
    }
}

/// An instant on the node's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reading(Duration);

impl Instant for Reading {
    fn now() -> Reading {
        Reading(Duration::from_nanos(runtime::now().as_nanos()))
    }
}

impl Add<Duration> for Reading {
    type Output = Reading;
    fn add(self, time: Duration) -> Reading {
        Reading(self.0 + time)
    }
}

impl Sub<Duration> for Reading {
    type Output = Reading;
    fn sub(self, time: Duration) -> Reading {
        Reading(self.0.saturating_sub(time))
    }
}

impl Sub for Reading {
    type Output = Duration;
    fn sub(self, earlier: Reading) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for Reading {
    fn add_assign(&mut self, time: Duration) {
        *self = *self + time;
    }
}

impl SubAssign<Duration> for Reading {
    fn sub_assign(&mut self, time: Duration) {
        *self = *self - time;
    }
}

impl Mpsc for Tasks {
    type Sender<T> = channel::Sender<T>;
    type Receiver<T> = Inbox<T>;
    type WeakSender<T> = channel::WeakSender<T>;

    fn channel<T>(buffer: usize) -> (channel::Sender<T>, Inbox<T>) {
        let (sender, receiver) = channel::bounded(buffer);
        (sender, Inbox(receiver))
    }
}

impl<T> MpscSender<Tasks, T> for channel::Sender<T> {
    async fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.send_or_return(value).await.map_err(SendError)
    }

    fn downgrade(&self) -> channel::WeakSender<T> {
        channel::Sender::downgrade(self)
    }
}

impl<T> MpscWeakSender<Tasks, T> for channel::WeakSender<T> {
    fn upgrade(&self) -> Option<channel::Sender<T>> {
        channel::WeakSender::upgrade(self)
    }
}

/// The receiving half of an mpsc channel.
#[derive(Debug)]
pub struct Inbox<T>(channel::Receiver<T>);

impl<T> MpscReceiver<T> for Inbox<T> {
    async fn recv(&mut self) -> Option<T> {
        self.0.recv().await
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.0.try_recv().ok_or(match self.0.is_closed() {
            true => TryRecvError::Disconnected,
            false => TryRecvError::Empty,
        })
    }
}

impl Oneshot for Tasks {
    type Sender<T> = Answer<T>;
    type Receiver<T> = channel::OneshotReceiver<T>;
    type ReceiverError = channel::Closed;

    fn channel<T>() -> (Answer<T>, channel::OneshotReceiver<T>) {
        let (sender, receiver) = channel::oneshot();
        (Answer(sender), receiver)
    }
}

/// The sending half of a oneshot channel.
#[derive(Debug)]
pub struct Answer<T>(channel::OneshotSender<T>);

impl<T> OneshotSender<T> for Answer<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.0.try_send(value)
    }
}

impl Watch for Tasks {
    type Sender<T> = channel::WatchSender<T>;
    type Receiver<T> = channel::WatchReceiver<T>;
    type Ref<'a, T: 'a> = Ref<'a, T>;

    fn channel<T>(value: T) -> (channel::WatchSender<T>, channel::WatchReceiver<T>) {
        channel::watch(value)
    }
}

impl<T> WatchSender<Tasks, T> for channel::WatchSender<T> {
    fn send(&self, value: T) -> Result<(), watch::SendError<T>> {
        channel::WatchSender::send(self, value);
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.send_if(modify)
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.borrow()
    }

    fn subscribe(&self) -> channel::WatchReceiver<T> {
        channel::WatchSender::subscribe(self)
    }
}

impl<T> WatchReceiver<Tasks, T> for channel::WatchReceiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        self.updated().await.map_err(|_| RecvError(()))
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        channel::WatchReceiver::borrow_and_update(self)
    }
}

/// An async mutex.
pub struct Lock<T>(lock::Mutex<T>);

impl<T: 'static> Mutex<T> for Lock<T> {
    type Guard<'a> = lock::MutexGuard<'a, T>;

    fn new(value: T) -> Lock<T> {
        Lock(lock::Mutex::new(value))
    }

    async fn lock(&self) -> lock::MutexGuard<'_, T> {
        self.0.lock().await
    }
}
