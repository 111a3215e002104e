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
pub struct TaskRuntime;

impl AsyncRuntime for TaskRuntime {
    type JoinError = channel::Closed;
    type JoinHandle<T: 'static> = channel::OneshotReceiver<T>;
    type Sleep = Sleep;
    type Instant = NodeInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R>> = Timeout<T>;
    type ThreadLocalRng = ChaCha8Rng;
    type Mpsc = TaskRuntime;
    type Watch = TaskRuntime;
    type Oneshot = TaskRuntime;
    type Mutex<T: 'static> = AsyncMutex<T>;

    #[track_caller]
    fn spawn<T: Future<Output: 'static> + 'static>(future: T) -> Self::JoinHandle<T::Output> {
        runtime::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        runtime::sleep(duration.into())
    }

    fn sleep_until(deadline: NodeInstant) -> Sleep {
        Self::sleep(deadline - NodeInstant::now())
    }

    fn timeout<R, F: Future<Output = R>>(duration: Duration, future: F) -> Timeout<F> {
        runtime::timeout(duration.into(), future)
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: NodeInstant, future: F) -> Timeout<F> {
        Self::timeout(deadline - NodeInstant::now(), future)
    }

    /// Always returns false, because a panic in a task ends the whole run.
    fn is_panic(_: &channel::Closed) -> bool {
        false
    }

    fn thread_rng() -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(runtime::random())
    }

    fn new(_: usize) -> TaskRuntime {
        TaskRuntime
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        panic!("a task of a node waits by `await`")
    }
}

/// An instant on the node's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeInstant(Duration);

impl Instant for NodeInstant {
    fn now() -> NodeInstant {
        NodeInstant(Duration::from_nanos(runtime::now().as_nanos()))
    }
}

impl Add<Duration> for NodeInstant {
    type Output = NodeInstant;
    fn add(self, time: Duration) -> NodeInstant {
        NodeInstant(self.0 + time)
    }
}

impl Sub<Duration> for NodeInstant {
    type Output = NodeInstant;
    fn sub(self, time: Duration) -> NodeInstant {
        NodeInstant(self.0.saturating_sub(time))
    }
}

impl Sub for NodeInstant {
    type Output = Duration;
    fn sub(self, earlier: NodeInstant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for NodeInstant {
    fn add_assign(&mut self, time: Duration) {
        *self = *self + time;
    }
}

impl SubAssign<Duration> for NodeInstant {
    fn sub_assign(&mut self, time: Duration) {
        *self = *self - time;
    }
}

impl Mpsc for TaskRuntime {
    type Sender<T> = channel::Sender<T>;
    type Receiver<T> = ChannelReceiver<T>;
    type WeakSender<T> = channel::WeakSender<T>;

    fn channel<T>(buffer: usize) -> (channel::Sender<T>, ChannelReceiver<T>) {
        let (sender, receiver) = channel::bounded(buffer);
        (sender, ChannelReceiver(receiver))
    }
}

impl<T> MpscSender<TaskRuntime, T> for channel::Sender<T> {
    async fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.send_or_return(value).await.map_err(SendError)
    }

    fn downgrade(&self) -> channel::WeakSender<T> {
        channel::Sender::downgrade(self)
    }
}

impl<T> MpscWeakSender<TaskRuntime, T> for channel::WeakSender<T> {
    fn upgrade(&self) -> Option<channel::Sender<T>> {
        channel::WeakSender::upgrade(self)
    }
}

/// The receiving half of an mpsc channel.
#[derive(Debug)]
pub struct ChannelReceiver<T>(channel::Receiver<T>);

impl<T> MpscReceiver<T> for ChannelReceiver<T> {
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

impl Oneshot for TaskRuntime {
    type Sender<T> = OneshotTx<T>;
    type Receiver<T> = channel::OneshotReceiver<T>;
    type ReceiverError = channel::Closed;

    fn channel<T>() -> (OneshotTx<T>, channel::OneshotReceiver<T>) {
        let (sender, receiver) = channel::oneshot();
        (OneshotTx(sender), receiver)
    }
}

/// The sending half of a oneshot channel.
#[derive(Debug)]
pub struct OneshotTx<T>(channel::OneshotSender<T>);

impl<T> OneshotSender<T> for OneshotTx<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.0.try_send(value)
    }
}

impl Watch for TaskRuntime {
    type Sender<T> = channel::WatchSender<T>;
    type Receiver<T> = channel::WatchReceiver<T>;
    type Ref<'a, T: 'a> = Ref<'a, T>;

    fn channel<T>(value: T) -> (channel::WatchSender<T>, channel::WatchReceiver<T>) {
        channel::watch(value)
    }
}

impl<T> WatchSender<TaskRuntime, T> for channel::WatchSender<T> {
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

impl<T> WatchReceiver<TaskRuntime, T> for channel::WatchReceiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        self.wait_for_update().await.map_err(|_| RecvError(()))
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        channel::WatchReceiver::borrow_and_update(self)
    }
}

/// An async mutex.
pub struct AsyncMutex<T>(lock::Mutex<T>);

impl<T: 'static> Mutex<T> for AsyncMutex<T> {
    type Guard<'a> = lock::MutexGuard<'a, T>;

    fn new(value: T) -> AsyncMutex<T> {
        AsyncMutex(lock::Mutex::new(value))
    }

    async fn lock(&self) -> lock::MutexGuard<'_, T> {
        self.0.lock().await
    }
}
