//! What the discoveries share that ask a provider for its machines or containers: EC2 and Docker.

use quorate_series::Labels;
use quorate_yaml::Fields;

/// The key `port`, as a text.
pub(super) fn read_port(fields: &mut Fields<'_>) -> String {
    let port = fields.read("port", |text| {
        text.parse::<u16>()
            .map_err(|_| format!("expected a port up to 65535, found {text:?}"))
    });
    port.unwrap_or(80).to_string()
}

/// An entry of `filters`. The provider knows what it means.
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

/// The targets of one refresh. Their size has a bound of its own: pages add up, and each port repeats all labels.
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

    pub(super) fn add(&mut self, target: Labels) -> Result<(), String> {
        self.bytes = self.bytes.saturating_add(target.as_bytes().len());
        if self.bytes > self.max_bytes {
            return Err(format!(
                "the labels of all targets have more than scrape.max_body_bytes={} bytes; ask for fewer with `filters`",
                self.max_bytes
            ));
        }
        self.targets.push(target);
        Ok(())
    }
}
