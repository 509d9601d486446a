//! Represents the records of a run as log lines. Reads select lines by a word of their text, and go page by page.

use std::sync::Arc;

use quorate_attribute::{Test, Window};
use quorate_line::{Direction, Entry, Line, LineField, LineFilter, LineStream, SERVICE_NAME};
use quorate_line_store::{LINES, LinePosition, Lines, PageRequest, line_table, stored_filter, unchanged};
use quorate_records::field::Filter as StoredFilter;
use quorate_records::{Result, Signal, Store, TableBuilder};

use super::record::{Choice, SHADES, Shown, SimulatedSignal, TENANTS, name_of, shade_of, time_ns_of};

const WORDS: [&str; SHADES as usize] = ["amber", "azure", "coral", "ivory", "olive"];
/// The page size of a search. It is so small that pages often end among equal lines.
const SEARCHED_LINES: usize = 15;
const COMPARED_LINES: usize = 1_000;

#[derive(Debug)]
pub(super) struct SimulatedLines;

fn line(number: u64) -> Line {
    let stream = LineStream::new(vec![(SERVICE_NAME.into(), name_of(number).into())], Vec::new());
    let shade = shade_of(number).map_or("plain", |shade| WORDS[shade as usize]);
    // Spell the record's number in letters. The letters make the value of the field `is` differ from line to line, so
    // row groups store that value in their dictionary of strings.
    let digits = number.to_string().into_bytes().into_iter();
    let letters = String::from_iter(digits.map(|digit| char::from(digit - b'0' + b'k')));
    Line {
        stream: Arc::new(stream),
        time_ns: time_ns_of(number),
        text: format!("{number} is={shade}ish/{letters}"),
        metadata: vec![("order".into(), (number % 11).to_string().into())],
    }
}

/// Returns the number of the record that a line was made from, or 0 if the line doesn't begin with a number. No record
/// has the number 0.
fn number_of(entry: &Entry) -> u64 {
    let first_word = entry.text.split(' ').next();
    first_word.and_then(|word| word.parse().ok()).unwrap_or(0)
}

fn filter(choice: &Choice) -> LineFilter {
    choice.filter(|shade| LineFilter::Test(LineField::Text, Test::Contains(WORDS[shade as usize].into())))
}

/// Reads the matching lines page by page, and returns all of them.
fn pages(
    store: &Store,
    tenant: &str,
    filter: &LineFilter,
    window: Window,
    limit: usize,
) -> Result<Vec<(LinePosition, Entry)>> {
    let is_even = store.applied().is_some_and(|at| at.index.is_multiple_of(2));
    let mut request = PageRequest {
        window,
        direction: if is_even {
            Direction::Forward
        } else {
            Direction::Backward
        },
        after: None,
        limit,
        max_bytes: usize::MAX,
    };
    let lines = Lines::new(store.reader(tenant, Arc::new(|| false)));
    let mut all = Vec::new();
    loop {
        let page = lines.page(filter, &request, &mut unchanged)?;
        request.after = request.next(&page);
        all.extend(page.lines);
        // Stop if the cursor doesn't advance. The model then reports the repeated lines.
        if request.after.is_none() || all.len() as u64 > store.stats().records {
            return Ok(all);
        }
    }
}

impl SimulatedSignal for SimulatedLines {
    fn signal(&self) -> &'static Signal {
        &LINES
    }

    fn keeps_equal_records(&self) -> bool {
        true
    }

    fn table(&self, numbers: &[u64]) -> TableBuilder {
        let lines = Vec::from_iter(numbers.iter().copied().map(line));
        line_table(&Vec::from_iter(&lines))
    }

    fn stored_filter(&self, choice: &Choice) -> StoredFilter {
        stored_filter(&filter(choice))
    }

    fn arrivals(&self, store: &Store, (after, through): (u64, u64)) -> Result<Vec<Shown>> {
        let mut all = Vec::new();
        for tenant in TENANTS {
            let lines = pages(
                store,
                tenant,
                &LineFilter::All(Vec::new()),
                Window::ALL,
                COMPARED_LINES,
            )?;
            let arrived = lines
                .into_iter()
                .filter(|(position, _)| position.index > after && position.index <= through);
            all.extend(arrived.map(|(position, found)| {
                let number = number_of(&found);
                let sent = line(number_of(&found));
                let sent = Entry {
                    time_ns: sent.time_ns,
                    text: sent.text,
                    labels: sent.stream.labels().to_vec(),
                    metadata: sent.metadata,
                    parsed: Vec::new(),
                };
                Shown {
                    tenant: tenant.to_owned(),
                    number,
                    index: position.index,
                    altered: (found != sent).then(|| format!("{found:?}")),
                }
            }));
        }
        Ok(all)
    }

    fn found_as(&self, number: u64) -> u64 {
        number
    }

    fn search(&self, store: &Store, choice: &Choice) -> Result<Vec<u64>> {
        let lines = pages(
            store,
            choice.tenant,
            &filter(choice),
            choice.window(),
            SEARCHED_LINES,
        )?;
        Ok(lines.iter().map(|(_, entry)| number_of(entry)).collect())
    }
}
