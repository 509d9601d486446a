use proptest::prelude::*;
use tokio::io::AsyncReadExt;

use super::*;

/// Returns what hyper would read if a client sent `pieces`.
fn passed_on(pieces: &[&[u8]], max_bytes: usize, budget_bytes: u64) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let mut stream: Box<dyn AsyncRead + Unpin + '_> = Box::new(tokio::io::empty());
        for piece in pieces {
            stream = Box::new(stream.chain(*piece));
        }
        let limits = HeadLimits {
            max_bytes,
            budget: BytesInFlight::new(budget_bytes),
        };
        let mut heads = Heads::new(stream, limits);
        let mut read = Vec::new();
        heads.read_to_end(&mut read).await.unwrap();
        assert_eq!(heads.limits.budget.used(), 0);
        String::from_utf8(read).unwrap()
    })
}

fn long_get(query: &str) -> String {
    format!("GET /a?{query} HTTP/1.1\r\nhost: x\r\n\r\n")
}

const SHORT: &str = "GET /b?c=d HTTP/1.1\r\nhost: x\r\n\r\n";
const TYPED: &str = "GET /`?q=a{b=\"#ü\"}>1 HTTP/1.1\r\nx: \"<\r\n\r\n";
const ESCAPED: &str = "GET /%60?q=a{b=%22%23%C3%BC%22}%3E1 HTTP/1.1\r\nx: \"<\r\n\r\n";
/// A request whose body looks like a head that needs escapes.
const HEAD_AS_BODY: &str = "POST /w HTTP/1.1\r\ncontent-length: 20\r\n\r\nGET /?\" HTTP/1.1\r\n\r\n";
const HEAD_AS_CHUNK: &str =
    "POST /w HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n14\r\nGET /?\" HTTP/1.1\r\n\r\n\r\n0\r\n\r\n";
const SIZED: &str = "POST /w HTTP/1.1\r\nContent-Length: 9\r\n\r\nGET\r\n\r\n\r\n";
const CHUNKED: &str = "POST /w HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n9;x=1\r\nGET\r\n\r\n\r\n\r\na\r\n0123456789\r\n0\r\nt: 1\r\n\r\n";

#[test]
fn a_long_query_becomes_a_header() {
    let query = "q=1&".repeat(20_000);
    let expected = format!("GET /a HTTP/1.1\r\n{QUERY_HEADER}: {query}\r\nhost: x\r\n\r\n");
    let sent = long_get(&query);
    assert_eq!(passed_on(&[sent.as_bytes()], 1 << 20, 1 << 20), expected);
}

#[test]
fn what_is_too_large_is_sent_on_to_be_refused() {
    let refused = |error: HeadError| {
        format!(
            "GET {} HTTP/1.1\r\nhost: -\r\nconnection: close\r\n\r\n",
            error.path()
        )
    };
    let sent = long_get(&"q".repeat(200_000));
    let pieces: Vec<&[u8]> = sent.as_bytes().chunks(7_000).collect();
    assert_eq!(passed_on(&pieces, 100_000, 1 << 20), refused(HeadError::TooLarge));
    assert_eq!(
        passed_on(&[sent.as_bytes()], 100_000, 1 << 20),
        refused(HeadError::TooLarge)
    );
    assert_eq!(passed_on(&pieces, 1 << 20, 100_000), refused(HeadError::NoRoom));
    assert!(passed_on(&pieces, 1 << 20, 200_000).contains(QUERY_HEADER));
}

#[test]
fn a_query_that_is_too_long_with_its_escapes_becomes_a_header() {
    let query = "\"".repeat(30_000);
    let expected = format!("GET /a HTTP/1.1\r\n{QUERY_HEADER}: {query}\r\nhost: x\r\n\r\n");
    assert!(passed_on(&[long_get(&query).as_bytes()], 1 << 20, 1 << 20) == expected);
}

#[test]
fn a_head_may_come_byte_by_byte_after_empty_lines() {
    let sent = format!("\r\n\n{TYPED}\r\n{SHORT}");
    let pieces: Vec<&[u8]> = sent.as_bytes().chunks(1).collect();
    assert_eq!(passed_on(&pieces, 1 << 20, 1 << 20), [ESCAPED, SHORT].concat());
}

proptest! {
    #[test]
    fn requests_come_through_in_whatever_pieces(
        requests in prop::collection::vec(prop::sample::select(vec!["long", SHORT, SIZED, CHUNKED, TYPED, HEAD_AS_BODY, HEAD_AS_CHUNK]), 0..6),
        cuts in prop::collection::vec(0.0..1.0f64, 0..8),
        rest in prop::sample::select(vec!["", "GET /cut", "\r\n\r\n"]),
    ) {
        let query = "q".repeat(70_000);
        let long = long_get(&query);
        let moved = format!("GET /a HTTP/1.1\r\n{QUERY_HEADER}: {query}\r\nhost: x\r\n\r\n");
        let sent = requests.concat().replace("long", &long) + rest;
        let expected = requests.concat().replace("long", &moved).replace(TYPED, ESCAPED);
        let mut cuts: Vec<usize> = cuts.iter().map(|cut| (cut * sent.len() as f64) as usize).collect();
        cuts.extend([0, sent.len()]);
        cuts.sort_unstable();
        let pieces: Vec<&[u8]> = cuts.windows(2).map(|cut| &sent.as_bytes()[cut[0]..cut[1]]).collect();
        prop_assert!(passed_on(&pieces, 1 << 20, 1 << 20) == expected);
    }
}
