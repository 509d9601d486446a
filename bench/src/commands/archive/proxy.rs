//! A proxy in front of a bucket, which delays and counts the requests to the bucket.
//!
//! The proxy relays raw bytes, because the signature of a request covers its headers. It can still find the requests:
//! an HTTP/1.1 client sends a request only after the previous response, so each request arrives at the start of a read.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];
const RANGE: &[u8] = b"\r\nrange:";
const BUFFER_BYTES: usize = 64 << 10;

/// The traffic that has passed through the proxy.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    pub(super) requests: u64,
    /// The bytes of the responses to GET, with their headers, keyed by the path of the request.
    pub(super) read_by_path: BTreeMap<String, u64>,
    /// The paths that were requested with a `Range` header.
    pub(super) ranged_paths: BTreeSet<String>,
}

impl Traffic {
    pub(super) fn read_bytes(&self) -> u64 {
        self.read_by_path.values().sum()
    }
}

/// The proxy, which listens until it is dropped.
#[derive(Debug)]
pub(super) struct Proxy {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    delay: Mutex<Duration>,
    traffic: Mutex<Traffic>,
    /// Requests wait while this lock is held for writing.
    gate: RwLock<()>,
    is_dropped: AtomicBool,
}

/// Locks the mutex and ignores poisoning. No update can be left half done, so a panic elsewhere doesn't matter.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Proxy {
    /// Starts a proxy for `server`, which is `host:port`. It adds no delay at first.
    pub(super) fn start(server: String) -> io::Result<Proxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let shared = Arc::<Shared>::default();
        let serving = shared.clone();
        std::thread::spawn(move || {
            let clients = listener.incoming().flatten();
            for client in clients.take_while(|_| !serving.is_dropped.load(Ordering::Relaxed)) {
                let shared = serving.clone();
                let server = server.clone();
                // An error closes the connection, which the client notices.
                std::thread::spawn(move || shared.relay(&client, &server));
            }
        });
        Ok(Proxy { address, shared })
    }

    /// Makes each further request wait this long.
    pub(super) fn set_delay(&self, delay: Duration) {
        *lock(&self.shared.delay) = delay;
    }

    /// Returns the traffic since the last call.
    pub(super) fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut lock(&self.shared.traffic))
    }

    /// Holds all requests back while `work` runs.
    pub(super) fn hold_during<T>(&self, work: impl FnOnce() -> T) -> T {
        let _closed = self.shared.gate.write();
        work()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.is_dropped.store(true, Ordering::Relaxed);
        // Connect once to wake the listener, which checks the flag only when a client connects.
        let _woken = TcpStream::connect(self.address);
    }
}

impl Shared {
    fn relay(&self, client: &TcpStream, server: &str) -> io::Result<()> {
        let server = &TcpStream::connect(server)?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let path_of_get = Mutex::new(None);
        let on_request = |bytes: &[u8]| {
            let Some((method, path)) = request_line(bytes) else {
                return;
            };
            lock(&self.traffic).requests += 1;
            if bytes
                .windows(RANGE.len())
                .any(|window| window.eq_ignore_ascii_case(RANGE))
            {
                lock(&self.traffic).ranged_paths.insert(path.clone());
            }
            *lock(&path_of_get) = (method == "GET").then_some(path);
            drop(self.gate.read());
            let delay = *lock(&self.delay);
            std::thread::sleep(delay);
        };
        let on_response = |bytes: &[u8]| {
            if let Some(path) = lock(&path_of_get).clone() {
                *lock(&self.traffic).read_by_path.entry(path).or_default() += bytes.len() as u64;
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| copy(server, client, on_response));
            copy(client, server, on_request);
        });
        Ok(())
    }
}

/// Copies until either side has ended, and then closes both. `inspect` gets the bytes before they are passed on.
fn copy(mut from: &TcpStream, mut to: &TcpStream, inspect: impl Fn(&[u8])) {
    let mut buffer = vec![0; BUFFER_BYTES];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        inspect(&buffer[..length]);
        if to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    for stream in [from, to] {
        let _closed = stream.shutdown(Shutdown::Both);
    }
}

/// Returns the method and the path if the bytes are the start of a request. A body can't be mistaken for a request,
/// because bodies are encrypted.
fn request_line(bytes: &[u8]) -> Option<(&'static str, String)> {
    let mut words = bytes.split(|byte| b" ?".contains(byte));
    let first = words.next()?;
    let path = words.next()?;
    let method = METHODS.into_iter().find(|method| method.as_bytes() == first)?;
    path.starts_with(b"/")
        .then(|| (method, String::from_utf8_lossy(path).into_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use quorate_mocks::{MockServer, Response};

    use super::*;
    use crate::servers::until;

    #[test]
    fn requests_on_one_connection_are_each_delayed_counted_and_held() {
        let server = MockServer::start(|_| Response::new(200, vec![7; 300_000]));
        let proxy = Proxy::start(server.address()).unwrap();
        let agent = ureq::agent();
        let url = format!("http://{}/object?part=1", proxy.address);
        let read =
            |mut response: ureq::http::Response<ureq::Body>| response.body_mut().read_to_vec().unwrap();
        let get = || assert_eq!(read(agent.get(&url).call().unwrap()), [7; 300_000]);

        proxy.set_delay(Duration::from_millis(30));
        let began = Instant::now();
        get();
        read(agent.put(&url).send(vec![b' '; 500_000]).unwrap());
        get();
        assert!(began.elapsed() >= Duration::from_millis(90));
        let traffic = proxy.take_traffic();
        assert_eq!(traffic.requests, 3);
        assert_eq!(Vec::from_iter(traffic.read_by_path.keys()), ["/object"]);
        assert!((600_000..601_000).contains(&traffic.read_bytes()), "{traffic:?}");

        assert!(traffic.ranged_paths.is_empty());
        read(agent.get(&url).header("Range", "bytes=0-9").call().unwrap());
        assert_eq!(Vec::from_iter(proxy.take_traffic().ranged_paths), ["/object"]);

        proxy.set_delay(Duration::ZERO);
        std::thread::scope(|scope| {
            proxy.hold_during(|| {
                scope.spawn(get);
                let has_arrived = || {
                    anyhow::ensure!(proxy.take_traffic().requests == 1, "no request has come");
                    Ok(())
                };
                until(Duration::from_secs(30), has_arrived).unwrap();
                // This request bypasses the proxy, and overtakes the one that is held.
                read(ureq::get(server.url("/other")).call().unwrap());
                assert_eq!(server.requests().len(), 5);
            });
        });
        assert_eq!(server.requests().len(), 6);
    }
}
