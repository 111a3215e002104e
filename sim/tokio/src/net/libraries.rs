//! The listener and connector interfaces of axum, hyper and tonic. A user's crate cannot implement
//! them for these sockets, because it owns neither the traits nor the types.

#[cfg(feature = "hyper")]
pub use hyper::Connector;

#[cfg(feature = "axum")]
mod axum {
    use crate::net::{TcpListener, TcpStream};
    use std::net::SocketAddr;

    impl axum::serve::Listener for TcpListener {
        type Io = TcpStream;
        type Addr = SocketAddr;

        async fn accept(&mut self) -> (TcpStream, SocketAddr) {
            TcpListener::accept(self).await.expect("a simulated listener has no errors")
        }

        fn local_addr(&self) -> std::io::Result<SocketAddr> {
            TcpListener::local_addr(self)
        }
    }
}

#[cfg(feature = "hyper")]
mod hyper {
    use crate::net::TcpStream;
    use hyper_util::client::legacy::connect::{Connected, Connection};
    use hyper_util::rt::TokioIo;
    use std::io;
    use std::pin::Pin;
    use std::task::{Context, Poll};

    /// Opens the connections of an HTTP client, without TLS and without Nagle's algorithm. Pass it
    /// to hyper-util's `Builder::build`, or to tonic's `Endpoint::connect_with_connector`.
    #[derive(Clone, Copy, Debug, Default)]
    #[non_exhaustive]
    pub struct Connector;

    impl Connector {
        /// Creates the connector.
        #[must_use]
        pub fn new() -> Connector {
            Connector
        }
    }

    impl tower_service::Service<http::Uri> for Connector {
        type Response = TokioIo<TcpStream>;
        type Error = io::Error;
        type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, uri: http::Uri) -> Self::Future {
            Box::pin(async move {
                let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
                let stream = TcpStream::connect((host, uri.port_u16().unwrap_or(80))).await?;
                stream.set_nodelay(true)?;
                Ok(TokioIo::new(stream))
            })
        }
    }

    impl Connection for TcpStream {
        fn connected(&self) -> Connected {
            Connected::new()
        }
    }
}

#[cfg(feature = "tonic")]
mod tonic {
    use crate::net::{TcpListener, TcpStream};
    use futures_util::Stream;
    use tonic::transport::server::{Connected, TcpConnectInfo};

    impl TcpListener {
        /// Returns the accepted connections, for tonic's `serve_with_incoming`. As in tonic's own
        /// server, they do not use Nagle's algorithm.
        pub fn incoming(self) -> impl Stream<Item = std::io::Result<TcpStream>> + Send + Unpin {
            futures_util::stream::poll_fn(move |task| {
                let prepare =
                    |(stream, _): (TcpStream, _)| stream.set_nodelay(true).map(|()| stream);
                self.poll_accept(task).map(|accepted| Some(accepted.and_then(prepare)))
            })
        }
    }

    impl Connected for TcpStream {
        type ConnectInfo = TcpConnectInfo;

        fn connect_info(&self) -> TcpConnectInfo {
            TcpConnectInfo {
                local_addr: self.local_addr().ok(),
                remote_addr: self.peer_addr().ok(),
            }
        }
    }
}
