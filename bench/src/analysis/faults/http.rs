//! The subset of HTTP/1.1 that the services need: GET over persistent connections. It is cheap enough that a hundred
//! services leave most of the machine to the node.

use std::io::{BufRead as _, BufReader, Error, ErrorKind, Read as _, Result, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use super::sync::Shared;

const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_IDLE_CONNECTIONS: usize = 32;
/// The pause after a failed `accept`. Without it the loop would spin, because `accept` fails immediately for as long as
/// the process has no file descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Reads the head of a message, and returns its first line and the value of one header.
fn read_head(reader: &mut BufReader<TcpStream>, header: &str) -> Result<(String, String)> {
    let mut first = String::new();
    let mut value = String::new();
    reader.read_line(&mut first)?;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        match line.split_once(':') {
            Some((name, text)) if name == header => text.trim().clone_into(&mut value),
            Some(_) => {}
            None => return Ok((first, value)),
        }
    }
}

/// Answers each connection on a thread of its own, with the status and body that `handle` returns for a path and a
/// caller.
pub(super) fn serve(
    listener: &TcpListener,
    handle: impl Fn(&str, &str) -> (u16, String) + Send + Sync + 'static,
) {
    let handle = Arc::new(handle);
    for stream in listener.incoming() {
        let Ok(stream) = stream else {
            std::thread::sleep(ACCEPT_PAUSE);
            continue;
        };
        let handle = handle.clone();
        let mut reader = BufReader::new(stream);
        std::thread::spawn(move || {
            while let Ok((first, caller)) = read_head(&mut reader, "caller") {
                let (status, body) = handle(first.split(' ').nth(1).unwrap_or("/"), &caller);
                let response = format!(
                    "HTTP/1.1 {status} \r\ncontent-type: text/plain; version=0.0.4\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                if reader.get_mut().write_all(response.as_bytes()).is_err() {
                    break;
                }
            }
        });
    }
}

/// The client of one service.
#[derive(Debug)]
pub(super) struct Client {
    address: SocketAddr,
    caller: String,
    idle: Shared<Vec<BufReader<TcpStream>>>,
}

impl Client {
    pub(super) fn new(address: SocketAddr, caller: &str) -> Client {
        Client {
            address,
            caller: caller.to_owned(),
            idle: Shared::default(),
        }
    }

    /// Sends a GET and returns the response body. Fails unless the status is 200.
    pub(super) fn get(&self, path: &str) -> Result<String> {
        let idle = self.idle.lock().pop();
        let mut reader = match idle {
            Some(reader) => reader,
            None => {
                let stream = TcpStream::connect_timeout(&self.address, TIMEOUT)?;
                stream.set_read_timeout(Some(TIMEOUT))?;
                BufReader::new(stream)
            }
        };
        let request = format!(
            "GET {path} HTTP/1.1\r\nhost: {}\r\ncaller: {}\r\n\r\n",
            self.address, self.caller
        );
        reader.get_mut().write_all(request.as_bytes())?;
        let (first, length) = read_head(&mut reader, "content-length")?;
        let mut body = String::new();
        reader
            .by_ref()
            .take(length.parse().map_err(Error::other)?)
            .read_to_string(&mut body)?;
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push(reader);
        }
        if first.starts_with("HTTP/1.1 200") {
            Ok(body)
        } else {
            Err(Error::other(body))
        }
    }
}
