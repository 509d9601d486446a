//! Wraps the store's scan and listings, so that they take the fields of spans.

use std::collections::BTreeSet;

use quorate_attribute::{Text, Value, Window};
use quorate_records::select::selected;
use quorate_records::{Result, StoreError};
use quorate_span::{Field, Filter, Kind, Scope, SpanId, TraceId};
use quorate_traceql::{Batch, VisitBatch};

use crate::copies::Copies;
use crate::fields::{SPAN_IDS, number_of, property, stored_field, stored_filter};
use crate::reader::Reader;

impl Reader {
    /// Visits each matching span that starts in the window. If a span has several copies, only the final copy is
    /// visited.
    pub fn scan(
        &self,
        filter: &Filter,
        window: Window,
        fields: &[Field],
        visit: &mut VisitBatch<'_, StoreError>,
    ) -> Result<()> {
        let filter = stored_filter(filter);
        let fields = Vec::from_iter(fields.iter().map(stored_field));
        let scan = self.0.scan(&filter, window)?;
        let mut copies = Copies::new(self, &scan.sources);
        let mut keep_final = |index, selection: &mut [bool]| {
            copies.keep_final(index, selection)?;
            Ok(copies.memory_bytes())
        };
        scan.run_narrowed(&mut keep_final, &mut |matches| {
            let ids = |row: usize| {
                let table = matches.table;
                let row = matches.rows[row];
                Ok((TraceId(table.run_key(row)?), SpanId(table.ids(SPAN_IDS)?[row])))
            };
            visit(&Batch {
                starts_ns: &matches.starts_ns()?,
                durations_ns: &matches.durations_ns()?,
                columns: fields
                    .iter()
                    .map(|field| matches.column(field))
                    .collect::<Result<_>>()?,
                ids: &ids,
            })
        })
    }

    /// Like [`quorate_records::Reader::keys`].
    pub fn keys(&self, filter: &Filter, window: Window, limit: usize) -> Result<(Vec<(Scope, Text)>, bool)> {
        let (keys, is_partial) = self.0.keys(&stored_filter(filter), window, limit)?;
        let scope = |number| Scope::ALL.into_iter().find(|scope| number_of(*scope) == number);
        let keys = keys
            .into_iter()
            .filter_map(|(number, key)| Some((scope(number)?, key)));
        Ok((keys.collect(), is_partial))
    }

    /// Like [`quorate_records::Reader::values`].
    pub fn values(
        &self,
        fields: &[Field],
        filter: &Filter,
        window: Window,
        limit: usize,
    ) -> Result<(Vec<Value>, bool)> {
        let fields = Vec::from_iter(fields.iter().map(stored_field));
        self.0.values(&fields, &stored_filter(filter), window, limit)
    }

    /// The names and kinds of the spans of a service, and whether the limit or `stop` ended the list early.
    pub fn operations(
        &self,
        service: &str,
        window: Window,
        limit: usize,
    ) -> Result<(Vec<(Text, Kind)>, bool), StoreError> {
        self.list(
            &stored_filter(&Filter::equal(Field::Service, service)),
            window,
            limit,
            |table, selection, found| {
                let names = table.property(property::NAME)?;
                let kinds = table.property(property::KIND)?;
                let pairs: BTreeSet<_> = selected(selection)
                    .map(|row| (names.codes[row], kinds.codes[row]))
                    .collect();
                for (name, kind) in pairs {
                    let name = table.intact(str::from_utf8(names.get(name)).ok())?;
                    let kind = table.intact(
                        kinds
                            .get(kind)
                            .first()
                            .and_then(|kind| Kind::from_number((*kind).into())),
                    )?;
                    found.add(&[name.as_bytes(), &[kind as u8]], || (name.into(), kind));
                }
                Ok(())
            },
        )
    }
}
