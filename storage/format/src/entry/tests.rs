use proptest::prelude::*;
use quorate_series::{Histogram, Labels, Metadata, MetricType, STALE_NAN_BITS};

use super::*;

fn labels(job: &str) -> Labels {
    Labels::from_pairs([("__name__", "up"), ("job", job)]).unwrap()
}

fn sample_part() -> Bytes {
    let mut part = PartBuilder::new("acme", 7);
    for id in 10..14 {
        part.known(id, 1_700_000_000_000, id as f64 * 1.5);
    }
    part.known(3, 1_700_000_015_000, f64::from_bits(STALE_NAN_BITS));
    let a = part.series(labels("a").as_bytes());
    for step in 0..3 {
        part.sample(a, 1_700_000_000_000 + step * 15_000, 12345.67);
    }
    part.finish()
}

/// `(reference, timestamp, bits)` of every sample.
fn samples_of(part: &[u8]) -> Vec<(SeriesRef, i64, u64)> {
    let mut columns = Columns::default();
    PartView::decode(part, &mut columns).unwrap();
    let rows = columns.refs.iter().zip(&columns.timestamps).zip(&columns.values);
    rows.map(|((r, t), v)| (SeriesRef::of(*r), *t, v.to_bits()))
        .collect()
}

#[test]
fn golden_write_entry() {
    let entry = encode_write_entry(1_700_000_020_000, &[sample_part(), sample_part()]);
    crate::golden::check("entry-write-v1", &entry);
    let decoded = decode(&entry).unwrap();
    assert_eq!(decoded.now_ms, 1_700_000_020_000);
    let Command::Write(parts) = decoded.command else {
        panic!("not a write")
    };
    assert_eq!(parts, [sample_part(), sample_part()]);
    let info = check_part(parts[0]).unwrap();
    assert_eq!(
        info,
        PartInfo {
            tenant: "acme".into(),
            ring_epoch: 7,
            samples: 8,
            new_series: 1
        }
    );
}

fn part_with_histograms() -> Bytes {
    let mut part = PartBuilder::new("acme", 7);
    part.known(10, 1_700_000_000_000, 1.5);
    let a = part.series(labels("a").as_bytes());
    let mut histogram = Histogram {
        count: 12.0,
        zero_count: 12.0,
        sum: 18.4,
        ..Histogram::default()
    };
    for step in 0..3 {
        part.histogram(a, 1_700_000_000_000 + step * 15_000, &histogram);
        histogram.sum += 0.25;
    }
    part.known_histogram(3, 1_700_000_015_000, &Histogram::stale());
    part.known_histogram(4, 1_700_000_015_000, &histogram);
    part.finish()
}

#[test]
fn golden_time_entry() {
    let entry = encode_time_entry(1_700_000_020_000, 1_700_000_000_000);
    crate::golden::check("entry-time-v1", &entry);
    assert!(matches!(
        decode(&entry).unwrap().command,
        Command::Time(1_700_000_000_000)
    ));
}

#[test]
fn golden_entries_of_the_archive() {
    let item = ItemRef {
        group: 3,
        name: [7; 16],
        directory_bytes: 200,
        bytes: 90_000,
    };
    let content = ArchivedDay {
        item,
        min_ms: 1_690_000_000_000,
        max_ms: 1_690_000_060_000,
        samples: 600,
        histogram_row_groups: 1,
        as_of: 5,
        expired_tenants: 12_345,
    };
    let listings = [(None, Some(content)), (Some(item), None)].map(|(replaces, content)| Listing {
        day: 19_560,
        as_of: 5,
        replaces,
        content,
    });
    let now_ms = 1_700_000_020_000;
    let opening = encode_opening_entry(now_ms, 1_690_070_400_000);
    crate::golden::check("entry-archive-opening-v1", &opening);
    assert!(matches!(
        decode(&opening).unwrap().command,
        Command::OpenArchive(1_690_070_400_000)
    ));
    let listing = encode_listing_entry(now_ms, &listings);
    crate::golden::check("entry-archive-listing-v1", &listing);
    assert!(matches!(decode(&listing).unwrap().command, Command::ListArchived(read) if read == listings));
    for (name, forgets) in [
        ("entry-archive-discarding-v1", false),
        ("entry-archive-forgetting-v1", true),
    ] {
        let discarding = encode_discarding_entry(now_ms, &[item], forgets);
        crate::golden::check(name, &discarding);
        let Command::DiscardArchived {
            items,
            forgets_newest,
        } = decode(&discarding).unwrap().command
        else {
            panic!("{name} is another command");
        };
        assert_eq!((items, forgets_newest), (vec![item], forgets));
    }
}

#[test]
fn golden_write_entry_with_histograms() {
    let entry = encode_write_entry(1_700_000_020_000, &[part_with_histograms()]);
    crate::golden::check("entry-write-histograms-v2", &entry);
    let part = part_with_histograms();
    let mut columns = Columns::default();
    let view = PartView::decode(&part, &mut columns).unwrap();
    assert_eq!(columns.values, [1.5]);
    let rows: Vec<_> = view
        .histograms
        .iter()
        .map(|row| {
            (
                SeriesRef::of(row.series),
                row.timestamp_ms,
                Histogram::decode(row.encoded).unwrap().sum,
            )
        })
        .collect();
    let base = 1_700_000_000_000;
    assert_eq!(
        rows[..3],
        [
            (SeriesRef::Ordinal(0), base, 18.4),
            (SeriesRef::Ordinal(0), base + 15_000, 18.65),
            (SeriesRef::Ordinal(0), base + 30_000, 18.9),
        ]
    );
    assert_eq!(rows[3].2.to_bits(), STALE_NAN_BITS);
    assert_eq!((rows[3].0, rows[4].0), (SeriesRef::Id(3), SeriesRef::Id(4)));
    assert!(view.exemplars.is_empty() && view.metadata.is_empty());
}

fn described() -> Metadata {
    Metadata {
        kind: MetricType::Histogram,
        help: "How long requests took.".into(),
        unit: "seconds".into(),
    }
}

fn part_with_exemplars(with_histogram: bool) -> Bytes {
    let mut part = PartBuilder::new("acme", 7);
    let a = part.series(labels("a").as_bytes());
    part.sample(a, 1_700_000_000_000, 1.0);
    if with_histogram {
        part.known_histogram(3, 1_700_000_015_000, &Histogram::stale());
    }
    let trace = Labels::from_pairs([("trace_id", "abc")]).unwrap();
    part.exemplar(a, 1_700_000_000_500, 0.25, &trace);
    part.known_exemplar(3, 1_700_000_000_600, -0.0, &Labels::empty());
    part.metadata("latency", &described());
    part.finish()
}

#[test]
fn golden_write_entry_with_exemplars_and_metadata() {
    let parts = [part_with_exemplars(false), part_with_exemplars(true)];
    let entry = encode_write_entry(1_700_000_020_000, &parts);
    crate::golden::check("entry-write-extras-v3", &entry);
    for (part, histograms) in parts.iter().zip([0, 1]) {
        let mut columns = Columns::default();
        let view = PartView::decode(part, &mut columns).unwrap();
        assert_eq!((columns.values.len(), view.histograms.len()), (1, histograms));
        let exemplars = view.exemplars.iter();
        let exemplars: Vec<_> = exemplars
            .map(|e| (SeriesRef::of(e.series), e.timestamp_ms, e.bits))
            .collect();
        let base = 1_700_000_000_000;
        assert_eq!(
            exemplars,
            [
                (SeriesRef::Ordinal(0), base + 500, 0.25f64.to_bits()),
                (SeriesRef::Id(3), base + 600, (-0.0f64).to_bits()),
            ]
        );
        assert_eq!((view.metadata.len(), view.metadata[0].unit), (1, "seconds"));
    }
}

#[test]
fn golden_write_entry_with_a_backfill() {
    let mut part = PartBuilder::new("acme", 7);
    part.backfill();
    part.known(10, 1_600_000_000_000, 1.5);
    part.known_histogram(3, 1_600_000_015_000, &Histogram::stale());
    let parts = [part.finish(), sample_part()];
    let entry = encode_write_entry(1_700_000_020_000, &parts);
    crate::golden::check("entry-write-backfill-v2", &entry);
    for (part, expected) in parts.iter().zip([(true, 1), (false, 0)]) {
        let view = PartView::decode(part, &mut Columns::default()).unwrap();
        assert_eq!((view.backfill, view.histograms.len()), expected);
    }
    for found in [0x80, 0x86] {
        let unknown = EntryError::Unknown { what: "part", found };
        assert_eq!(check_part(&[found]), Err(unknown));
    }
}

#[test]
fn a_part_has_the_lowest_version_that_can_hold_it() {
    let mut part = PartBuilder::new("acme", 7);
    part.known(1, 5, 1.0);
    let mut part = part.finish().to_vec();
    assert_eq!(part[0], 1);
    assert_eq!(part_with_histograms()[0], 2);
    // Raise the version, and append its sections with no groups, exemplars or families in them. That is refused,
    // because a part must have the lowest version that can hold its content.
    for (version, empty) in [(2, &[0u8][..]), (3, &[0, 0, 0])] {
        part[0] = version;
        let mut part = part.clone();
        part.extend_from_slice(empty);
        let error = check_part(&part).unwrap_err().to_string();
        assert!(error.contains("version"), "{error}");
    }
    let mut with_histograms = part_with_histograms().to_vec();
    with_histograms[0] = 3;
    with_histograms.extend_from_slice(&[0, 0]);
    assert!(check_part(&with_histograms).is_err());
}

#[test]
fn golden_limits_entry() {
    let entry = encode_limits_entry(-5, &Limits::default());
    crate::golden::check("entry-limits-v3", &entry);
    let decoded = decode(&entry).unwrap();
    assert_eq!(decoded.now_ms, -5);
    assert!(matches!(decoded.command, Command::Limits(limits) if limits == Limits::default()));
}

#[test]
fn golden_limits_entry_with_active_series() {
    let limits = Limits {
        active_series: true,
        ..Limits::default()
    };
    let entry = encode_limits_entry(-5, &limits);
    crate::golden::check("entry-limits-v4", &entry);
    assert!(matches!(decode(&entry).unwrap().command, Command::Limits(decoded) if decoded == limits));
}

#[test]
fn golden_outcome() {
    let mut outcome = PartOutcome {
        stored: 5,
        duplicates: 2,
        ..PartOutcome::default()
    };
    outcome.new_ids = vec![1, UNREGISTERED, 300];
    outcome.unknown_ids = vec![9];
    outcome.reject(RejectReason::OutOfOrder, || "first".into());
    outcome.reject(RejectReason::TooOld, || "old".into());
    outcome.reject(RejectReason::OutOfOrder, || panic!("only the first is described"));
    assert_eq!(outcome.rejections[1].samples, 2);
    let mut bytes = Vec::new();
    outcome.encode(&mut bytes);
    crate::golden::check("outcome-v1", &bytes);
    bytes.push(0xaa);
    assert_eq!(
        PartOutcome::decode(&bytes).unwrap(),
        (outcome.clone(), &[0xaa][..])
    );
    outcome.histograms = 3;
    bytes.clear();
    outcome.encode(&mut bytes);
    crate::golden::check("outcome-v2", &bytes);
    assert_eq!(PartOutcome::decode(&bytes).unwrap(), (outcome, &[][..]));
}

#[test]
fn a_scrape_is_one_run() {
    let mut part = PartBuilder::new("t", 1);
    for id in 1..=1000 {
        part.known(id, 5, 1.0);
    }
    assert!(part.finish().len() < 1030);
}

#[test]
fn series_with_timestamps_of_their_own_are_one_run() {
    let mut part = PartBuilder::new("t", 1);
    for id in 1..=1000 {
        // Each timestamp occurs twice.
        part.known(id, (id as i64 * 7) % 500, 1.0);
    }
    assert!(part.finish().len() < 3030);
}

proptest! {
    #[test]
    fn parts_round_trip(
        samples in proptest::collection::vec((any::<bool>(), 0u64..6, prop_oneof![0i64..4, any::<i64>()], any::<u64>()), 0..60),
        backfill in any::<bool>(),
    ) {
        let mut part = PartBuilder::new("tenant", 3);
        if backfill {
            part.backfill();
        }
        for job in ["a", "b", "c", "d", "e", "f"] {
            part.series(labels(job).as_bytes());
        }
        let mut expected = Vec::new();
        for (known, series, timestamp, bits) in samples {
            let value = f64::from_bits(bits);
            if known {
                let id = series * series + 1;
                part.known(id, timestamp, value);
                expected.push((SeriesRef::Id(id), timestamp, bits));
            } else {
                part.sample(series as u32, timestamp, value);
                expected.push((SeriesRef::Ordinal(series as usize), timestamp, bits));
            }
        }
        prop_assert_eq!(part.samples(), expected.len() as u64);
        prop_assert_eq!(samples_of(&part.finish()), expected);
    }

    #[test]
    fn damaged_entries_are_refused(at in 0usize..200, xor in 1u8..=255, cut in 0usize..200) {
        let entry = encode_write_entry(1, &[sample_part()]).to_vec();
        let mut damaged = entry.clone();
        let at = at % entry.len();
        damaged[at] ^= xor;
        prop_assert!(decode(&damaged).is_err());
        prop_assert!(decode(&entry[..cut % entry.len()]).is_err());
    }

    #[test]
    fn parts_with_histograms_round_trip(
        histograms in proptest::collection::vec(
            (any::<bool>(), 0u64..4, prop_oneof![0i64..4, any::<i64>()], crate::strategies::histograms()),
            1..20,
        )
    ) {
        let mut part = PartBuilder::new("tenant", 3);
        for job in ["a", "b", "c", "d"] {
            part.series(labels(job).as_bytes());
        }
        part.known(1, 2, 3.0);
        let mut expected = Vec::new();
        for (known, series, timestamp, histogram) in histograms {
            if known {
                let id = series * series + 1;
                part.known_histogram(id, timestamp, &histogram);
                expected.push((SeriesRef::Id(id), timestamp, histogram));
            } else {
                part.histogram(series as u32, timestamp, &histogram);
                expected.push((SeriesRef::Ordinal(series as usize), timestamp, histogram));
            }
        }
        prop_assert_eq!(part.samples(), expected.len() as u64 + 1);
        let bytes = part.finish();
        let view = PartView::decode(&bytes, &mut Columns::default()).unwrap();
        let rows = view.histograms.iter();
        let found: Vec<_> = rows
            .map(|row| (SeriesRef::of(row.series), row.timestamp_ms, Histogram::decode(row.encoded).unwrap()))
            .collect();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn parts_with_exemplars_and_metadata_round_trip(
        exemplars in proptest::collection::vec(
            (any::<bool>(), 0u64..4, any::<i64>(), any::<u64>(), "[a-zäöü]{0,20}"),
            0..20,
        ),
        families in proptest::collection::vec(("[a-z]{1,9}", 0usize..8, "\\PC{0,40}", "[a-z]{0,5}"), 0..5),
        floats in 0i64..3,
    ) {
        let mut part = PartBuilder::new("tenant", 3);
        for job in ["a", "b", "c", "d"] {
            part.series(labels(job).as_bytes());
        }
        (0..floats).for_each(|t| part.known(1, t, 3.0));
        let mut expected = Vec::new();
        for (known, series, timestamp, bits, trace) in exemplars {
            let value = f64::from_bits(bits);
            let trace = Labels::from_pairs([("trace_id", trace)]).unwrap();
            let series = if known {
                part.known_exemplar(series + 1, timestamp, value, &trace);
                SeriesRef::Id(series + 1)
            } else {
                part.exemplar(series as u32, timestamp, value, &trace);
                SeriesRef::Ordinal(series as usize)
            };
            expected.push((series, timestamp, bits, trace));
        }
        for (family, kind, help, unit) in &families {
            let help = help.clone();
            let unit = unit.clone();
            part.metadata(family, &Metadata { kind: MetricType::ALL[*kind], help, unit });
        }
        let bytes = part.finish();
        prop_assert_eq!(check_part(&bytes).unwrap().samples, floats as u64);
        let view = PartView::decode(&bytes, &mut Columns::default()).unwrap();
        let found = view.exemplars.iter().map(|e| {
            let labels = Labels::from_canonical(&e.labels).unwrap();
            (SeriesRef::of(e.series), e.timestamp_ms, e.bits, labels)
        });
        prop_assert_eq!(found.collect::<Vec<_>>(), expected);
        let found = view.metadata.iter().map(|row| {
            let kind = MetricType::ALL.iter().position(|kind| *kind == row.kind).unwrap();
            (row.family.to_owned(), kind, row.help.to_owned(), row.unit.to_owned())
        });
        prop_assert_eq!(found.collect::<Vec<_>>(), families);
    }

    #[test]
    fn damaged_parts_never_panic(
        changes in proptest::collection::vec((0usize..200, any::<u8>()), 1..4),
        cut in 0usize..200,
        which in 0usize..4,
    ) {
        let parts = [sample_part(), part_with_histograms(), part_with_exemplars(false), part_with_exemplars(true)];
        let mut part = parts[which].to_vec();
        let len = part.len();
        for (at, byte) in changes {
            part[at % len] = byte;
        }
        part.truncate(len - (cut % len) / 50);
        let mut columns = Columns::default();
        if PartView::decode(&part, &mut columns).is_ok() {
            prop_assert_eq!(columns.refs.len(), columns.values.len());
            prop_assert_eq!(columns.refs.len(), columns.timestamps.len());
        }
    }

    #[test]
    fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
        let _ = decode(&bytes);
        let _ = PartOutcome::decode(&bytes);
        let mut columns = Columns::default();
        let mut part = vec![1, 1, b't'];
        part.extend(&bytes);
        let _ = PartView::decode(&part, &mut columns);
    }
}

#[test]
fn golden_quota_entry() {
    let quota = Quota {
        epoch: 3,
        series: 5_000,
    };
    let entry = encode_quota_entry(1_700_000_020_000, "acme", quota);
    crate::golden::check("entry-quota-v1", &entry);
    let decoded = decode(&entry).unwrap();
    assert!(matches!(decoded.command, Command::Quota("acme", found) if found == quota));
    assert!(decode(&encode_quota_entry(0, "", quota)).is_err());
}

#[test]
fn golden_quota_return_entry() {
    let entry = encode_quota_return_entry(1_700_000_020_000, "acme", 3);
    crate::golden::check("entry-quota-return-v1", &entry);
    assert!(matches!(
        decode(&entry).unwrap().command,
        Command::QuotaReturn("acme", 3)
    ));
    assert!(decode(&encode_quota_return_entry(0, "", 3)).is_err());
}

#[test]
fn golden_retentions_entry() {
    let retentions: TenantRetentions = [("acme".into(), 86_400_000), ("zoo".into(), 3_600_000)].into();
    let entry = encode_retentions_entry(1_700_000_020_000, &retentions);
    crate::golden::check("entry-retentions-v1", &entry);
    let decoded = decode(&entry).unwrap();
    assert!(matches!(decoded.command, Command::Retentions(found) if found == retentions));
    for bad in [("", 1), ("acme", u64::MAX)] {
        let retentions = [(bad.0.to_owned(), bad.1)].into();
        assert!(decode(&encode_retentions_entry(0, &retentions)).is_err());
    }
}

fn sample_deletion() -> Deletion {
    let matcher = |op, name, value| quorate_series::Matcher::new(op, name, value).unwrap();
    use quorate_series::matcher::MatchOp::{Eq, Ne, Nre, Re};
    Deletion {
        tenant: "acme".into(),
        matcher_sets: vec![
            vec![matcher(Eq, "__name__", "up"), matcher(Re, "job", "a.*|b")],
            vec![matcher(Ne, "job", ""), matcher(Nre, "instance", "x.+")],
        ],
        start_ms: -1_000,
        end_ms: 1_700_000_000_000,
    }
}

#[test]
fn golden_deletion_entry() {
    let entry = encode_deletion_entry(1_700_000_020_000, &sample_deletion());
    crate::golden::check("entry-deletion-v1", &entry);
    let decoded = decode(&entry).unwrap();
    assert_eq!(decoded.now_ms, 1_700_000_020_000);
    assert!(matches!(decoded.command, Command::Delete(found) if found == sample_deletion()));
    // An entry that is truncated at any offset is an error, even with a matching checksum.
    for cut in 4..entry.len() - 4 {
        let mut cut = entry[..cut].to_vec();
        cut.extend(crc32c::crc32c(&cut).to_le_bytes());
        assert!(decode(&cut).is_err());
    }
}
