use proptest::prelude::*;

use super::container::STREAMS;
use super::encoding::{NotText, detect};
use super::{Chunk, Flush, LineTime, Notice, Parser, Past};
use crate::logs::config::{Encoding, Multiline, Reading};

const NOW_NS: u64 = 1_800_000_000_000_000_000;

/// Stack traces that must each be joined into one line. They are modelled on what the runtimes print.
const TRACES: [&str; 13] = [
    "2024-03-05 14:07:09 ERROR failed\njava.lang.IllegalStateException: no\n\tat a.B.c(B.java:1)\n\tSuppressed: a.E: x\n\t\tat a.B.d(B.java:2)\nCaused by: java.io.IOException\n\t... 3 more",
    "Traceback (most recent call last):\n  File \"a.py\", line 1, in <module>\n    f()\nKeyError: 'a'\n\nDuring handling of the above exception, another exception occurred:\n\nTraceback (most recent call last):\n  File \"a.py\", line 3, in <module>\nValueError",
    "ERROR:root:failed\nTraceback (most recent call last):\n  File \"a.py\", line 1, in f\nrequests.exceptions.Timeout: slow",
    "ERROR:root:group\n  + Exception Group Traceback (most recent call last):\n  |   File \"a.py\", line 1, in f\n  | ExceptionGroup: eg (1 sub-exception)\n  +-+---------------- 1 ----------------\n    | ValueError: 1\n    +------------------------------------",
    "panic: runtime error: nil\n[signal SIGSEGV: segmentation violation]\n\ngoroutine 1 [running]:\nmain.(*T).f(0x0, {0x1, 0x2})\n\t/a/main.go:5 +0x1d\ncreated by main.main in goroutine 1\n\t/a/main.go:9 +0x2\nexit status 2",
    "Error: ENOENT: no such file\n    at open (node:fs:1:2)\n    at async main (/a.js:3:4) {\n  errno: -2,\n  code: 'ENOENT'\n}",
    "Unhandled exception. System.Exception: outer\n ---> System.IO.IOException: inner\n   at A.B() in /a.cs:line 1\n   --- End of inner exception stack trace ---\n   at A.C()\n--- End of stack trace from previous location ---\n   at A.Main()",
    "a.rb:2:in `f': no (RuntimeError)\n\tfrom a.rb:5:in `<main>'",
    "E, [2024-03-05T14:07:09 #1] ERROR -- : no (RuntimeError)\n/a.rb:2:in 'Object#f'\n/a.rb:5:in '<main>'",
    "thread 'main' panicked at src/main.rs:2:5:\nassertion failed\n  left: 1\nstack backtrace:\n   0: rust_begin_unwind\n             at /rustc/a.rs:1:2\nnote: Some details are omitted, run with `RUST_BACKTRACE=full`",
    "an ordinary line (really)",
    "   12 indented, and no frame",
    "{\"msg\":\"é\"}",
];

type Lines = Vec<(&'static str, String)>;

/// Reads `bytes` in stages, as if the file grew to each of `sizes` in turn.
fn read(bytes: &[u8], sizes: &[usize], reading: &Reading) -> (Lines, Vec<Notice>) {
    let mut parser = Parser::default();
    let mut lines = Vec::new();
    let mut offset = 0;
    let growing = sizes.iter().map(|size| (*size, Flush::Nothing));
    for (size, flush) in growing.chain([(bytes.len(), Flush::All)]) {
        let chunk = Chunk {
            bytes: &bytes[offset..size],
            encoding: detect(bytes, reading.encoding).unwrap(),
            flush,
            now_ns: NOW_NS,
        };
        offset += parser.parse(&chunk, reading, &mut Past::default(), |stream, _, text| {
            lines.push((STREAMS[stream], String::from_utf8(text.into()).unwrap()));
        });
    }
    assert_eq!(offset, bytes.len());
    (lines, parser.notices)
}

fn texts(bytes: &[u8], sizes: &[usize]) -> Vec<String> {
    let (lines, _) = read(bytes, sizes, &Reading::default());
    lines.into_iter().map(|(_, text)| text).collect()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn encodings_and_line_ends_give_the_same_lines_however_the_file_grows() {
    let text = TRACES.join("\n") + "\n";
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    for bytes in [
        text.clone().into_bytes(),
        text.trim_end().into(),
        text.replace('\n', "\r").into(),
        marked.clone().into(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        utf16(&text, u16::to_le_bytes),
        text.chars().map(|character| character as u8).collect(),
        text.replace("an ordinary", "\0\0\0\0an ordinary").into(),
    ] {
        assert_eq!(texts(&bytes, &[]), TRACES);
        assert_eq!(texts(&bytes, &Vec::from_iter(0..bytes.len())), TRACES);
    }
    let (lines, notices) = read(b"\x80 5\nlast", &[], &Reading::default());
    assert_eq!(
        (&*lines[0].1, notices),
        ("€ 5", vec![Notice::NotUtf8, Notice::Unended])
    );
}

#[test]
fn what_is_no_text_is_recognized() {
    assert_eq!(detect(b"\x1f\x8b\x08\0", None), Err(NotText::Compressed("gzip")));
    assert_eq!(detect(b"\xff\xfe\0\0a\0\0\0", None), Err(NotText::Utf32));
    assert_eq!(
        detect(&b"\x07\0\0\0pts/1\0\0".repeat(4), None),
        Err(NotText::Binary)
    );
    assert_eq!(
        detect(&b"\x1b[32mok\x1b[m\x0f\n".repeat(9), None),
        Ok(Encoding::Utf8)
    );
}

#[test]
fn a_coloured_stack_trace_is_joined_but_not_the_next_line_with_a_coloured_level() {
    let trace = "ERROR a\n\x1b[31mjava.lang.Error: b\x1b[0m\n\x1b[31m\tat a.B.c(B.java:1)\x1b[0m";
    let next = "\x1b[32m INFO\x1b[0m c";
    assert_eq!(texts(format!("{trace}\n{next}\n").as_bytes(), &[]), [trace, next]);
}

#[test]
fn a_first_line_pattern_joins_up_to_the_limit() {
    let reading = Reading {
        multiline: Multiline::FirstLine(Box::new(quorate_series::regex::Search::new(r"^\d").unwrap())),
        max_lines: 3,
        ..Reading::default()
    };
    let (lines, _) = read(b"1\na\n2\nb\nc\nd\ne\n3\n", &[], &reading);
    let texts = Vec::from_iter(lines.iter().map(|(_, text)| text));
    assert_eq!(texts, ["1\na", "2\nb\nc", "d\ne", "3"]);
}

#[test]
fn partial_records_and_traces_of_a_container_are_joined_across_the_other_stream() {
    let records = [
        ("stdout", "a long ", true),
        ("stderr", "Error: \"no\"", false),
        ("stdout", "line", false),
        ("stderr", "    at f (a.js:1:1)", false),
        ("stdout", "", false),
        ("stdout", "next", false),
    ];
    let time = "2024-03-05T14:07:09.123456789Z";
    let cri = records.map(|(stream, text, is_partial)| {
        format!("{time} {stream} {} {text}\n", if is_partial { "P" } else { "F" })
    });
    let docker = records.map(|(stream, text, is_partial)| {
        let text = format!("{text}{}", if is_partial { "" } else { "\r\n" });
        format!(
            "{{\"log\":{text:?},\"stream\":\"{stream}\",\"attrs\":{{\"a\":\"b\"}},\"time\":\"{time}\"}}\n"
        )
    });
    let expected = [
        ("stdout", "a long line"),
        ("stderr", "Error: \"no\"\n    at f (a.js:1:1)"),
        ("stdout", "next"),
    ];
    for file in [cri.concat(), docker.concat()] {
        for end in ["\r\n", "\r"] {
            let texts = texts(file.replace('\n', end).as_bytes(), &[]);
            assert_eq!(texts, expected.map(|(_, text)| text));
        }
        for sizes in [Vec::new(), Vec::from_iter(0..file.len())] {
            let (lines, notices) = read(file.as_bytes(), &sizes, &Reading::default());
            assert_eq!(lines, expected.map(|(stream, text)| (stream, text.to_owned())));
            assert_eq!(notices, []);
        }
    }
}

#[test]
fn a_container_line_is_whole_wherever_it_was_divided() {
    let text = "5 € 日本";
    let record =
        |tag: &str, part: &[u8]| [b"2024-03-05T14:07:09Z stdout ", tag.as_bytes(), part, b"\n"].concat();
    for at in 1..text.len() {
        let (start, end) = text.as_bytes().split_at(at);
        let file = [record("P ", start), record("F ", end)].concat();
        let (lines, notices) = read(&file, &[file.len() - 1], &Reading::default());
        assert_eq!((lines, notices), (vec![("stdout", text.into())], vec![]));
    }
    let (lines, notices) = read(&record("P ", b"\x80 5"), &[], &Reading::default());
    assert_eq!(
        (&*lines[0].1, notices),
        ("€ 5", vec![Notice::Partial, Notice::NotUtf8])
    );
}

/// Returns the times that `lines` get if they are read at 08:00:00 UTC on 15 January 2027.
fn times(past: &mut Past, lines: &[&str]) -> Vec<LineTime> {
    let text = lines.join("\n") + "\n";
    let chunk = Chunk {
        bytes: text.as_bytes(),
        encoding: Encoding::Utf8,
        flush: Flush::All,
        now_ns: NOW_NS,
    };
    let reading = Reading {
        time_zone: jiff::tz::TimeZone::UTC,
        ..Reading::default()
    };
    let mut times = Vec::new();
    Parser::default().parse(&chunk, &reading, past, |_, time, _| times.push(time));
    times
}

/// Reads `lines` as the end of a file, and returns for each whether it keeps its own time.
fn kept(past: &mut Past, lines: &[&str]) -> Vec<bool> {
    let times = times(past, lines);
    past.catch_up(NOW_NS, false);
    times.iter().map(|time| matches!(time, LineTime::At(_))).collect()
}

#[test]
fn an_appended_line_with_an_implausible_time_gets_that_of_reading() {
    let mut past = Past::default();
    assert_eq!(kept(&mut past, &["2027-01-15 07:59:58 a"]), [true]);
    for (line, is_kept) in [
        ("2019-04-01 10:00:00 a date at the start of a message", false),
        ("2027-01-15 17:00:00 Tokyo", false),
        ("2027-01-15 08:10:00 a clock that is ahead", true),
        ("2027-01-15 07:00:00 the Azores", false),
        ("2027-01-15 07:00:00Z a slow request", true),
    ] {
        assert_eq!(
            kept(&mut past, &[line, "its second line"]),
            [is_kept; 2],
            "{line}"
        );
    }
}

#[test]
fn a_line_of_a_backlog_is_marked_if_its_own_time_is_not_read() {
    use LineTime::{At, Missing, Unread};
    let known = "2027-01-01T00:00:00Z a";
    let known_ns = 1_798_761_600_000_000_000;
    for unread in [
        "20270101-1:2:35:789|a",
        "732:signal-handler (1798761999) a",
        "270101 203615 148 INFO a",
        "R02 2027-01-01-15.42.50.675872 a",
        "20270101203615 a",
        &("\"a field\",".repeat(30) + "\"2027-01-01 10:00:00\""),
    ] {
        let lines = [unread, known, "its second line", unread, "its second line"];
        let borrowed = Unread(Some(known_ns));
        let past = &mut Past::default();
        let expected = [Unread(None), At(known_ns), At(known_ns), borrowed, borrowed];
        assert_eq!(times(past, &lines), expected, "{unread}");
        past.catch_up(NOW_NS, true);
        assert_eq!(times(past, &[unread]), [borrowed], "last: {unread}");
        past.catch_up(NOW_NS, true);
        assert_eq!(times(past, &[unread]), [Missing], "appended: {unread}");
    }
    let doubtful = [
        "01/02/2027 10:00:00 a",
        "2027-01-01 10:00:00 CET a",
        "05.03.24:14:07:09 a",
    ];
    for line in doubtful {
        assert_eq!(times(&mut Past::default(), &[known, line])[1], Unread(None));
    }
    let unset_clock = ["1970-01-01 00:01:15 a", "its second line"];
    assert_eq!(times(&mut Past::default(), &unset_clock)[1], Unread(None));
    for timeless in [
        "GET /orders/123456 from 10.0.0.1:8080 took 12.5 ms",
        "client 00:11:22:33:44:55 seen",
        "device (0000:01:00.0) is free",
        "from 10.20.30.4, and 10.0.0.1:22: refused",
        "from 2001:db8::12:34",
        "digest a1709644029f0b0b0b0b0b0b0b0b0b0b0",
    ] {
        assert_eq!(times(&mut Past::default(), &[timeless]), [Missing], "{timeless}");
    }
}

#[test]
fn a_line_without_a_time_has_that_of_the_line_before_the_end_of_a_chunk() {
    let past = &mut Past::default();
    let first = times(past, &["2027-01-01T00:00:00Z a"]);
    assert_eq!(times(past, &["its second line"]), first);
}

#[test]
fn the_time_of_a_runtime_that_is_ahead_is_kept_as_the_stated_time() {
    let chunk = Chunk {
        bytes: b"2027-01-15T10:00:00Z stdout F ahead\n",
        encoding: Encoding::Utf8,
        flush: Flush::All,
        now_ns: NOW_NS,
    };
    let mut parser = Parser::default();
    let mut times = Vec::new();
    parser.parse(&chunk, &Reading::default(), &mut Past::default(), |_, time, _| {
        times.push(time)
    });
    assert!(matches!(times[..], [LineTime::Implausible(guess)] if guess.stated() == "2027-01-15T10:00:00Z"));
    assert_eq!(parser.notices, [Notice::ImplausibleTime]);
}

#[test]
fn another_zone_is_recognized_from_the_first_append_on() {
    let mut past = Past::default();
    let in_new_york = ["2027-01-15 03:00:00 a"];
    assert_eq!(kept(&mut past, &in_new_york), [true]);
    assert_eq!(kept(&mut past, &in_new_york), [false]);
}

#[test]
fn another_zone_is_recognized_in_the_first_line_after_a_rotation() {
    let mut past = Past::after(NOW_NS - 5_000_000_000);
    assert_eq!(kept(&mut past, &["2027-01-15 03:00:00 a"]), [false]);
}

#[test]
fn history_goes_on_after_a_restart() {
    let mut past = Past::after(1_554_112_800_000_000_000);
    past.catch_up(NOW_NS, false);
    assert_eq!(kept(&mut past, &["2019-04-01 10:00:01 a"]), [true]);
}

#[test]
fn a_backlog_keeps_its_times_also_while_it_is_appended() {
    let mut past = Past::default();
    let first = [
        "2019-04-01 10:00:00 a",
        "1970-01-01 00:00:09 a clock that is not set",
    ];
    assert_eq!(kept(&mut past, &first), [true, false]);
    let appended = [
        "2019-04-01 09:59:00 b",
        "2027-01-15 02:40:00 c",
        "2027-01-15 03:00:00 d",
    ];
    assert_eq!(kept(&mut past, &appended), [true; 3]);
}

proptest! {
    #[test]
    fn each_record_of_interleaved_streams_is_in_one_line(
        records in prop::collection::vec((1..3_usize, 0..3_usize, 0..3_u8), 0..30),
        step in 1..200_usize,
    ) {
        let record = |(number, (stream, kind, second)): (usize, &(usize, usize, u8))| {
            let stream = STREAMS[*stream];
            let start = ["F ", "P ", "F \tat "][*kind];
            format!("2024-03-05T14:07:0{second}Z {stream} {start}<{number}>\n")
        };
        let file = String::from_iter(records.iter().enumerate().map(record));
        let all = texts(file.as_bytes(), &Vec::from_iter((0..file.len()).step_by(step))).concat();
        for number in 0..records.len() {
            prop_assert_eq!(all.matches(&format!("<{number}>")).count(), 1);
        }
    }

    #[test]
    fn any_bytes_give_valid_text(bytes in prop::collection::vec(prop::sample::select(&b"\n\r \0a\xff\xfe\xd8\xc3\xa9"[..]), 0..40)) {
        if detect(&bytes, None).is_ok() {
            texts(&bytes, &[bytes.len() / 2]);
        }
    }
}
