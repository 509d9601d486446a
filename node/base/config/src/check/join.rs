//! Checks the keys with which a node joins a cluster, or admits others.

use super::checker::Checker;
use crate::sections::Config;

impl Checker<'_> {
    pub(super) fn join(&mut self, config: &Config) {
        let joins = !config.join.0.is_empty();
        let has_text = !config.join_token.0.is_empty();
        let has_file = config.join_token_file.is_some();
        for (key, is_set) in [("join_token", has_text), ("join_token_file", has_file)] {
            self.require(&[key, "join"], joins || !is_set, || {
                "expected join as well, with the address of a member".into()
            });
        }
        self.require(
            &["join_token", "join_token_file"],
            !(has_text && has_file),
            || "expected join_token or join_token_file, found both".into(),
        );
        let can_sign = config.authority_dir.is_none() || config.certificates_dir.is_some();
        self.require(&["authority_dir", "certificates_dir"], can_sign, || {
            "expected certificates_dir as well: a cluster without certificates has no use for an authority"
                .into()
        });
        for key in ["shards", "spread", "replication_factor"] {
            self.advise(&[key], !joins || !self.origins.contains_key(key), || {
                "it has no effect with join, because the cluster has its value already".into()
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::example::effective;
    use crate::load::{Loaded, Sources, load};

    fn read(text: &str) -> Result<Loaded, String> {
        let sources = Sources {
            file: Some(("file", text)),
            ..Sources::default()
        };
        load(&sources).map_err(|errors| format!("{errors:?}"))
    }

    #[test]
    fn a_node_that_joins_needs_no_id_and_never_shows_its_token() {
        let loaded = read("join: [a:1, '[::1]:2']\njoin_token: hidden").unwrap();
        assert_eq!((loaded.config.join.0.len(), loaded.warnings.len()), (2, 0));
        assert!(!format!("{:?} {:?}", loaded.config, effective(&loaded.config)).contains("hidden"));
    }

    #[test]
    fn keys_that_would_do_nothing_are_refused() {
        for (text, expected) in [
            ("join_token: t", "expected join as well"),
            ("join: a:1\njoin_token: t\njoin_token_file: f", "found both"),
            ("join: a:1\nauthority_dir: d", "expected certificates_dir"),
            ("join: a:1\npeers: 1=localhost:1", "this node's number"),
        ] {
            let errors = read(text).unwrap_err();
            assert!(errors.contains(expected), "{text}: {errors}");
        }
    }
}
