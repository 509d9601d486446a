//! Kinds that can be read, so that files load, but not sent to.

use super::{Globals, Keys, Receiver, Sending, Verdict};

pub(super) const NAMES: [&str; 3] = ["sns", "jira", "incidentio"];

/// The kind at this place in [`NAMES`].
pub(super) struct Unsupported<const AT: usize>;

impl<const AT: usize> Receiver for Unsupported<AT> {
    const KIND: &'static str = NAMES[AT];
    const SEND_RESOLVED: bool = true;

    fn read(keys: &mut Keys<'_>, _: &Globals) -> Self {
        keys.fields = quorate_yaml::Fields::none(keys.fields.node, keys.fields.mistakes());
        Unsupported
    }

    async fn send(&self, _: &mut Sending<'_>) -> Result<(), Verdict> {
        Err(Verdict::Never(format!(
            "nothing can be sent to {}_configs",
            Self::KIND
        )))
    }
}
