//! Connects to whichever address of a name accepts first, as RFC 8305 describes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;

/// If an address hasn't responded after this long, the next one is tried in parallel.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Tries `addresses` in their order, and returns the first connection or the last error.
pub(crate) async fn first_connection<Stream, F>(
    addresses: &[SocketAddr],
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<Stream>
where
    Stream: Send + 'static,
    F: Future<Output = io::Result<Stream>> + Send + 'static,
{
    let mut untried = addresses.iter().copied();
    let mut attempts = JoinSet::new();
    let mut last_error = io::Error::other("the name has no address");
    loop {
        if let Some(address) = untried.next() {
            attempts.spawn(connect(address));
        }
        let ended = tokio::select! {
            ended = attempts.join_next() => ended,
            () = tokio::time::sleep(ATTEMPT_DELAY), if untried.len() > 0 => continue,
        };
        let Some(ended) = ended else {
            return Err(last_error);
        };
        match ended? {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    const SILENT: u16 = 1;
    const REFUSES: u16 = 2;
    const WORKS: u16 = 3;

    async fn connect(address: SocketAddr) -> io::Result<u16> {
        match address.port() {
            SILENT => std::future::pending().await,
            REFUSES => Err(io::ErrorKind::ConnectionRefused.into()),
            port => Ok(port),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_costs_a_short_delay_and_one_that_refuses_costs_none() {
        let cases = [
            (vec![WORKS, SILENT], Ok(WORKS), 0),
            (vec![REFUSES, WORKS], Ok(WORKS), 0),
            (vec![SILENT, REFUSES, SILENT, WORKS], Ok(WORKS), 2),
            (vec![REFUSES, REFUSES], Err(io::ErrorKind::ConnectionRefused), 0),
        ];
        for (ports, expected, delays) in cases {
            let addresses =
                Vec::from_iter(ports.iter().map(|port| SocketAddr::from(([192, 0, 2, 1], *port))));
            let began = Instant::now();
            let found = first_connection(&addresses, connect).await;
            assert_eq!(found.map_err(|error| error.kind()), expected, "{ports:?}");
            assert_eq!(began.elapsed(), delays * ATTEMPT_DELAY, "{ports:?}");
        }
    }
}
