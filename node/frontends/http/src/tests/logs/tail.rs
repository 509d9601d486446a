//! The WebSocket that follows lines.

use quorate_access::Tokens;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{self, HandshakeError, Message, WebSocket};

use super::*;
use crate::tests::access::token;

#[derive(Debug)]
struct Tail(WebSocket<TcpStream>);

impl Logs {
    /// Opens a tail. If it is refused, returns the status and the text of the refusal.
    fn tail(&self, more: Pairs<'_>, headers: Pairs<'_>) -> Result<Tail, (u16, String)> {
        let params = form(&[more, &[SHOP, ("start", "0")]].concat());
        let mut request = format!("ws://{}{API}/tail?{params}", self.server.address)
            .into_client_request()
            .unwrap();
        for (name, value) in headers {
            request
                .headers_mut()
                .insert(name.parse::<http::HeaderName>().unwrap(), value.parse().unwrap());
        }
        match tungstenite::client(request, self.server.raw("")) {
            Ok((socket, _)) => Ok(Tail(socket)),
            Err(HandshakeError::Failure(tungstenite::Error::Http(response))) => {
                let (head, body) = response.into_parts();
                Err((
                    head.status.as_u16(),
                    String::from_utf8(body.unwrap_or_default()).unwrap(),
                ))
            }
            Err(error) => panic!("{error}"),
        }
    }
}

impl Tail {
    /// Reads the next message that is not a ping.
    fn read(&mut self) -> Message {
        std::iter::repeat_with(|| self.0.read().unwrap())
            .find(|message| !message.is_ping())
            .unwrap()
    }

    fn json(&mut self) -> Value {
        serde_json::from_str(self.read().to_text().unwrap()).unwrap()
    }

    /// Reads messages until at least `lines` lines have arrived, and returns the texts of all lines, joined by spaces.
    fn texts(&mut self, lines: usize) -> String {
        let mut all = Vec::new();
        while all.len() < lines {
            all.extend(texts(&self.json()["streams"]));
        }
        all.join(" ")
    }

    /// Waits for the connection to close, and returns the close code and the reason. As in a browser, the code is 1006
    /// if there was no close frame.
    fn closed(mut self) -> (u16, String) {
        match std::iter::repeat_with(|| self.0.read())
            .find(|read| !matches!(read, Ok(Message::Ping(_))))
            .unwrap()
        {
            Ok(Message::Close(Some(frame))) => (frame.code.into(), frame.reason.to_string()),
            Err(error) if !error.to_string().contains("temporarily unavailable") => (1006, String::new()),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_tail_sends_the_newest_lines_and_then_each_arrival_once_through_failures() {
    let logs = short_pages(at_seconds(11..=13));
    let mut tail = logs.tail(&[("limit", "2"), ("delay_for", "0")], &[]).unwrap();
    assert_eq!(tail.texts(2), "12 13");
    let failure = ApiError::new(ErrorCode::NoLeader, "an election");
    logs.lines.failures.lock().extend([failure.clone(), failure]);
    logs.lines.entries.lock().extend(at_seconds([1, 14, 14, 15, 16]));
    assert_eq!(tail.texts(5), "1 14 14 15 16");
    // The server must not mistake WebSocket frames for the head of an HTTP request.
    tail.0.send(Message::Ping("here".into())).unwrap();
    assert_eq!(tail.read(), Message::Pong("here".into()));
    logs.lines
        .failures
        .lock()
        .push_back(ApiError::new(ErrorCode::QueryLimit, "too much"));
    assert_eq!(tail.closed(), (1011, "too much".to_owned()));
}

#[test]
fn messages_keep_the_order_of_lines_and_have_a_bounded_size() {
    let large = "x".repeat(64 << 10);
    let logs = logs(vec![
        entry(1, "b", &large),
        entry(2, "b", "2"),
        entry(3, "a", "3"),
        entry(4, "b", "4"),
    ]);
    let mut tail = logs.tail(&[], &[CATEGORIZE]).unwrap();
    assert_eq!(texts(&tail.json()["streams"]), [large]);
    let stream = |service, time| json!({"stream": {"service_name": service}, "values": [[time, time, {}]]});
    let streams = [stream("b", "2"), stream("a", "3"), stream("b", "4")];
    assert_eq!(
        tail.json(),
        json!({"streams": streams, "encodingFlags": ["categorize-labels"]})
    );
    tail.0.send(Message::text("x".repeat(2 << 10))).unwrap();
    let mut rest = std::iter::from_fn(|| tail.0.read().ok());
    assert!(rest.all(|message| message.is_ping()));
}

#[test]
fn a_tail_is_refused_before_the_upgrade() {
    let logs = short_pages(at_seconds(1..=3));
    for (params, status, words) in [
        (("delay_for", "1"), 400, "\"delay_for\""),
        (("end", "5"), 400, "\"end\""),
        (("regexp", "a"), 400, "\"regexp\""),
        (("limit", "3"), 422, "at most 16 MiB of lines, which are only 2"),
    ] {
        let refusal = logs.tail(&[params], &[]).unwrap_err();
        assert!(refusal.0 == status && refusal.1.contains(words), "{refusal:?}");
    }
}

#[test]
fn tails_are_bounded_for_a_tenant_and_on_a_node() {
    let logs = logs(Vec::new());
    let open = |tenant| logs.tail(&[], &[("x-scope-orgid", tenant)]);
    let mut tails = Vec::new();
    for (tenants, refused, words) in [
        (&["a"][..], "a", "tails of this tenant (the limit is 20)"),
        (
            &["b", "c", "d", "e"],
            "f",
            "tails on this node (the limit is 100)",
        ),
    ] {
        tails.extend(
            tenants
                .iter()
                .flat_map(|tenant| [*tenant; 20])
                .map(|tenant| open(tenant).unwrap()),
        );
        let refusal = open(refused).unwrap_err();
        assert!(refusal.0 == 503 && refusal.1.contains(words), "{refusal:?}");
    }
    // The connections still count against `http_max_connections`.
    assert!(logs.server.metrics.connections().get() >= 100);
    drop(tails);
    open("a").unwrap();
}

#[test]
fn a_tail_ends_with_its_token_and_with_its_node() {
    let logs = logs(Vec::new());
    let mut tokens = Tokens::new();
    let kept = format!("Bearer {}", token(&mut tokens, "read@a", NOW_MS + 1));
    let without_revoked = tokens.clone();
    let revoked = format!("Bearer {}", token(&mut tokens, "read@a", NOW_MS + 1));
    logs.server.access.set_tokens(tokens);
    let [mut kept, revoked] =
        [kept, revoked].map(|token| logs.tail(&[], &[("authorization", &token)]).unwrap());
    logs.server.access.set_tokens(without_revoked);
    assert_eq!(revoked.closed().0, 1008);
    logs.lines.entries.lock().extend(at_seconds([1]));
    assert_eq!(kept.texts(1), "1");
    logs.server.backend.stop();
    assert_eq!(kept.closed().0, 1006);
    let drained =
        async { tokio::time::timeout(Duration::from_secs(20), logs.server.backend.drained()).await };
    logs.server.runtime.block_on(drained).unwrap();
}

#[test]
fn a_page_of_another_site_needs_cors_and_gets_no_login() {
    let logs = serve_lines(FakeLines::default(), Vec::new(), |config| {
        config.http_cors_origin.0 = "https://grafana.example".into();
    });
    let own = format!("http://{}", logs.server.address);
    let statuses = |more: Pairs<'_>| {
        [&*own, "https://grafana.example", "https://other.example"].map(|origin| {
            let opened = logs.tail(&[], &[more, &[("origin", origin)]].concat());
            opened.map_or_else(|(status, _)| status, |_| 101)
        })
    };
    assert_eq!(statuses(&[]), [101, 101, 403]);
    let mut tokens = Tokens::new();
    let reader = format!("Bearer {}", token(&mut tokens, "read@a", NOW_MS + 1));
    logs.server.access.set_tokens(tokens);
    assert_eq!(statuses(&[("authorization", &reader)]), [101, 403, 403]);
}
