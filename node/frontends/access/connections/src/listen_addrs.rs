//! The addresses at which one server is reached.

use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// The capacity of the queue for connections that another port has passed on to this server.
const WAITING: usize = 4;

/// Where the connections of a server come from.
#[derive(Debug, Default)]
pub struct ListenAddrs {
    all: Vec<ListenAddr>,
    /// The address that is polled first. It rotates, so that a busy address doesn't starve the others.
    turn: AtomicUsize,
}

#[derive(Debug)]
enum ListenAddr {
    Own(TcpListener),
    Shared(Mutex<mpsc::Receiver<TcpStream>>),
}

impl From<TcpListener> for ListenAddrs {
    fn from(listener: TcpListener) -> ListenAddrs {
        let mut listen_addrs = ListenAddrs::default();
        listen_addrs.add(listener);
        listen_addrs
    }
}

impl ListenAddrs {
    /// Adds an address at which the server listens itself.
    pub fn add(&mut self, listener: TcpListener) {
        self.all.push(ListenAddr::Own(listener));
    }

    /// Returns a sender through which the server of another port can pass connections to this server.
    pub fn share(&mut self) -> mpsc::Sender<TcpStream> {
        let (sender, passed) = mpsc::channel(WAITING);
        self.all.push(ListenAddr::Shared(Mutex::new(passed)));
        sender
    }

    pub(crate) async fn accept(&self) -> io::Result<TcpStream> {
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % self.all.len().max(1);
        poll_fn(|context| {
            for listen_addr in self.all[first..].iter().chain(&self.all[..first]) {
                let came = match listen_addr {
                    ListenAddr::Own(listener) => listener
                        .poll_accept(context)
                        .map_ok(|(stream, _)| stream)
                        .map(Some),
                    ListenAddr::Shared(passed) => {
                        passed.lock().poll_recv(context).map(|stream| stream.map(Ok))
                    }
                };
                if let Poll::Ready(Some(stream)) = came {
                    return Poll::Ready(stream);
                }
            }
            Poll::Pending
        })
        .await
    }
}
