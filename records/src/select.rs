//! Evaluates filters on columns. A test runs once for each item of a dictionary, not for each row.

use quorate_attribute::{Comparison, Test, Value, ValueRef, Window};

use crate::error::Result;
use crate::field::{
    Field, FieldLocation, FieldRef, Filter, RESOURCE_ATTRIBUTE, SERVICE, STREAM, duration_value, with_digits,
};
use crate::signal::IdColumn;
use crate::streams::service_of;
use crate::table::Table;
use crate::text;
use crate::values::walk_attribute;

/// For each row of a table, whether it is selected.
pub type Selection = Vec<bool>;

/// The numbers of the selected rows.
#[inline]
pub fn selected(selection: &[bool]) -> impl Iterator<Item = usize> {
    (0..selection.len()).filter(|row| selection[*row])
}

/// Deselects the rows that don't start in the window.
pub(crate) fn keep_window(table: &Table, window: Window, selection: &mut [bool]) -> Result<()> {
    keep(selection, table.starts()?, |start| window.contains(*start));
    Ok(())
}

/// Deselects the rows that don't match `filter`.
pub fn keep_matching(table: &Table, filter: &Filter, selection: &mut [bool]) -> Result<()> {
    if !selection.contains(&true) {
        return Ok(());
    }
    match filter {
        Filter::All(filters) => filters
            .iter()
            .try_for_each(|filter| keep_matching(table, filter, selection)),
        Filter::Any(filters) => {
            let mut undecided = selection.to_vec();
            for filter in filters {
                let mut matching = undecided.clone();
                keep_matching(table, filter, &mut matching)?;
                keep(&mut undecided, &matching, |matches| !matches);
            }
            keep(selection, &undecided, |undecided| !undecided);
            Ok(())
        }
        Filter::Test(field, test) => keep_passing(table, field, test, selection),
        Filter::Not(filter) => {
            let mut matching = selection.to_vec();
            keep_matching(table, filter, &mut matching)?;
            keep(selection, &matching, |matches| !matches);
            Ok(())
        }
    }
}

/// Deselects each row for which `holds` returns false, given the row's value in `column`.
pub fn keep<T>(selection: &mut [bool], column: &[T], mut holds: impl FnMut(&T) -> bool) {
    for (is_selected, value) in selection.iter_mut().zip(column) {
        *is_selected = *is_selected && holds(value);
    }
}

fn keep_passing(table: &Table, field: &Field, test: &Test, selection: &mut [bool]) -> Result<()> {
    match field.location {
        FieldLocation::Property(property) if field.number == SERVICE => {
            let column = table.property(property)?;
            let passes = |item| Some(test.passes(ValueRef::Text(service_of(item)?)));
            let passing: Vec<bool> = table.intact(column.items().map(passes).collect())?;
            keep(selection, &column.codes, |code| passing[*code as usize]);
        }
        FieldLocation::Property(property) => {
            let wanted = field.borrowed();
            let passing = passing_items(table, property, |field| field == wanted, test)?;
            keep(selection, &table.property(property)?.codes, |code| {
                passing[*code as usize]
            });
        }
        FieldLocation::Attribute => {
            let mut rows = vec![false; table.rows];
            if let Some(attribute) = table.find_attribute(&field.key) {
                select_passing(table, attribute, test, &mut rows)?;
            }
            keep(selection, &rows, |passes| *passes);
        }
        FieldLocation::AnyAttribute => {
            let rows = any_attribute_passes(table, test)?;
            keep(selection, &rows, |passes| *passes);
        }
        FieldLocation::Duration => keep(selection, table.durations()?, |ns| {
            test.passes(duration_value(*ns))
        }),
        FieldLocation::RunKey => {
            for run in table.runs()? {
                if !with_digits(&run.key.to_be_bytes(), |id| test.passes(id)) {
                    selection[run.rows.clone()].fill(false);
                }
            }
        }
        FieldLocation::Id(number) => {
            let passes = id_test(test);
            let has = is_id(table, number);
            keep(selection, table.ids(number)?, |id| has(*id) && passes(id));
        }
        FieldLocation::Text => text::keep_passing(table.templates()?, || table.texts(), test, selection)?,
    }
    Ok(())
}

/// Returns for each item of a property whether one of the wanted fields has a value that passes the test.
fn passing_items(
    table: &Table,
    property: usize,
    is_wanted: impl Fn(FieldRef<'_>) -> bool,
    test: &Test,
) -> Result<Vec<bool>> {
    let passing = table.property(property)?.items().map(|item| {
        let mut passes = false;
        table.signal.walk(property, item, |field, value| {
            passes = passes || is_wanted(field) && test.passes(value)
        })?;
        Some(passes)
    });
    table.intact(passing.collect())
}

fn any_attribute_passes(table: &Table, test: &Test) -> Result<Selection> {
    let streams = passing_items(table, STREAM, |field| field.number >= RESOURCE_ATTRIBUTE, test)?;
    let codes = &table.property(STREAM)?.codes;
    let mut rows = Vec::from_iter(codes.iter().map(|code| streams[*code as usize]));
    for attribute in 0..table.attributes() {
        select_passing(table, attribute, test, &mut rows)?;
    }
    Ok(rows)
}

/// Selects the rows in which the attribute has a value that passes `test`.
fn select_passing(table: &Table, attribute: usize, test: &Test, selection: &mut [bool]) -> Result<()> {
    let column = table.attribute(attribute)?;
    let passing = column.items().map(|item| {
        let mut passes = false;
        walk_attribute(item, |value| passes = passes || test.passes(value))?;
        Some(passes)
    });
    let passing: Vec<bool> = table.intact(passing.collect())?;
    if passing.contains(&true) {
        for (row, code) in table.rows_with(attribute)?.into_iter().zip(&column.codes) {
            selection[row] |= passing[*code as usize];
        }
    }
    Ok(())
}

/// Returns a predicate that says whether a value in an id column is a real id. In a column of references, 0 means that
/// there is no id.
pub(crate) fn is_id(table: &Table, number: usize) -> impl Fn(u64) -> bool + use<> {
    let is_optional = table.signal.ids[number] == IdColumn::Reference;
    move |id| id != 0 || !is_optional
}

/// Returns a predicate that applies `test` to an id. In a test for equality only one id can pass, so the other ids are
/// not converted to digits.
fn id_test(test: &Test) -> impl Fn(&u64) -> bool {
    let only = match test {
        Test::Compare(Comparison::Equal, Value::Text(digits)) => u64::from_str_radix(digits, 16).ok(),
        _ => None,
    };
    move |id| only.is_none_or(|only| only == *id) && with_digits(&id.to_be_bytes(), |id| test.passes(id))
}

/// Visits the values that a field has in the selected rows. Most values are visited only once, however many rows have
/// them.
pub(crate) fn visit_values(
    table: &Table,
    field: &Field,
    selection: &[bool],
    mut visit: impl FnMut(ValueRef<'_>),
) -> Result<()> {
    match field.location {
        FieldLocation::Property(property) => {
            let column = table.property(property)?;
            let wanted = field.borrowed();
            for code in distinct(
                selected(selection).map(|row| column.codes[row]),
                column.distinct(),
            ) {
                table.intact(table.signal.walk(property, column.get(code), |field, value| {
                    if field == wanted {
                        visit(value);
                    }
                }))?;
            }
        }
        FieldLocation::Attribute => {
            let Some(attribute) = table.find_attribute(&field.key) else {
                return Ok(());
            };
            let column = table.attribute(attribute)?;
            let cells = table.rows_with(attribute)?.into_iter().zip(&column.codes);
            let codes = cells.filter(|(row, _)| selection[*row]).map(|(_, code)| *code);
            for code in distinct(codes, column.distinct()) {
                table.intact(walk_attribute(column.get(code), &mut visit))?;
            }
        }
        FieldLocation::AnyAttribute => unreachable!("only filters have this field"),
        FieldLocation::Duration => {
            let durations = table.durations()?;
            selected(selection).for_each(|row| visit(duration_value(durations[row])));
        }
        FieldLocation::RunKey => {
            let runs = table
                .runs()?
                .iter()
                .filter(|run| selection[run.rows.clone()].contains(&true));
            runs.for_each(|run| with_digits(&run.key.to_be_bytes(), &mut visit));
        }
        FieldLocation::Id(number) => {
            let ids = table.ids(number)?;
            let has = is_id(table, number);
            let ids = selected(selection).map(|row| ids[row]).filter(|id| has(*id));
            ids.for_each(|id| with_digits(&id.to_be_bytes(), &mut visit));
        }
        FieldLocation::Text => {
            let texts = table.texts()?;
            let mut buffer = Vec::new();
            selected(selection).for_each(|row| visit(ValueRef::Text(texts.get(row, &mut buffer))));
        }
    }
    Ok(())
}

/// Removes the duplicates from `codes`. Every code must be less than `count`.
pub fn distinct(codes: impl Iterator<Item = u32>, count: usize) -> impl Iterator<Item = u32> {
    let mut is_new = vec![true; count];
    codes.filter(move |code| std::mem::take(&mut is_new[*code as usize]))
}
