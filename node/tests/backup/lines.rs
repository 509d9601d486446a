//! Log lines come back from a backup, into a new cluster or into the running one.

use serde_json::json;

use super::Store;
use crate::logs::{ALL, body, exported, push};
use crate::support::{assert_contains, now_ms};

#[test]
#[ignore = "long: make test-long"]
fn lines_are_restored_once_and_equal_ones_as_often_as_they_were_stored() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(3, 3);
    let restore = |flags: &str| nodes.run(&format!("backup restore {} --kind lines{flags}", store.flag()));
    let delete = |text: &str| nodes.run(&format!(r#"logs delete {ALL}|="{text}" --yes --no-backup"#));
    let start_ms = now_ms() - 60_000;
    // They need several requests of a restore, and several pages of an export.
    for first in (0..20_000).step_by(5_000) {
        push(&nodes, 1, &body(start_ms, first..first + 5_000));
    }
    let equal = vec![[format!("{start_ms}000001"), "again".to_owned()]; 3];
    let equal = json!({"streams": [{"stream": {"service_name": "cron"}, "values": equal}]});
    push(&nodes, 2, &equal.to_string());
    delete("order=0000");
    nodes.run("backup create");
    let (backup, original) = (store.newest(&nodes), exported(&nodes, "default"));
    assert_eq!(original.len(), 19_993);

    delete("order=001");
    delete("again");
    assert_contains!(restore(" --dry-run"), "backup: 103 to add, 19890 unchanged");
    assert_contains!(restore(""), "backup: 103 added, 19890 unchanged");
    assert_contains!(restore(""), "backup: 19993 unchanged");
    assert_contains!(restore(" --to-tenant copy"), "backup: 19993 added");
    for tenant in ["default", "copy"] {
        assert!(exported(&nodes, tenant) == original, "{tenant}");
    }
    drop(nodes);

    let restored = store.restore(&backup, 3);
    assert!(exported(&restored, "default") == original);
    push(&restored, 2, &body(start_ms, 20_000..20_001));
    assert_eq!(exported(&restored, "default").len(), 19_994);
}
