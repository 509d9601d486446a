//! Lists the distinct keys and values of records.
//!
//! Each listing reads the newest row groups first. It also returns whether it ended early, either because there are
//! more than `limit` results or because the reader had to stop.

use std::collections::BTreeMap;

use quorate_attribute::{Test, Text, Value, ValueRef, Window};

use crate::block::Holding;
use crate::by_time::Found;
use crate::error::{Result, StoreError};
use crate::extent::Services;
use crate::field::{
    ATTRIBUTE, EVERY_RECORD, Field, FieldLocation, FieldRef, Filter, RESOURCE_ATTRIBUTE, SERVICE, STREAM,
};
use crate::prefetch::MAX_BLOCKS_AT_ONCE;
use crate::reader::Reader;
use crate::scan::Source;
use crate::select::{distinct, selected, visit_values};
use crate::table::Table;
use crate::values::put_last_value;

/// A set of distinct results. Each result has a byte string as its key, which identifies it and determines the order.
pub struct Listing<T> {
    results: BTreeMap<Vec<u8>, T>,
    limit: usize,
    is_partial: bool,
    key: Vec<u8>,
    key_bytes: usize,
}

impl<T> Listing<T> {
    fn new(limit: usize) -> Listing<T> {
        Listing {
            results: BTreeMap::new(),
            limit,
            is_partial: false,
            key: Vec::new(),
            key_bytes: 0,
        }
    }

    fn has(&mut self, key: &[&[u8]]) -> bool {
        self.key.clear();
        key.iter().for_each(|piece| self.key.extend_from_slice(piece));
        self.results.contains_key(&self.key)
    }

    /// Adds a result, unless one with the same key exists. The key is the concatenation of the pieces in `key`.
    pub fn add(&mut self, key: &[&[u8]], result: impl FnOnce() -> T) {
        if self.has(key) {
            return;
        }
        if self.results.len() < self.limit {
            self.key_bytes += self.key.len();
            self.results.insert(self.key.clone(), result());
        } else {
            self.is_partial = true;
        }
    }

    /// Returns the total size of the keys of the results.
    pub fn key_bytes(&self) -> usize {
        self.key_bytes
    }

    fn finish(self) -> (Vec<T>, bool) {
        (self.results.into_values().collect(), self.is_partial)
    }
}

impl Listing<Value> {
    /// The prefix of the key of a text, which makes texts sort before other values.
    const TEXT: &'static [u8] = &[0];

    fn add_value(&mut self, value: ValueRef<'_>) {
        let value = match value {
            ValueRef::Text(text) => return self.add(&[Self::TEXT, text.as_bytes()], || text.into()),
            ValueRef::Bool(value) => Value::Bool(value),
            ValueRef::Int(value) => Value::Int(value),
            ValueRef::Float(value) => Value::Float(value),
            ValueRef::Other => return,
        };
        let mut key = Vec::new();
        put_last_value(&mut key, &value);
        self.add(&[&key], || value);
    }
}

impl Listing<(u8, Text)> {
    fn add_key(&mut self, FieldRef { number, key }: FieldRef<'_>, value: ValueRef<'_>) {
        if number >= RESOURCE_ATTRIBUTE && value != ValueRef::Other {
            self.add(&[&[number], key.as_bytes()], || (number, key.into()));
        }
    }
}

fn service() -> Field {
    Field {
        number: SERVICE,
        key: Text::default(),
        location: FieldLocation::Property(STREAM),
    }
}

impl Reader {
    /// Returns the field numbers and keys of the attributes of matching records, and whether the limit or `stop` ended
    /// the list early. A key is left out if [`Reader::values`] would return nothing for it.
    pub fn keys(
        &self,
        filter: &Filter,
        window: Window,
        limit: usize,
    ) -> Result<(Vec<(u8, Text)>, bool), StoreError> {
        let signal = self.scanner.signal;
        let with_attributes = signal.fields.iter().filter_map(|field| match *field {
            (RESOURCE_ATTRIBUTE.., FieldLocation::Property(property)) => Some(property),
            _ => None,
        });
        self.list(filter, window, limit, |table, selection, found| {
            let codes = |property| {
                let column = table.property(property)?;
                Ok::<_, StoreError>(distinct(
                    selected(selection).map(|row| column.codes[row]),
                    column.distinct(),
                ))
            };
            let shapes = table.shapes()?;
            let attributes = codes(signal.shape_column())?
                .flat_map(|shape| &shapes[shape as usize])
                .copied();
            for attribute in distinct(attributes, table.attributes()) {
                let key = table.key(attribute as usize);
                // Skip the values of a key that is already listed.
                if !found.is_partial && !found.has(&[&[ATTRIBUTE], key.as_bytes()]) {
                    let field = Field {
                        number: ATTRIBUTE,
                        key: key.into(),
                        location: FieldLocation::Attribute,
                    };
                    visit_values(table, &field, selection, |value| {
                        found.add_key(field.borrowed(), value)
                    })?;
                }
            }
            for property in [STREAM].into_iter().chain(with_attributes.clone()) {
                for code in codes(property)? {
                    let item = table.property(property)?.get(code);
                    table.intact(signal.walk(property, item, |field, value| found.add_key(field, value)))?;
                }
            }
            Ok(())
        })
    }

    /// Returns the values of any of `fields` in matching records, and whether the limit or `stop` ended the list early.
    /// An array contributes its elements. Values that no filter can compare are left out.
    pub fn values(
        &self,
        fields: &[Field],
        filter: &Filter,
        window: Window,
        limit: usize,
    ) -> Result<(Vec<Value>, bool), StoreError> {
        if fields == [service()] && matches!(filter, Filter::All(filters) if filters.is_empty()) {
            return self.services(window, limit);
        }
        // Add a condition that one of the fields exists, so that the index skips the row groups that have none of them.
        let exists = fields
            .iter()
            .map(|field| Filter::Test(field.clone(), Test::Exists));
        let filter = Filter::All(vec![filter.clone(), Filter::Any(exists.collect())]);
        self.list(&filter, window, limit, |table, selection, found| {
            let mut fields = fields.iter();
            fields.try_for_each(|field| visit_values(table, field, selection, |value| found.add_value(value)))
        })
    }

    /// Returns the results that `add` finds in the matching rows of each table, and whether the limit or `stop` ended
    /// the list early.
    pub fn list<T>(
        &self,
        filter: &Filter,
        window: Window,
        limit: usize,
        mut add: impl FnMut(&Table, &[bool], &mut Listing<T>) -> Result<()>,
    ) -> Result<(Vec<T>, bool)> {
        let mut walk = self.newest_first(filter.clone(), window);
        let mut found = Listing::new(limit);
        while walk.next_ns().is_some() && !self.has_ended(&mut found) {
            if let Some(Found { table, selection, .. }) = walk.step()? {
                add(&table, &selection, &mut found)?;
            }
        }
        Ok(found.finish())
    }

    fn has_ended<T>(&self, found: &mut Listing<T>) -> bool {
        found.is_partial = found.is_partial || self.must_stop(0);
        found.is_partial
    }

    /// Lists the services from the summaries of parts and blocks. Records are read only if the window or a mask may
    /// exclude all records of a service, or if a summary lists no services because there are too many.
    fn services(&self, window: Window, limit: usize) -> Result<(Vec<Value>, bool)> {
        let scanner = &self.scanner;
        let tenant = &*self.tenant;
        let mut found = Listing::new(limit);
        let parts: Vec<_> = scanner
            .parts(tenant)
            .filter(|part| part.extent.start_ns.overlaps(window))
            .collect();
        for part in parts.into_iter().rev() {
            let source = Source::Part(part.clone());
            let is_masked = !scanner.mask(&source).is_empty();
            self.add_services(&part.services, is_masked, window, &mut found, |_| {
                Ok(vec![source.clone()])
            })?;
        }
        let add = |number: usize, holding: &Holding, found: &mut Listing<Value>| {
            let is_masked = !scanner.mask_in_block(number, tenant, &holding.extent).is_empty();
            let row_groups = |filter: &Filter| scanner.row_groups(number, tenant, filter, window);
            self.add_services(&holding.services, is_masked, window, found, row_groups)
        };
        let holdings = scanner
            .holdings(tenant)
            .filter(|(_, holding)| holding.may_start_in(window));
        let mut archived = Vec::new();
        for (number, holding) in holdings.collect::<Vec<_>>().into_iter().rev() {
            if scanner.view.is_archived(number) {
                archived.push(number);
            } else {
                add(number, holding, &mut found)?;
            }
        }
        // The services of archived blocks are not kept in memory, so fetch the full summaries of these blocks in
        // batches.
        for numbers in archived.chunks(MAX_BLOCKS_AT_ONCE) {
            if self.has_ended(&mut found) {
                break;
            }
            for (number, summary) in numbers.iter().zip(scanner.summaries(numbers)?) {
                if let Some(holding) = summary?.tenants.get(tenant) {
                    add(*number, holding, &mut found)?;
                }
            }
        }
        Ok(found.finish())
    }

    fn add_services(
        &self,
        services: &Services,
        is_masked: bool,
        window: Window,
        found: &mut Listing<Value>,
        sources: impl Fn(&Filter) -> Result<Vec<Source>>,
    ) -> Result<()> {
        let read = |filter: &Filter, found: &mut Listing<Value>, is_one: bool| {
            let sources = sources(filter)?;
            for (source_index, source) in sources.iter().enumerate().rev() {
                if self.has_ended(found) {
                    break;
                }
                if !is_one {
                    self.scanner.read_ahead(sources[..=source_index].iter().rev())?;
                }
                if let Some((table, selection)) = self.scanner.select(source, filter, window)? {
                    visit_values(&table, &service(), &selection, |value| found.add_value(value))?;
                    if is_one {
                        break;
                    }
                }
            }
            Ok(())
        };
        let Some(services) = &services.0 else {
            return read(&EVERY_RECORD, found, false);
        };
        for (name, starts) in services {
            if found.is_partial || !starts.overlaps(window) || found.has(&[Listing::TEXT, name.as_bytes()]) {
                continue;
            }
            if !is_masked && (window.contains(starts.min) || window.contains(starts.max)) {
                found.add_value(ValueRef::Text(name));
            } else {
                read(&Filter::equal(service(), &**name), found, true)?;
            }
        }
        Ok(())
    }
}
