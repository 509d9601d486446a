//! Scrape targets on loopback that serve recorded pages.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_mocks::Response;

/// The label `instance` of a host that shows recorded pages.
pub fn instance(host: usize) -> String {
    format!("host-{host:05}.example.com:9100")
}

/// Starts `count` targets, and returns the `host:port` of each. They run until the process ends.
///
/// Each target moves to the next page once per `interval`, so that all its scrapers get the same data.
pub fn serve_pages(pages: &[String], count: usize, interval: Duration) -> Result<Vec<String>> {
    ensure!(!pages.is_empty(), "there are no pages to serve");
    let encodings = pages.iter().map(|page| Ok((page.clone(), gzip(page)?)));
    let pages = Arc::new(encodings.collect::<io::Result<Vec<_>>>()?);
    let begun = Instant::now();
    let open = |target: usize| {
        let pages = pages.clone();
        quorate_mocks::listen(move |incoming| {
            let turn = begun.elapsed().div_duration_f64(interval) as usize;
            let (plain, gzip) = &pages[(turn + target) % pages.len()];
            let response = if incoming.head.header("accept-encoding").contains("gzip") {
                Response::new(200, gzip.clone()).header("content-encoding", "gzip")
            } else {
                Response::new(200, plain.clone())
            };
            response.header("content-type", "text/plain; version=0.0.4; charset=utf-8")
        })
    };
    Ok((0..count).map(|target| open(target).to_string()).collect())
}

fn gzip(page: &str) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(page.as_bytes())?;
    encoder.finish()
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn a_connection_gets_its_targets_page_compressed_only_if_it_asks() {
        let pages = ["a 1\n".to_owned(), "a 2\n".to_owned()];
        let targets = serve_pages(&pages, 2, Duration::from_secs(3_600)).unwrap();
        let agent = ureq::agent();
        let url = format!("http://{}/metrics", targets[1]);
        let compressed = agent.get(&url).header("Accept-Encoding", "gzip").call().unwrap();
        let mut first = String::new();
        flate2::read::GzDecoder::new(compressed.into_body().into_reader())
            .read_to_string(&mut first)
            .unwrap();
        assert_eq!(first, "a 2\n");

        let mut plain = agent.get(&url).call().unwrap();
        assert_eq!(
            plain.headers()["content-type"],
            "text/plain; version=0.0.4; charset=utf-8"
        );
        assert_eq!(plain.headers()["content-length"], "4");
        assert_eq!(plain.body_mut().read_to_string().unwrap(), "a 2\n");
    }
}
