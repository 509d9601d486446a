//! After a wrong clock is corrected, every node still has a valid certificate.

use crate::support::nodes::Nodes;
use crate::support::secured::{certificates, certificates_of};

#[test]
#[ignore = "long: make test-long"]
fn a_certificate_that_a_wrong_clock_has_renewed_outlasts_the_correction() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::new(&[]);
    certificates(dir.path());
    nodes.certificates = Some(dir.path().join("certificates/admin"));
    let authority = format!(
        "--authority-dir={}",
        dir.path().join("certificates/authority").display()
    );
    nodes.start_initial_members(1, 1, |_| vec![certificates_of(dir.path(), 1), authority.clone()]);
    nodes.await_all_ready();
    nodes.start_joining(2, &[certificates_of(dir.path(), 2)]);
    nodes.await_all_ready();
    let restart_at = |nodes: &mut Nodes, error_days| {
        nodes.set_clock(error_days);
        [1, 2].into_iter().for_each(|id| nodes.kill(id));
        [1, 2].into_iter().for_each(|id| nodes.start_again(id));
    };
    restart_at(&mut nodes, 300);
    nodes.await_log(2, "certificate is renewed");
    restart_at(&mut nodes, 0);
    nodes.await_all_ready();
    restart_at(&mut nodes, -300);
    nodes.await_log(2, "tls.crt isn't valid yet");
}
