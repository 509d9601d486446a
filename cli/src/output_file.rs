//! Where an export or a search writes its lines.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write};
use std::path::Path;

use anyhow::Context as _;

use crate::print;

/// A file or stdout.
pub(crate) enum Output {
    /// Stdout, if it is a terminal. Control characters are escaped, and no progress is shown between the lines.
    Terminal,
    Pipe(BufWriter<Stdout>),
    File(OutputFile),
}

impl Output {
    /// Opens the file at `path`, or stdout if there is no path or it is `-`.
    pub(crate) fn open(path: Option<&Path>) -> anyhow::Result<Output> {
        Ok(match path.filter(|path| path.as_os_str() != "-") {
            Some(path) => Output::File(OutputFile::open(path)?),
            None if io::stdout().is_terminal() => Output::Terminal,
            None => Output::Pipe(BufWriter::new(io::stdout())),
        })
    }

    pub(crate) fn line(&mut self, line: impl Display) -> anyhow::Result<()> {
        match self {
            Output::Terminal => print::line(line),
            Output::Pipe(out) => Ok(writeln!(out, "{line}")?),
            Output::File(out) => Ok(writeln!(out, "{line}")?),
        }
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        match self {
            Output::Terminal => Ok(()),
            Output::Pipe(out) => out.flush(),
            Output::File(out) => out.flush(),
        }
    }

    /// Ends an export that has succeeded.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match self {
            Output::File(out) => out.finish(),
            _ => self.flush(),
        }
    }

    /// Finishes an export and reports its outcome. `done` describes what has been written, such as `3 spans`.
    pub(crate) fn end_export(mut self, outcome: anyhow::Result<()>, done: &str) -> anyhow::Result<()> {
        let outcome = outcome.and_then(|()| Ok(self.finish()?));
        if outcome.is_ok() {
            print::note(format_args!("Exported {done}."));
        }
        unless_closed(outcome).with_context(|| format!("the export is incomplete, with {done}"))
    }
}

/// Returns the outcome of a command that writes to an [`Output`], but treats a closed pipe as success.
pub(crate) fn unless_closed(outcome: anyhow::Result<()>) -> anyhow::Result<()> {
    outcome.or_else(|error| print::printed(Err(error.downcast()?)))
}

/// A file that keeps its old content until the first write. So if the cluster refuses an export, the result of an
/// earlier export isn't destroyed.
pub(crate) struct OutputFile {
    file: BufWriter<File>,
    has_old_content: bool,
}

impl OutputFile {
    pub(crate) fn open(path: &Path) -> anyhow::Result<OutputFile> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path);
        let file = file.with_context(|| format!("can't write {}", path.display()))?;
        let has_old_content = file.metadata()?.is_file();
        Ok(OutputFile {
            file: BufWriter::new(file),
            has_old_content,
        })
    }

    /// Ends an export that has succeeded. The old content is replaced even if the export has written nothing.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.drop_old_content()?;
        self.flush()
    }

    fn drop_old_content(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.has_old_content) {
            self.file.get_ref().set_len(0)?;
        }
        Ok(())
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.drop_old_content()?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_export_is_replaced_only_by_the_first_write_or_by_success() {
        for (lines, content) in [(&["a", "b"][..], "a\nb\n"), (&[], "")] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, "earlier").unwrap();
            let mut out = Output::open(Some(file.path())).unwrap();
            out.flush().unwrap();
            assert_eq!(std::fs::read_to_string(&file).unwrap(), "earlier");
            lines.iter().for_each(|line| out.line(line).unwrap());
            out.finish().unwrap();
            assert_eq!(std::fs::read_to_string(&file).unwrap(), content);
        }
    }
}
