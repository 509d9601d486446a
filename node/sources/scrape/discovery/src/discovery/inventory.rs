//! What EC2 and Docker discovery share: filters, the port, and a bound on the targets.

use quorate_series::Labels;
use quorate_yaml::Fields;

use crate::keys::ValueError;

/// Reads the key `port`, and returns it as a text. The default is 80.
pub(super) fn read_port(fields: &mut Fields<'_>) -> String {
    let port = fields.read("port", |text| {
        text.parse::<u16>()
            .map_err(|_| ValueError::expected("a port up to 65535", text))
    });
    port.unwrap_or(80).to_string()
}

/// An entry of `filters`. It is passed on to EC2 or Docker without being interpreted.
pub(super) struct Filter {
    pub name: String,
    pub values: Vec<String>,
}

impl Filter {
    pub(super) fn read_all(source: &mut Fields<'_>) -> Vec<Filter> {
        let diagnostics = source.diagnostics();
        let filters = source.list("filters").iter().map(|node| {
            let mut fields = Fields::of(node, diagnostics);
            let filter = Filter {
                name: fields.text("name"),
                values: fields.strings("values"),
            };
            fields.finish();
            filter
        });
        filters.collect()
    }
}

/// The targets of one refresh. Their total size has a limit of its own, because there may be many pages, and each port
/// repeats all labels.
pub(super) struct Inventory {
    pub targets: Vec<Labels>,
    bytes: usize,
    max_bytes: usize,
}

impl Inventory {
    pub(super) fn new(max_bytes: usize) -> Inventory {
        Inventory {
            targets: Vec::new(),
            bytes: 0,
            max_bytes,
        }
    }

    pub(super) fn add(&mut self, target: Labels) -> Result<(), InventoryTooLarge> {
        self.bytes = self.bytes.saturating_add(target.as_bytes().len());
        if self.bytes > self.max_bytes {
            return Err(InventoryTooLarge {
                max_bytes: self.max_bytes,
            });
        }
        self.targets.push(target);
        Ok(())
    }
}

/// The targets of one refresh exceed their bound.
#[derive(Debug, thiserror::Error)]
#[error(
    "the labels of all targets have more than scrape.max_body_bytes={max_bytes} bytes; ask for fewer with `filters`"
)]
pub(super) struct InventoryTooLarge {
    max_bytes: usize,
}
