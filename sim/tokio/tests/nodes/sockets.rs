//! The sockets behave as tokio's do on Linux. Each conversation runs once on the host's loopback
//! interface, and then between two simulated nodes.

use std::time::Duration;

/// Defines the conversations for the sockets of `$net`. Each returns what its client observed.
macro_rules! conversations {
    ($module:ident, $($net:ident)::+) => {
        mod $module {
            use $($net)::+::{TcpListener, TcpStream, UdpSocket};
            use std::io::Result;
            use std::time::Duration;
            use tokio::io::{AsyncReadExt, AsyncWriteExt};
            use tokio::time::{sleep, timeout};

            const PAUSE: Duration = Duration::from_millis(200);

            /// Handles each connection as its first byte says.
            pub(super) async fn serve(listener: TcpListener, udp: UdpSocket) -> Result<()> {
                tokio::spawn(async move {
                    let mut buffer = [0; 100];
                    while let Ok((length, peer)) = udp.recv_from(&mut buffer).await {
                        udp.send_to(&buffer[..length], peer).await.unwrap();
                    }
                });
                loop {
                    tokio::spawn(respond(listener.accept().await?.0));
                }
            }

            async fn respond(mut stream: TcpStream) -> Result<()> {
                match stream.read_u8().await? {
                    b'c' => {
                        let count = stream.read_to_end(&mut Vec::new()).await?;
                        stream.write_u64(count as u64).await
                    }
                    b'u' => stream.peek(&mut [0]).await.map(drop),
                    b's' => std::future::pending().await,
                    _ => Ok(()),
                }
            }

            async fn open(address: (&str, u16), request: &[u8]) -> Result<TcpStream> {
                let mut stream = TcpStream::connect(address).await?;
                stream.write_all(request).await?;
                Ok(stream)
            }

            pub(super) async fn observe(host: &str, ports: [u16; 3]) -> Result<String> {
                let [tcp, udp, closed] = ports;
                let mut seen = Vec::new();
                let mut note = |name: &str, result: Result<usize>| {
                    seen.push(format!("{name}: {:?}", result.map_err(|error| error.kind())));
                };
                note("refused", TcpStream::connect((host, closed)).await.map(|_| 0));

                let (mut reader, mut writer) = open((host, tcp), b"c").await?.into_split();
                writer.write_all(&vec![7; 3 << 20]).await?;
                drop(writer);
                note("half-close", reader.read_u64().await.map(|count| count as usize));
                note("end", reader.read(&mut [0]).await);

                let mut stream = open((host, tcp), b"unread").await?;
                note("closed with unread data", stream.read(&mut [0]).await);

                let mut stream = open((host, tcp), b"x").await?;
                note("closed", stream.read(&mut [0]).await);
                note("first write", stream.write(b"a").await);
                sleep(PAUSE).await;
                note("second write", stream.write(b"b").await);

                let mut stream = open((host, tcp), b"s").await?;
                note("nothing to read", stream.try_read(&mut [0]));
                let flood = timeout(PAUSE * 3, stream.write_all(&vec![0; 64 << 20])).await;
                note("backpressure", flood.map(|_| 0).map_err(Into::into));
                stream.shutdown().await?;
                note("write after shutdown", stream.write(b"a").await);

                let socket = UdpSocket::bind("0.0.0.0:0").await?;
                socket.send_to(b"hello", (host, udp)).await?;
                note("truncated", socket.recv_from(&mut [0; 3]).await.map(|(length, _)| length));
                note("too long", socket.send_to(&[0; 70_000], (host, udp)).await);
                note("no peer", socket.send(b"a").await);
                note("in use", UdpSocket::bind(socket.local_addr()?).await.map(|_| 0));
                socket.connect((host, closed)).await?;
                socket.send(b"a").await?;
                note("unreachable", socket.recv(&mut [0]).await);
                Ok(seen.join("\n"))
            }
        }
    };
}

conversations!(native, tokio::net);
conversations!(simulated, squall_tokio::net);

const EXPECTED: &str = "\
refused: Err(ConnectionRefused)
half-close: Ok(3145728)
end: Ok(0)
closed with unread data: Err(ConnectionReset)
closed: Ok(0)
first write: Ok(1)
second write: Err(BrokenPipe)
nothing to read: Err(WouldBlock)
backpressure: Err(TimedOut)
write after shutdown: Err(BrokenPipe)
truncated: Ok(3)
too long: Err(Uncategorized)
no peer: Err(Uncategorized)
in use: Err(AddrInUse)
unreachable: Err(ConnectionRefused)";

/// This also shows that a binary's other tests keep the real clock and the real `epoll_wait`.
#[tokio::test]
async fn native_sockets_have_the_expected_results() -> std::io::Result<()> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let udp = tokio::net::UdpSocket::bind("127.0.0.1:0").await?;
    // A bound TCP socket refuses connections until it listens.
    let closed = tokio::net::TcpSocket::new_v4()?;
    closed.bind(([127, 0, 0, 1], 0).into())?;
    let addresses = [listener.local_addr()?, udp.local_addr()?, closed.local_addr()?];
    tokio::spawn(native::serve(listener, udp));
    assert_eq!(
        native::observe("127.0.0.1", addresses.map(|address| address.port())).await?,
        EXPECTED
    );
    Ok(())
}

#[test]
fn simulated_sockets_have_the_same_results() {
    use squall_tokio::net::{TcpListener, UdpSocket};
    squall_tokio::cluster()
        .node("server", async |_| {
            let sockets = (TcpListener::bind("[::]:1").await?, UdpSocket::bind("0.0.0.0:2").await?);
            Ok(simulated::serve(sockets.0, sockets.1).await?)
        })
        .client(async |_| {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(simulated::observe("server1", [1, 2, 3]).await?, EXPECTED);
            Ok(())
        })
        .check()
        .scenario("cluster.nodes = 1\nnetwork.latency = '1ms'")
        .seeds(0..2)
        .holds();
}

#[test]
fn names_resolve_to_nodes_and_kinds() {
    let resolve = async |name| squall_tokio::net::lookup_host(name).await.map(Vec::from_iter);
    squall_tokio::cluster()
        .node("api", async |_| std::future::pending().await)
        .node("db", async |_| std::future::pending().await)
        .client(async move |node| {
            assert_eq!(node.name(), format!("client{}", node.index() + 1));
            assert_eq!(node.members("db"), ["db1", "db2"]);
            let all = resolve("db:5").await?;
            assert_eq!(all, [resolve("db1:5").await?, resolve("db2:5").await?].concat());
            assert_ne!(all[0], all[1]);
            let error = resolve("db3:5").await.unwrap_err().to_string();
            assert!(error.starts_with("no node is called `db3`; there are api1, "), "{error}");
            Ok(())
        })
        .check()
        .scenario("[cluster]\nnodes = { api = 1, db = 2 }\nclients = 2")
        .seed(0)
        .holds();
}
