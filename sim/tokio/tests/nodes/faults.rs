//! What a node and its peers observe of crashes and of broken connections.

use squall::Check;
use squall_tokio::net::{TcpListener, TcpStream};
use squall_tokio::{Error, with_disk};
use std::io::ErrorKind::{self, ConnectionRefused, ConnectionReset, TimedOut, UnexpectedEof};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

/// Tries to leave a trace when it is dropped.
struct Farewell(TcpStream);

impl Drop for Farewell {
    fn drop(&mut self) {
        let _ = self.0.try_write(b"!");
        with_disk(|disk| disk.slot("dropped").write(&true));
        with_disk(|mut disk| disk.sync());
    }
}

async fn echo() -> Result<(), Error> {
    assert_eq!(with_disk(|disk| disk.slot::<bool>("dropped").read()), None);
    let listener = TcpListener::bind("0.0.0.0:1").await?;
    let mut all = Vec::new();
    loop {
        let mut connection = Farewell(listener.accept().await?.0);
        if let Ok(byte) = connection.0.read_u8().await {
            connection.0.write_u8(byte).await?;
        }
        all.push(connection);
    }
}

/// A client connects at 1 s, and `fault` happens at 2 s. Checks the error of the client's next read
/// and of a connection at 4 s, and that the server works at 10 s.
fn check_fault(fault: &str, read: ErrorKind, connect: Option<ErrorKind>) -> Check {
    let call = async || {
        let mut stream = TcpStream::connect("server:1").await?;
        stream.write_u8(7).await?;
        assert_eq!(stream.read_u8().await?, 7);
        Ok::<_, std::io::Error>(stream)
    };
    let second = Duration::from_secs(1);
    squall_tokio::cluster()
        .node("server", async |_| echo().await)
        .client(async move |_| {
            sleep(second).await;
            let mut stream = call().await?;
            let (result, ()) =
                tokio::join!(timeout(second * 2, stream.read_u8()), sleep(second * 3));
            assert_eq!(result.map_or(TimedOut, |result| result.unwrap_err().kind()), read);
            let (result, ()) = tokio::join!(timeout(second / 2, call()), sleep(second * 6));
            let error =
                result.map_or(Some(TimedOut), |stream| stream.err().map(|error| error.kind()));
            assert_eq!(error, connect);
            Ok(call().await.map(drop)?)
        })
        .check()
        .scenario(&format!(
            "cluster.nodes = 1\nbudget.down = 1\n[[faults]]\nname = 'fault'\nat = '2s'\n\
             nodes = 'server1'\n{fault}"
        ))
        .seeds(0..2)
}

#[test]
fn power_loss_is_silent_and_runs_no_destructor_visibly() {
    check_fault("crash = { down = '4s' }", TimedOut, Some(TimedOut)).holds();
}

#[test]
fn kill_closes_connections_and_refuses_new_ones() {
    let fault = "crash = { down = '4s', unsynced = 'keep' }";
    check_fault(fault, UnexpectedEof, Some(ConnectionRefused)).holds();
}

#[test]
fn restart_closes_connections() {
    check_fault("restart = { down = '4s' }", UnexpectedEof, Some(ConnectionRefused)).holds();
}

#[test]
fn reset_breaks_only_the_open_connection() {
    check_fault("connection = { action = 'reset' }", ConnectionReset, None).holds();
}

#[test]
fn cut_replaces_the_next_response() {
    let fault = "for = '3s'\nconnection = { action = 'cut-response', count = 1 }";
    check_fault(fault, TimedOut, Some(ConnectionReset)).holds();
}

#[test]
fn node_boots_again_after_main_returns() {
    squall_tokio::cluster()
        .node("server", async |_| {
            let boots = with_disk(|disk| disk.slot::<u8>("boots").read()).unwrap_or(0) + 1;
            with_disk(|disk| disk.slot("boots").write(&boots));
            let (mut stream, _) = TcpListener::bind("0.0.0.0:1").await?.accept().await?;
            Ok(stream.write_u8(boots).await?)
        })
        .client(async |_| {
            for boots in 1..=3 {
                sleep(Duration::from_secs(2)).await;
                assert_eq!(TcpStream::connect("server:1").await?.read_u8().await?, boots);
            }
            Ok(())
        })
        .check()
        .scenario("cluster.nodes = 1")
        .seeds(0..2)
        .holds();
}

#[test]
fn disk_error_in_a_task_halts_its_node() {
    static BOOTS: AtomicU32 = AtomicU32::new(0);
    squall_tokio::cluster()
        .node("server", async |_| {
            BOOTS.fetch_add(1, Ordering::Relaxed);
            let writer = tokio::spawn(async {
                loop {
                    with_disk(|mut disk| disk.append("log", b"entry"));
                    sleep(Duration::from_millis(500)).await;
                }
            });
            writer.await.unwrap()
        })
        .client(async |_| {
            sleep(Duration::from_secs(10)).await;
            assert_eq!(BOOTS.load(Ordering::Relaxed), 2);
            Ok(())
        })
        .check()
        .scenario(
            "cluster.nodes = 1\n[[faults]]\nname = 'errors'\nat = '2s'\nfor = '900ms'\n\
             nodes = 'server1'\ndisk = { write_error = '100%' }",
        )
        .seed(0)
        .holds();
}
