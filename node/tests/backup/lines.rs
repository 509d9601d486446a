//! Log lines come back from a backup, into a new cluster or into the running one.

use std::process::Stdio;

use serde_json::json;

use super::Store;
use crate::logs::{ALL, body, exported, push};
use crate::support::{assert_contains, now_ms, wait_until};

#[test]
#[ignore = "long: make test-long"]
fn lines_are_restored_once_and_equal_ones_as_often_as_they_were_stored() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(3, 3);
    let restore = |flags: &str| nodes.run(&format!("backup restore {} --kind lines{flags}", store.flag()));
    let delete = |text: &str| nodes.run(&format!(r#"logs delete {ALL}|="{text}" --yes --no-backup"#));
    let start_ms = now_ms() - 60_000;
    // With this number of lines, a restore needs several requests, and an export needs several pages.
    for first in (0..20_000).step_by(5_000) {
        push(&nodes, 1, &body(start_ms, first..first + 5_000));
    }
    let equal = vec![[format!("{start_ms}000001"), "again".to_owned()]; 3];
    let equal = json!({"streams": [{"stream": {"service_name": "cron"}, "values": equal}]});
    push(&nodes, 2, &equal.to_string());
    delete("order=0000");
    nodes.run("backup create");
    let backup = store.newest(&nodes);
    let original = exported(&nodes, "default");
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

/// Each line is stored twice on purpose, so that the result is wrong if a request of the restore is lost, and also if a
/// request is repeated.
#[test]
#[ignore = "long: make test-long"]
fn restores_that_overlap_and_are_cut_off_by_kills_add_each_line_once() {
    let store = Store::directory();
    let mut nodes = store.nodes(&[]).bootstrapped(3, 3);
    let start_ms = now_ms() - 60_000;
    for numbers in [0..15_000, 15_000..40_000, 0..25_000, 25_000..40_000] {
        push(&nodes, 1, &body(start_ms, numbers));
    }
    nodes.run("backup create");
    let backup = store.newest(&nodes);
    let original = exported(&nodes, "default");
    assert_eq!(original.len(), 80_000);

    for killed in [&[1][..], &[2], &[1, 2, 3]] {
        let tenant = format!("copy{}-{}", killed[0], killed.len());
        let restore = format!(
            "backup restore {} --kind lines --to-tenant {tenant}",
            store.flag()
        );
        let restores = [(); 2].map(|()| {
            nodes
                .command(&restore)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap()
        });
        let search = format!("logs search {ALL} --limit 1 --tenant {tenant}");
        wait_until("the first lines", || !nodes.run(&search).is_empty());
        killed.iter().for_each(|node| nodes.kill(*node));
        killed.iter().for_each(|node| nodes.start_again(*node));
        nodes.await_all_ready();
        // A successful restore guarantees that all lines are back. The manual says to repeat a restore that has failed.
        if !restores
            .map(|mut restore| restore.wait().unwrap().success())
            .contains(&true)
        {
            nodes.run(&restore);
        }
        assert!(exported(&nodes, &tenant) == original, "{tenant}");
        assert_contains!(nodes.run(&restore), "backup: 80000 unchanged");
    }
    drop(nodes);

    let mut restored = store.restore(&backup, 3);
    (1..=3).for_each(|node| restored.kill(node));
    (1..=3).for_each(|node| restored.start_again(node));
    restored.await_all_ready();
    assert!(exported(&restored, "default") == original);
}
