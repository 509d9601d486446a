//! Scrape targets on loopback that serve recorded pages.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;

/// The whole responses that carry a page.
struct Responses {
    plain: Vec<u8>,
    gzip: Vec<u8>,
}

struct Pages {
    responses: Vec<Responses>,
    begun: Instant,
    interval: Duration,
}

/// The label `instance` of a host that shows recorded pages.
pub fn instance(host: usize) -> String {
    format!("host-{host:05}.example.com:9100")
}

/// Opens `count` targets until the process ends, and returns the `host:port` of each.
///
/// Each target turns to the next page once in an `interval`, so that all its scrapers get the same data.
pub fn serve_pages(pages: &[String], count: usize, interval: Duration) -> Result<Vec<String>> {
    ensure!(!pages.is_empty(), "there are no pages to serve");
    let responses = pages.iter().map(|page| Responses::of(page));
    let pages = Arc::new(Pages {
        responses: responses.collect::<io::Result<_>>()?,
        begun: Instant::now(),
        interval,
    });
    let mut addresses = Vec::new();
    for target in 0..count {
        let listener = TcpListener::bind("127.0.0.1:0").context("can't open a target; check `ulimit -n`")?;
        addresses.push(listener.local_addr()?.to_string());
        let pages = pages.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let Ok(stream) = stream else {
                    eprintln!("target {target} can't accept connections; check `ulimit -n`");
                    return;
                };
                let pages = pages.clone();
                // A scraper that stops breaks its connections. Other failures show as targets that are down.
                std::thread::spawn(move || pages.serve(target, &stream));
            }
        });
    }
    Ok(addresses)
}

impl Responses {
    fn of(page: &str) -> io::Result<Responses> {
        let response = |headers: &str, body: &[u8]| {
            let head = format!(
                "HTTP/1.1 200 OK\r\ncontent-type: text/plain; version=0.0.4; charset=utf-8\r\n\
                 {headers}content-length: {}\r\n\r\n",
                body.len()
            );
            [head.as_bytes(), body].concat()
        };
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(page.as_bytes())?;
        let compressed = encoder.finish()?;
        Ok(Responses {
            plain: response("", page.as_bytes()),
            gzip: response("content-encoding: gzip\r\n", &compressed),
        })
    }
}

impl Pages {
    /// Answers the requests of a connection, which have no bodies.
    fn serve(&self, target: usize, mut stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut wants_gzip = false;
        for line in BufReader::new(stream).lines() {
            let line = line?.to_ascii_lowercase();
            wants_gzip |= line.starts_with("accept-encoding:") && line.contains("gzip");
            if line.is_empty() {
                let turn = self.begun.elapsed().div_duration_f64(self.interval) as usize;
                let page = &self.responses[(turn + target) % self.responses.len()];
                stream.write_all(if wants_gzip { &page.gzip } else { &page.plain })?;
                wants_gzip = false;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn a_connection_gets_its_targets_page_compressed_only_if_it_asks() {
        let pages = ["a 1\n".to_owned(), "a 2\n".to_owned()];
        let targets = serve_pages(&pages, 2, Duration::from_secs(3_600)).unwrap();
        let mut stream = TcpStream::connect(&targets[1]).unwrap();
        let requests = "GET /metrics HTTP/1.1\r\nAccept-Encoding: gzip\r\n\r\nGET /metrics HTTP/1.1\r\n\r\n";
        stream.write_all(requests.as_bytes()).unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        let mut received = Vec::new();
        stream.read_to_end(&mut received).unwrap();
        assert!(received.ends_with(b"charset=utf-8\r\ncontent-length: 4\r\n\r\na 2\n"));

        let body = received.windows(4).position(|four| four == b"\r\n\r\n").unwrap() + 4;
        let mut first = String::new();
        flate2::read::GzDecoder::new(&received[body..])
            .read_to_string(&mut first)
            .unwrap();
        assert_eq!(first, "a 2\n");
    }
}
