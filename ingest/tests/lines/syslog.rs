//! Syslog's formats and frames.

use quorate_ingest::lines::Additions;
use quorate_ingest::lines::syslog::{self, Frame, Framer, MAX_FRAME_BYTES, Zone};

use super::*;

fn ns(time: &str) -> u64 {
    time.parse::<jiff::Timestamp>().unwrap().as_nanosecond() as u64
}

fn read_at(now: &str, zone: &str, message: &[u8], cut_bytes: usize) -> Line {
    let frame = Frame {
        message,
        cut_bytes,
        sender: "::ffff:192.0.2.1".parse().ok(),
    };
    let context = LineContext {
        now_ns: ns(now),
        ..CONTEXT
    };
    let mut decoded = syslog::decode(&[frame], &Zone::named(zone).unwrap(), [], &context).unwrap();
    assert_eq!((decoded.lines.len(), decoded.fingerprint), (1, None));
    decoded.lines.remove(0)
}

/// Parses a message, and returns its time, host, app, metadata and text. The level and the sender are left out of the
/// metadata.
fn parts(message: &str) -> String {
    let mut line = read_at("2024-10-12T00:00:00Z", "Europe/Berlin", message.as_bytes(), 0);
    assert_eq!(find(&line.metadata, "sender_address"), Some("192.0.2.1"));
    line.metadata
        .retain(|(name, _)| !["detected_level", "severity", "sender_address"].contains(&&**name));
    let label = |name| find(line.stream.labels(), name).unwrap_or_default();
    let time = jiff::Timestamp::from_nanosecond(line.time_ns.into())
        .unwrap()
        .to_string();
    let time = time.replace("2024-10-12T00:00:00Z", "now");
    [
        &time,
        label("host"),
        label("app"),
        &shown(&line.metadata),
        &line.text,
    ]
    .join("|")
}

#[test]
fn rfc_5424_is_read_with_its_structured_data() {
    for (message, expected) in [
        (
            "<34>1 2003-10-11T22:14:15.003Z h.example.com su - ID47 - \u{feff}it failed\r\n",
            "2003-10-11T22:14:15.003Z|h.example.com|su|msgid=ID47|it failed",
        ),
        (
            "<165>1 2003-08-24T05:14:15.000003-07:00 h a 87 - - two\nlines",
            "2003-08-24T12:14:15.000003Z|h|a|procid=87|two\nlines",
        ),
        (
            "<13>1 2024-07-01T12:00:00 h a - - - local",
            "2024-07-01T10:00:00Z|h|a||local",
        ),
        (
            "<13>1 2024-13-01T12:00:00Z h a - - - b",
            "now|h|a|invalid_time=2024-13-01T12:00:00Z|b",
        ),
        ("<13>1 - h a - - -  GET /", "now|h|a||GET /"),
        ("<13>1 - h a - - -   at Main", "now|h|a|| at Main"),
        ("<13>1 - h  - - - b", "now|h|||b"),
        ("<13>1 - - - - - -", "now|192.0.2.1|||"),
        (
            r#"<13>1 - h a - - [x@1 q="\"\\\]\n" e=""][origin ip="1" v="]" ip="2"][token@2] [b] c"#,
            r#"now|h|a|origin_ip=1,2 origin_v=] token_2=true x_1_e= x_1_q="\]\n|[b] c"#,
        ),
        (r#"<13>1 - h a - - [x y="z"]"#, r#"now|h|a|x_y=z|[x y="z"]"#),
        (r#"<13>1 - h a - - [x y="z] b"#, r#"now|h|a||[x y="z] b"#),
        (
            "<40>1 - host app web.3 - [main] State changed",
            "now|host|app|procid=web.3|[main] State changed",
        ),
    ] {
        assert_eq!(parts(message), expected);
    }
}

#[test]
fn rfc_3164_is_read_as_senders_write_it() {
    for (message, expected) in [
        (
            "<34>Oct 11 22:14:15 h su: it failed",
            "2024-10-11T20:14:15Z|h|su||it failed",
        ),
        (
            "Oct  1 22:14:15 h postfix/smtpd[12]:  b",
            "2024-10-01T20:14:15Z|h|postfix/smtpd|procid=12| b",
        ),
        (
            "<34>Oct 1 22:14:15 sshd[12]: b",
            "2024-10-01T20:14:15Z|192.0.2.1|sshd|procid=12|b",
        ),
        (
            "<34>Oct 11 22:14:15 CRON: b c",
            "2024-10-11T20:14:15Z|192.0.2.1|CRON||b c",
        ),
        (
            "<34>Oct 11 22:14:15 fe80::1 last message repeated",
            "2024-10-11T20:14:15Z|fe80::1|||last message repeated",
        ),
        (
            "<34>Oct 11 22:14:15 h http://a/b is down",
            "2024-10-11T20:14:15Z|h|||http://a/b is down",
        ),
        (
            "<34>2024-10-11T22:14:15.123456+01:00 h a[1] b",
            "2024-10-11T21:14:15.123456Z|h|a|procid=1|b",
        ),
        ("<34>Oct 11 2019 22:14:15 h a: b", "2019-10-11T20:14:15Z|h|a||b"),
        (
            "<34>Oct 11 22:14:15 2023 h a: \u{feff}b",
            "2023-10-11T20:14:15Z|h|a||b",
        ),
        (
            "<34>Feb 30 22:14:15 h a: b",
            "now|h|a|invalid_time=Feb 30 22:14:15|b",
        ),
        ("<14>shop: b\0", "now|192.0.2.1|shop||b"),
        ("<14>just a text", "now|192.0.2.1|||just a text"),
        (
            "<189>52: r1: 000048: *Oct  1 18:46:11.12 UTC: %SYS-5-CONFIG_I: b",
            "now|r1||msgid=SYS-5-CONFIG_I sequence=52 stated_time=2024-10-01T18:46:11.12Z|%SYS-5-CONFIG_I: b",
        ),
        (
            "<189>52: 00:00:46: %A-5-B: c",
            "now|192.0.2.1||msgid=A-5-B sequence=52 uptime=00:00:46|%A-5-B: c",
        ),
        (
            "<189>52: r1: 000048: 1w2d: %A-5-B: c",
            "now|r1||msgid=A-5-B sequence=52 uptime=1w2d|%A-5-B: c",
        ),
        (
            "<189>52: %LINK-3-UPDOWN: b",
            "now|192.0.2.1||msgid=LINK-3-UPDOWN sequence=52|%LINK-3-UPDOWN: b",
        ),
        (
            "<189>: 2024 Oct  1 18:46:11 CEST: %A-5-B: c",
            "2024-10-01T16:46:11Z|192.0.2.1||msgid=A-5-B|%A-5-B: c",
        ),
        (
            "<187>943: gw1.dev LC/0/2/CPU0:Oct  1 18:46:11.834 : ifmgr[214]: %PKT-LINK-3-UPDOWN : b",
            "2024-10-01T16:46:11.834Z|gw1.dev|ifmgr|msgid=PKT-LINK-3-UPDOWN node_id=LC/0/2/CPU0 procid=214 sequence=943|%PKT-LINK-3-UPDOWN : b",
        ),
        (
            "<187>RP/0/RSP0/CPU0:Oct  1 18:46:11 CEST: bgp[1]: %A-5-B : c",
            "2024-10-01T16:46:11Z|192.0.2.1|bgp|msgid=A-5-B node_id=RP/0/RSP0/CPU0 procid=1|%A-5-B : c",
        ),
        (
            "<189>237: 000123: r1: Oct  1 18:46:11 UTC: %A-5-B: c",
            "2024-10-01T18:46:11Z|r1||msgid=A-5-B sequence=237|%A-5-B: c",
        ),
        (
            "<189>r1: 237: Oct  1 18:46:11 UTC: %A-5-B: c",
            "2024-10-01T18:46:11Z|r1||msgid=A-5-B sequence=237|%A-5-B: c",
        ),
        ("<189>237: unknown", "now|192.0.2.1|||237: unknown"),
        (
            "<14>shop: Oct  1 18:46:11 b",
            "now|192.0.2.1|shop||Oct  1 18:46:11 b",
        ),
        (
            "<34>Oct 11 22:14:15 last message repeated 3 times",
            "2024-10-11T20:14:15Z|192.0.2.1|||last message repeated 3 times",
        ),
        (
            "<14>Oct 11 22:14:15 UDM UDM a[3]: b",
            "2024-10-11T20:14:15Z|UDM|a|procid=3|b",
        ),
        (
            "<113>Oct 01 2024 18:46:11 fw  %FTD-1-430003: b",
            "2024-10-01T16:46:11Z|fw||msgid=FTD-1-430003| %FTD-1-430003: b",
        ),
        (
            "<166>Oct 01 2024 18:46:11 fw : %ASA-6-302013: b",
            "2024-10-01T16:46:11Z|fw||msgid=ASA-6-302013|%ASA-6-302013: b",
        ),
    ] {
        assert_eq!(parts(message), expected);
    }
}

#[test]
fn what_can_not_be_parsed_is_stored_whole() {
    for message in [
        "error: no header",
        "<192>a: b",
        "<13",
        "<13>1 2024-10-11T22:14:15Z h",
        "<13>1 apple a day",
        "12: 34",
    ] {
        assert_eq!(parts(message), format!("now|192.0.2.1|||{message}"));
    }
    let line = read_at("2024-10-12T00:00:00Z", "UTC", b"\xff<13>", 7);
    assert_eq!(
        (&*line.text, find(&line.metadata, "truncated_bytes")),
        ("\u{fffd}<13>", Some("7"))
    );
}

#[test]
fn the_priority_gives_the_facility_and_the_level() {
    let levels = (184..192).map(|priority| {
        let line = decode(LineFormat::Syslog, format!("<{priority}>a: level=trace"))
            .lines
            .remove(0);
        assert_eq!(
            shown(line.stream.labels()),
            "app=a facility=local7 service_name=a"
        );
        ["severity", "detected_level"]
            .map(|name| find(&line.metadata, name).unwrap())
            .join(":")
    });
    assert_eq!(
        Vec::from_iter(levels).join(" "),
        "emerg:fatal alert:critical crit:critical err:error warning:warn notice:info info:info debug:debug"
    );
}

#[test]
fn a_time_without_a_year_is_near_its_arrival() {
    for (now, zone, sent, expected) in [
        (
            "2025-01-01T00:00:01Z",
            "UTC",
            "Dec 31 23:59:59",
            "2024-12-31T23:59:59Z",
        ),
        (
            "2024-12-31T23:59:59Z",
            "UTC",
            "Jan  1 00:00:01",
            "2025-01-01T00:00:01Z",
        ),
        (
            "2024-12-31T15:00:00Z",
            "Asia/Tokyo",
            "Jan  1 00:00:00",
            "2024-12-31T15:00:00Z",
        ),
        (
            "2025-03-01T00:00:00Z",
            "UTC",
            "Apr  1 00:00:00",
            "2025-04-01T00:00:00Z",
        ),
        (
            "2025-03-01T00:00:00Z",
            "UTC",
            "Apr  1 00:00:01",
            "2024-04-01T00:00:01Z",
        ),
        (
            "2025-01-10T00:00:00Z",
            "UTC",
            "Feb 29 00:00:00",
            "2024-02-29T00:00:00Z",
        ),
        // This local time occurs twice, because clocks are set back.
        (
            "2024-10-27T00:30:01Z",
            "Europe/Berlin",
            "Oct 27 02:30:00",
            "2024-10-27T00:30:00Z",
        ),
        (
            "2024-10-27T01:30:01Z",
            "Europe/Berlin",
            "Oct 27 02:30:00",
            "2024-10-27T01:30:00Z",
        ),
    ] {
        let line = read_at(now, zone, format!("<13>{sent} h a: b").as_bytes(), 0);
        let read_ns = find(&line.metadata, "stated_time").map_or(line.time_ns, ns);
        assert_eq!(read_ns, ns(expected), "{sent} at {now}");
    }
}

#[test]
fn additions_replace_what_a_body_has_and_are_kept_first() {
    let additions = Additions {
        labels: &[("app".into(), "shop".into())],
        fields: &[("place", "7")],
    };
    let limits = LineLimits {
        fields: 2,
        ..LineLimits::DEFAULT
    };
    let decoded =
        LineFormat::Syslog.decode_with(b"<13>a[1]: b", &LineContext { limits, ..CONTEXT }, additions);
    let line = decoded.unwrap().lines.remove(0);
    assert_eq!(
        shown(line.stream.labels()),
        "app=shop facility=user service_name=shop"
    );
    assert_eq!(
        (find(&line.metadata, "place"), line.metadata.len()),
        (Some("7"), 2)
    );
}

/// Splits the bytes of a connection into messages, reading `piece_bytes` at a time. Returns each message with the
/// number of bytes that were cut from it.
fn frames(bytes: &[u8], piece_bytes: usize) -> Vec<(String, usize)> {
    let mut framer = Framer::default();
    let mut all = Vec::new();
    let mut found = |message: &[u8], cut| all.push((String::from_utf8_lossy(message).into(), cut));
    for mut rest in bytes.chunks(piece_bytes) {
        while !rest.is_empty() {
            rest = framer.read(rest, &mut found);
        }
    }
    framer.finish(&mut found);
    all
}

#[test]
fn each_frame_has_its_own_framing() {
    let bytes = b"7 <13>a\nb\r\n<13>c\n5 <13>d<13>e\x002024 was good\n12\n0 <1>\n1234567890 <1>\n9 <13>f";
    let expected = [
        "<13>a\nb",
        "<13>c",
        "<13>d",
        "<13>e",
        "2024 was good",
        "12",
        "0 <1>",
        "1234567890 <1>",
    ];
    let mut expected = Vec::from(expected.map(|message| (message.to_owned(), 0)));
    expected.push(("<13>f".into(), 4));
    for piece_bytes in 1..=bytes.len() {
        assert_eq!(frames(bytes, piece_bytes), expected);
    }
}

#[test]
fn a_long_frame_is_cut_and_the_next_is_whole() {
    for cut in [0, 1, 100_000] {
        let long = "<".repeat(MAX_FRAME_BYTES + cut);
        let found = frames(format!("{} {long}{long}\nnext", long.len()).as_bytes(), 5_000);
        let lengths = Vec::from_iter(found.iter().map(|(message, cut)| (message.len(), *cut)));
        assert_eq!(lengths, [(MAX_FRAME_BYTES, cut), (MAX_FRAME_BYTES, cut), (4, 0)]);
    }
}
