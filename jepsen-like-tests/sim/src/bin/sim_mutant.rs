//! The program `sim`, built with the planted bugs of raft-log and storage. `QUORATE_MUTANT` names the bug to enable.
//! `make mutants` runs the program once for each bug.

fn main() -> std::process::ExitCode {
    quorate_fault::check();
    quorate_sim::command::main()
}
