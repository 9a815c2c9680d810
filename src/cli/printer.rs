//! Prints the answer of an operation, as text or JSON, and its progress.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
};

use operation_schema::{
    Exit,
    protocol::{End, Frame, join},
    text::{self, Style},
};
use rustix::termios::tcgetwinsize;
use serde_json::Value;

use super::{arguments::Invocation, progress::ProgressLine};
use crate::legacy::OldJson;

/// Prints the answer of one operation, either part by part or all at once at the end.
pub(super) struct Printer<'i> {
    invocation: &'i Invocation,
    /// If set, the screen is cleared and this title is printed above the answer, as for `watch` and `top`.
    title: Option<&'i str>,
    /// Whether each part of the answer is printed as soon as it arrives.
    follows: bool,
    has_heading: bool,
    progress: ProgressLine,
    answer: Value,
}

impl<'i> Printer<'i> {
    pub(super) fn new(invocation: &'i Invocation, title: Option<&'i str>) -> Self {
        Self {
            invocation,
            title: title.filter(|_| io::stdout().is_terminal()),
            follows: invocation.operation.spec.follows || invocation.request.request.contains_key("follow"),
            has_heading: false,
            progress: ProgressLine::default(),
            answer: Value::Null,
        }
    }

    pub(super) fn frame(&mut self, frame: Frame) -> io::Result<()> {
        match frame {
            Frame::Part(part) if self.follows => return self.follow(&part),
            Frame::Part(part) => join(&mut self.answer, part),
            Frame::Progress(progress) => self.progress.show(&progress),
            Frame::End(_) => {}
        }
        Ok(())
    }

    /// Prints a part of the answer at once: as one JSON object per line, or as rows of a table whose heading is printed only once.
    fn follow(&mut self, part: &Value) -> io::Result<()> {
        self.progress.clear();
        if let Some(old) = self.invocation.old_json {
            return old
                .blocks(part)
                .iter()
                .try_for_each(|block| print(&format!("{block}\n")));
        }
        if self.invocation.is_json {
            let rows = part.as_array().into_iter().flatten();
            return rows.into_iter().try_for_each(|row| print(&format!("{row}\n")));
        }
        // Skip an empty final part, which would be printed as "none" below the earlier rows.
        if self.has_heading && part.as_array().is_some_and(Vec::is_empty) {
            return Ok(());
        }
        // The next rows may be wider, so columns are not fitted to the terminal.
        let style = match style() {
            Style::Terminal { colour, .. } => Style::Terminal {
                width: usize::MAX,
                colour,
            },
            Style::Plain => Style::Plain,
        };
        let schema = self.invocation.operation.answer();
        let text = text::answer(part, &schema, style);
        let rows = schema.get("items");
        let is_table = rows.is_none_or(|rows| rows.get(text::RECORDS).is_none());
        let text = match text.split_once('\n') {
            Some((_, rows)) if self.has_heading && is_table && style != Style::Plain => rows,
            _ => &text,
        };
        self.has_heading = true;
        print(text)
    }

    pub(super) fn end(mut self, end: End) -> anyhow::Result<Exit> {
        self.progress.clear();
        if let Some(old) = self.invocation.old_json {
            return self.end_as(old, end);
        }
        let is_json = self.invocation.is_json;
        if let Some(message) = end.error {
            if is_json {
                let error = serde_json::json!({"error": message, "exit": end.exit});
                print(&format!("{error}\n"))?;
            }
            eprintln!("angarium: {message}");
            return Ok(end.exit);
        }
        let last = end.answer.unwrap_or_default();
        if self.follows {
            self.follow(&last)?;
            return Ok(end.exit);
        }
        join(&mut self.answer, last);
        if is_json {
            print(&format!("{}\n", self.answer))?;
            return Ok(end.exit);
        }
        let rows = self.answer.get("items").unwrap_or(&self.answer).as_array();
        // A page of results can have other lists besides `items`. The answer is empty only if all of them are.
        let members = self.answer.as_object().into_iter().flatten();
        let mut lists = members.filter_map(|(_, member)| member.as_array());
        let is_empty = rows.is_some_and(Vec::is_empty) && lists.all(Vec::is_empty);
        let text = match self.answer.as_f64() {
            None if style() != Style::Plain && is_empty => "none\n".to_owned(),
            Some(number) if style() != Style::Plain => format!("{number:.4}\n"),
            // In a pipe, print the score with all digits and without an exponent, for scripts that rank messages.
            Some(number) => format!("{number}\n"),
            None => text::answer_with_exit(
                &self.answer,
                &self.invocation.operation.answer(),
                style(),
                end.exit,
            ),
        };
        let Some(title) = self.title else {
            print(&text)?;
            if let Some(next) = self.answer.get("next").filter(|next| next.is_string()) {
                let mut more = self.invocation.clone();
                more.request.request.insert("after".to_owned(), next.clone());
                // The hint about the next page goes to standard error, because scripts read rows from standard output.
                eprintln!("there may be more: {}", more.line());
            }
            return Ok(end.exit);
        };
        let rows = tcgetwinsize(io::stdout()).map_or(24, |size| usize::from(size.ws_row));
        let lines: Vec<&str> = text.lines().take(rows.saturating_sub(3)).collect();
        print(&format!("\u{1b}[H\u{1b}[2J{title}\n\n{}\n", lines.join("\n")))?;
        Ok(end.exit)
    }

    fn end_as(mut self, old: OldJson, end: End) -> anyhow::Result<Exit> {
        match end.answer {
            Some(last) if self.follows => self.follow(&last)?,
            Some(last) => join(&mut self.answer, last),
            None => {}
        }

        let answer = old.answer(&self.answer, end.exit, end.error.as_deref());
        print(&format!("{answer}\n"))?;
        if let Some(message) = end.error {
            eprintln!("angarium: {message}");
        }
        Ok(end.exit)
    }
}

/// Writes text to standard output. Unlike `print!`, this function returns an error instead of panicking if standard output is closed.
pub(super) fn print(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Chooses plain output for pipes and files, and the width and colour for a terminal.
fn style() -> Style {
    let out = io::stdout();
    if !out.is_terminal() {
        return Style::Plain;
    }
    let width = tcgetwinsize(&out).map_or(0, |size| usize::from(size.ws_col));
    Style::Terminal {
        width: if width == 0 { 80 } else { width },
        colour: env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
    }
}
