//! A client for the administration socket: one JSON object a line (docs/operate/administration.md).

use std::path::Path;

use anyhow::{Context, ensure};
use operation_schema::protocol::{join, to_line};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::UnixStream,
    time::timeout,
};

use crate::{DEADLINE, PASSWORD};

/// A connection to the administration socket.
pub struct Shell {
    stream: BufReader<UnixStream>,
}

/// How an operation ended.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The exit code.
    pub exit: u64,
    /// Why it failed; empty if it did not.
    pub error: String,
    /// The answer, its parts joined.
    pub value: Value,
}

impl Shell {
    /// Connects to the socket at a path.
    pub async fn connect(path: &Path) -> anyhow::Result<Self> {
        let connecting = timeout(DEADLINE, UnixStream::connect(path)).await;
        Ok(Self::over(connecting.context("the shell takes no connection")??))
    }

    /// Uses a connection that was made in another way.
    #[must_use]
    pub fn over(stream: UnixStream) -> Self {
        Self {
            stream: BufReader::new(stream),
        }
    }

    /// The connection itself.
    pub fn stream(&mut self) -> &mut BufReader<UnixStream> {
        &mut self.stream
    }

    /// Sends octets as they are.
    pub async fn send(&mut self, octets: impl AsRef<[u8]>) -> anyhow::Result<()> {
        Ok(self.stream.get_mut().write_all(octets.as_ref()).await?)
    }

    /// The next object; `None` when the server has closed the connection.
    pub async fn frame(&mut self) -> anyhow::Result<Option<Value>> {
        let mut line = String::new();
        let read = timeout(DEADLINE, self.stream.read_line(&mut line)).await;
        match read.context("the shell does not answer")? {
            Ok(0) | Err(_) => Ok(None),
            Ok(_) => Ok(Some(
                serde_json::from_str(&line).with_context(|| format!("no JSON: {line:?}"))?,
            )),
        }
    }

    /// Reads up to the end of an answer.
    pub async fn answer(&mut self) -> anyhow::Result<Answer> {
        let mut value = Value::Null;
        loop {
            let mut frame = self.frame().await?.context("the shell closed the connection")?;
            if let Some(part) = frame.get_mut("part") {
                join(&mut value, part.take());
            }
            let Some(end) = frame.get_mut("end") else {
                continue;
            };
            if let Some(answer) = end.get_mut("answer").filter(|answer| !answer.is_null()) {
                join(&mut value, answer.take());
            }
            let error = end.get("error").and_then(Value::as_str);
            return Ok(Answer {
                exit: end.get("exit").and_then(Value::as_u64).context("no exit code")?,
                error: error.unwrap_or_default().to_owned(),
                value,
            });
        }
    }

    /// Runs a command line.
    pub async fn ask(&mut self, line: &str) -> anyhow::Result<Answer> {
        self.send(request(line)?).await?;
        self.answer().await.with_context(|| format!("to {line:?}"))
    }

    /// Runs a command line that must succeed.
    pub async fn run(&mut self, line: &str) -> anyhow::Result<Value> {
        let Answer { exit, error, value } = self.ask(line).await?;
        ensure!(
            exit == 0 && error.is_empty(),
            "{line:?} ended with {exit}: {error}"
        );
        Ok(value)
    }

    /// Runs a command line that must fail with these words in its error.
    pub async fn refused(&mut self, line: &str, why: &str) -> anyhow::Result<()> {
        let Answer { exit, error, .. } = self.ask(line).await?;
        ensure!(
            exit != 0 && error.contains(why),
            "{line:?} ended with {exit}: {error}"
        );
        Ok(())
    }
}

/// What a client sends for a command line. A new or connected account gets [`PASSWORD`].
pub fn request(line: &str) -> anyhow::Result<String> {
    let mut request = angarium::cli::parse_line(line).map_err(anyhow::Error::msg)?;
    if line.starts_with("account add ") || line.starts_with("fetch add ") {
        request.request.insert("password".to_owned(), PASSWORD.into());
    }
    Ok(to_line(&request))
}
