//! The tests of the Model Context Protocol that need a socket. The other tests are in the protocol's own crate.

use super::*;

const CALL: &str =
    r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"query","arguments":{"query":"up"}}}"#;

#[test]
fn tools_are_served_below_a_prefix() {
    let server = server_with(|config| config.http_route_prefix = "/q".into());
    for path in ["/mcp", "/q/mcp", "/q/mcp/"] {
        let reply = server.post(path, &[("content-type", "application/json")], CALL.as_bytes());
        assert!(
            reply.text().contains(r#""isError":false"#),
            "{path}: {}",
            reply.text()
        );
    }
}

#[test]
fn a_client_that_leaves_cancels_its_tool() {
    let server = server_with(|config| config.read.timeout = Duration::from_secs(600));
    *server.fake.hold.lock() = Some(CancellationToken::new());
    // The body arrives in two pieces, of which admission sees only the first.
    let (first, second) = CALL.split_at(20);
    let head = "POST /mcp HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n";
    let holders = Arc::strong_count(&server.fake);
    let stream = server.raw(&format!(
        "{head}{:x}\r\n{first}\r\n{:x}\r\n{second}\r\n0\r\n\r\n",
        first.len(),
        second.len()
    ));
    let wait_until = |what: &str, holds: &dyn Fn() -> bool| {
        let began = std::time::Instant::now();
        while !holds() {
            assert!(began.elapsed() < Duration::from_secs(20), "{what}");
            std::thread::yield_now();
        }
    };
    // A running tool holds a reference to the node's APIs, so the reference count shows when it runs.
    wait_until("the tool begins", &|| Arc::strong_count(&server.fake) > holders);
    drop(stream);
    wait_until("the tool ends", &|| Arc::strong_count(&server.fake) == holders);
    assert!(server.fake.asked.lock().is_empty());
}
