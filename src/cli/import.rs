//! The client side of `import`: reads the files with the caller's permissions, and streams their content to the server.

use std::{
    fs,
    io::{self, Write},
    path::PathBuf,
    thread,
};

use anyhow::Context as _;
use migration::{Import, InputWriter, send_files};
use operation_schema::{
    Exit,
    protocol::{End, Request},
};
use runtime::admin::{Input, Operation as _};
use serde_json::Value;

use super::{client::Client, printer::Printer};

/// The maximum number of paths that are named in a request. The server only records the paths, and a pattern such as `*.eml` can match
/// more than fit into a request.
const MAX_NAMED: usize = 50;

/// The files and directories to import, and the value of `--into`.
pub(super) struct Files {
    paths: Vec<PathBuf>,
    into: Option<String>,
}

impl Files {
    /// Takes the paths from an `import` request, and shortens the request's own list. Returns `None` for any other operation.
    pub(super) fn of(request: &mut Request) -> anyhow::Result<Option<Self>> {
        if request.operation != Import::SPEC.name {
            return Ok(None);
        }
        let into = request
            .request
            .get("into")
            .and_then(Value::as_str)
            .map(str::to_owned);
        let named = request.request.get_mut("paths").and_then(Value::as_array_mut);
        let named = named.context("no path was given")?;

        let paths: Vec<PathBuf> = named
            .iter()
            .filter_map(Value::as_str)
            .map(PathBuf::from)
            .collect();
        for path in &paths {
            fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
        }

        if named.len() > MAX_NAMED {
            named.truncate(MAX_NAMED);
            named.push(format!("and {} more", paths.len() - MAX_NAMED).into());
        }
        Ok(Some(Self { paths, into }))
    }

    /// Runs the import on a running server.
    pub(super) fn send_to(
        self,
        client: Client,
        request: &Request,
        printer: &mut Printer<'_>,
    ) -> io::Result<End> {
        let start = |socket| self.start(socket);
        let mut end = client.ask_with_input(request, start, &mut |frame| printer.frame(frame))?;
        if end.exit == Exit::NO_SERVER
            && let Some(error) = &mut end.error
        {
            error.push_str("; the import is incomplete, and the same command continues");
        }
        Ok(end)
    }

    /// Streams the files to an import that runs in this process, without a server.
    pub(super) fn into_input(self) -> io::Result<Input> {
        let (writer, input) = InputWriter::channel();
        self.start(writer)?;
        Ok(input)
    }

    /// Starts a thread that writes the files to `to`. The thread ends after the last file, or when the import stops reading.
    fn start(self, to: impl Write + Send + 'static) -> io::Result<()> {
        let send = move || send_files(&self.paths, self.into.as_deref(), to);
        #[expect(
            clippy::disallowed_methods,
            reason = "a command has no actors, and the thread reports its own panic to the import"
        )]
        thread::Builder::new().name("import".to_owned()).spawn(send)?;
        Ok(())
    }
}
