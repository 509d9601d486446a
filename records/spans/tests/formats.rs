//! Round trips, golden files and damage.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::{any, proptest};
use quorate_attribute::{Attribute, Test, Value, Window};
use quorate_golden as golden;
use quorate_records::{
    Checkpoint, Command, Extension, Options, PartOutcome, Signal, Store, StoreError, encode_entry,
};
use quorate_span::{Event, Field, Filter, Kind, Link, Scope, Span, SpanId, Status, TraceId};
use quorate_span_store::{Arrivals, SPANS, SpanProjection, Spans, decode_spans, encode_spans, stored_filter};

use crate::random::Random;
use crate::replica::{Replica, TENANT, at, chunks, part, reader, scrub, small, span};

fn round_trip(spans: &[Span]) -> Vec<Span> {
    decode_spans(&encode_spans(&spans.iter().collect::<Vec<_>>())).unwrap()
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(24))]

    #[test]
    fn spans_survive_a_round_trip(seed in any::<u64>(), is_one_trace in any::<bool>()) {
        let mut spans = Random::new(seed).some(300, Random::span);
        spans.iter_mut().filter(|_| is_one_trace).for_each(|span| span.trace_id = TraceId(1));
        assert_eq!(round_trip(&spans), spans);
    }
}

#[test]
fn nesting_is_bounded() {
    let nested = |depth, inner| (0..depth).fold(inner, |value, _| Value::Array([value].into()));
    let with = |value: Value| {
        vec![Span {
            attributes: vec![Attribute::new("k", value)],
            ..span(1, 1)
        }]
    };
    let replica = Replica::new(small());
    assert_eq!(
        round_trip(&with(nested(64, 1.into()))),
        with(nested(64, 1.into()))
    );
    replica.write(&with(nested(65, 1.into())));
    assert_eq!(replica.trace(1), with(nested(64, Value::Empty)));
    for (depth, outcomes) in [(129, vec![PartOutcome::Malformed]), (128, vec![])] {
        let filter = (1..depth).fold(Filter::EVERY_RECORD, |filter, _| Filter::Any(vec![filter]));
        let tenant = TENANT.into();
        let window = Window::ALL;
        assert_eq!(
            replica.apply(&Command::Delete {
                tenant,
                filter: stored_filter(&filter),
                window
            }),
            outcomes
        );
        assert_eq!(replica.trace(1).len(), outcomes.len());
    }
}

fn examples() -> Vec<Span> {
    let scalars = [
        Value::Empty,
        "é".into(),
        true.into(),
        (-7).into(),
        Value::Float(0.5),
        Value::Bytes([1, 2].into()),
    ];
    let attributes = vec![
        Attribute::new("text", &*"long ".repeat(40)),
        Attribute::new("array", Value::Array(scalars.into())),
        Attribute::new("map", Value::Map([Attribute::new("k", false)].into())),
    ];
    let child = Span {
        parent_id: Some(SpanId(1)),
        trace_state: "ot=th:8".into(),
        flags: 257,
        kind: Kind::Client,
        duration_ns: 1_500,
        status: Status::Error,
        status_message: "refused".into(),
        attributes,
        dropped_events: 3,
        events: vec![Event {
            time_ns: 9,
            name: "retry".into(),
            ..Event::default()
        }],
        links: vec![Link {
            trace_id: TraceId(5),
            span_id: SpanId(6),
            ..Link::default()
        }],
        ..span(1, 2)
    };
    vec![
        span(1, 1),
        child,
        Span {
            parent_id: Some(SpanId(77)),
            ..span(2, 3)
        },
        span(3, 4),
    ]
}

fn commands() -> [Command; 4] {
    let exists = Filter::Test(Field::Attribute(Scope::Link, "k".into()), Test::Exists);
    [
        Command::Write(vec![part(TENANT, &examples())]),
        Command::Watermark {
            tenant: Some("b".into()),
            through_index: 1,
        },
        Command::Delete {
            tenant: TENANT.into(),
            filter: stored_filter(&Filter::Any(vec![
                exists,
                Filter::equal(Field::SpanId, "0000000000000004"),
            ])),
            window: Window {
                start_ns: 1,
                end_ns: 9,
            },
        },
        Command::Checkpoint(Checkpoint {
            index: 1,
            time_ms: 2,
            pending: Some((3, 4)),
            extension: None,
        }),
    ]
}

fn example_replica() -> Replica {
    let replica = Replica::new(small());
    for command in commands() {
        replica.apply(&command);
        replica.flush();
    }
    replica
}

#[test]
fn a_deletion_with_a_negation_is_that_of_its_golden_file() {
    let command = Command::Delete {
        tenant: TENANT.into(),
        filter: stored_filter(&Filter::Not(Box::new(Filter::equal(
            Field::SpanId,
            "0000000000000004",
        )))),
        window: Window::ALL,
    };
    golden::check("entry-delete-not", &encode_entry(&SPANS, 1_000, &command));
    let replica = Replica::new(small());
    replica.write(&examples());
    replica.apply(&command);
    assert_eq!(replica.find(&Filter::EVERY_RECORD), [3]);
}

#[test]
fn formats_are_those_of_the_golden_files() {
    golden::check("spans", &encode_spans(&examples().iter().collect::<Vec<_>>()));
    golden::check("part", &part(TENANT, &examples()));
    for (name, command) in ["write", "cut", "delete", "mark"].iter().zip(commands()) {
        golden::check(&format!("entry-{name}"), &encode_entry(&SPANS, 1_000, &command));
    }
    golden::check("entry-set-back", &encode_entry(&SPANS, 1_000, &Command::SetBack));
    let extended = Checkpoint {
        index: 1,
        time_ms: 2,
        pending: Some((3, 4)),
        extension: Some(Extension {
            delayed_after_index: 5,
            delayed_through_index: 6,
            revision: 7,
            level_8_after_index: None,
        }),
    };
    golden::check(
        "entry-mark-extended",
        &encode_entry(&SPANS, 1_000, &Command::Checkpoint(extended)),
    );
    let mut revised = extended;
    revised.extension.as_mut().unwrap().level_8_after_index = Some(8);
    golden::check(
        "entry-mark-revised",
        &encode_entry(&SPANS, 1_000, &Command::Checkpoint(revised)),
    );
    let replica = example_replica();
    for (name, magic) in [
        ("generation", "QRGN"),
        ("fingerprints", "QRFP"),
        ("manifest", "QRMF"),
    ] {
        golden::check(name, &std::fs::read(&replica.files(magic)[0]).unwrap());
    }
    golden::check(
        "snapshot",
        &chunks(&mut replica.store.snapshot().unwrap()).concat(),
    );
    assert_eq!(replica.reopen().trace(1), examples()[..2]);
}

fn answers(store: &Store) -> [Result<String, StoreError>; 4] {
    let reader = reader(store, TENANT);
    let filter = Filter::equal(Field::Status, "error");
    let found: Result<Vec<_>, _> = reader.candidates(&filter, Window::ALL).collect();
    [
        found.map(|found| format!("{found:?}")),
        reader
            .trace(TraceId(1), 9, usize::MAX)
            .map(|found| format!("{found:?}")),
        reader
            .values(&[Field::Service], &Filter::EVERY_RECORD, Window::ALL, 9)
            .map(|found| format!("{found:?}")),
        store.checksum().map(|found| format!("{found:?}")),
    ]
}

#[test]
fn damage_of_any_byte_on_disk_is_an_error_and_never_a_wrong_answer() {
    let replica = example_replica();
    let expected = answers(&replica.store).map(Result::unwrap);
    let paths = replica.files("QR");
    drop(replica.store);
    assert_eq!(paths.len(), 3);
    for path in paths {
        let intact = std::fs::read(&path).unwrap();
        let cut = [0, 1, intact.len() / 2, intact.len() - 1].map(|length| intact[..length].to_vec());
        for damaged in (0..intact.len())
            .map(|at| changed(&intact, at, 1 << (at % 8)))
            .chain(cut)
        {
            std::fs::write(&path, damaged).unwrap();
            let verified = Store::open(&SPANS, replica.dir.path(), small()).and_then(|store| {
                for (answer, expected) in answers(&store).into_iter().zip(&expected) {
                    assert!(answer.map_or_else(|error| error.is_damage(), |answer| answer == *expected));
                }
                scrub(&store)
            });
            assert!(verified.unwrap_err().is_damage());
        }
        std::fs::write(&path, intact).unwrap();
    }
}

fn changed(bytes: &[u8], at: usize, bits: u8) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= bits;
    bytes
}

fn with_new_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.truncate(bytes.len() - 4);
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// The test repairs the checksum, so that the damage reaches the decoders, as the output of a faulty encoder would.
#[test]
fn malformed_entries_and_parts_never_fail_apply_reads_or_flushes() {
    let replica = Replica::new(Options {
        max_fingerprints: 0,
        ..Options::default()
    });
    let part = part(TENANT, &examples());
    let message = encode_spans(&examples().iter().collect::<Vec<_>>());
    let write = |part: Vec<u8>| replica.apply(&Command::Write(vec![Bytes::from(part)]));
    for bits in [1, 0x7f, 0x80] {
        for at in 0..part.len() {
            assert_eq!(write(changed(&part, at, bits)), [PartOutcome::Malformed]);
            write(with_new_checksum(changed(&part, at, bits)));
        }
        for at in 0..message.len() {
            assert!(
                decode_spans(&changed(&message, at, bits))
                    .unwrap_err()
                    .is_damage()
            );
            drop(decode_spans(&with_new_checksum(changed(&message, at, bits))));
        }
    }
    let before = replica.store.checksum().unwrap();
    Spans::of(&replica.store)
        .visit_arrivals(
            &Arrivals::new(0, u64::MAX, 0),
            &|_| SpanProjection::Everything,
            &mut |_, _| (),
        )
        .unwrap();
    replica.flush();
    assert_eq!(replica.store.checksum().unwrap(), before);

    let store: Arc<Store> = Store::open(&SPANS, &replica.dir.path().join("x"), small()).unwrap();
    let mut index: u64 = 0;
    for entry in commands().map(|command| encode_entry(&SPANS, 1, &command)) {
        for offset in 0..entry.len() {
            index += 2;
            let damaged = changed(&entry, offset, 0x41);
            assert_eq!(
                store.apply(at(index), &damaged).unwrap(),
                [PartOutcome::Malformed]
            );
            store.apply(at(index + 1), &with_new_checksum(damaged)).unwrap();
        }
    }
    assert_eq!(store.flush().unwrap(), Some(index + 1));
}

#[test]
fn a_store_refuses_the_files_snapshots_and_entries_of_another_signal() {
    static OTHER: Signal = Signal {
        id: 2,
        records: "notes",
        ..SPANS
    };
    let replica = example_replica();
    let dir = tempfile::tempdir().unwrap();
    let other = Store::open(&OTHER, dir.path(), small()).unwrap();
    let entry = encode_entry(&SPANS, 1, &commands()[0]);
    assert_eq!(other.apply(at(1), &entry).unwrap(), [PartOutcome::Malformed]);
    let chunk = &chunks(&mut replica.store.snapshot().unwrap())[0];
    let errors = [
        other.begin_install().unwrap().write(chunk).unwrap_err(),
        Store::open(&OTHER, replica.dir.path(), small())
            .map(drop)
            .unwrap_err(),
    ];
    for error in errors {
        assert!(
            !error.is_damage() && error.to_string().contains("records of signal 1, not notes"),
            "{error}"
        );
    }
    assert_eq!(replica.reopen().trace(1), examples()[..2]);
}
