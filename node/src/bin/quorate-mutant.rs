//! `quorate` with planted bugs and crash points, for tests that have to notice them (`docs/internals/planted-bugs.md`).

fn main() -> std::process::ExitCode {
    quorate_fault::check();
    quorate_node::command_line::run()
}
