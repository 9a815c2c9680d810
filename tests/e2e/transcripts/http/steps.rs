//! Reads the lines of a transcript. Nothing is expanded here.

use anyhow::{Context, Result, bail, ensure};

/// A line, with the lines that belong to it.
#[derive(Default)]
pub(super) struct Step {
    /// File and line.
    pub(super) place: String,
    /// Such as `jmap:`, `S:` or `@let`.
    pub(super) word: String,
    pub(super) rest: String,
    /// From `H` lines.
    pub(super) fields: Vec<String>,
    /// From `B` lines.
    pub(super) body: String,
    /// What `@define`, `@for`, `@until` and `@begin` apply to.
    pub(super) block: Vec<Step>,
}

impl Step {
    fn new(place: String, line: &str) -> Self {
        let (word, rest) = first_word(line);
        let mut step = Self {
            place,
            word: word.to_owned(),
            rest: rest.to_owned(),
            ..Self::default()
        };

        if matches!(word, "@until" | "@begin") {
            step.block.push(Self::new(step.place.clone(), rest));
        }
        step
    }

    /// The request to which an `H` or `B` line after this step belongs.
    fn request(&mut self) -> Option<&mut Self> {
        if matches!(&*self.word, "@until" | "@begin") {
            return self.block.last_mut()?.request();
        }
        (self.word.ends_with(':') && self.word != "S:").then_some(self)
    }
}

/// The first word of a text, and the rest.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

pub(super) fn parse(name: &str, text: &str) -> Result<Vec<Step>> {
    // The file, and the blocks that have begun in it.
    let mut open = vec![Step::default()];
    for (number, line) in joined_lines(text) {
        let place = format!("tests/transcripts/{name}:{number}");
        add(&mut open, Step::new(place.clone(), &line)).context(place)?;
    }

    let file = open.pop().unwrap();
    ensure!(open.is_empty(), "{}: no @end", file.place);
    Ok(file.block)
}

fn add(open: &mut Vec<Step>, step: Step) -> Result<()> {
    let steps = &mut open.last_mut().unwrap().block;
    match (&*step.word, steps.last_mut()) {
        ("@define" | "@for", _) => open.push(step),
        ("@end", _) => {
            let ended = open.pop().unwrap();
            open.last_mut().context("nothing has begun")?.block.push(ended);
        }
        ("H:" | "B:", last) => {
            let Some(request) = last.and_then(Step::request) else {
                bail!("this line must follow a request");
            };
            if step.word == "H:" {
                request.fields.push(step.rest);
            } else {
                request.body += &(step.rest + "\r\n");
            }
        }
        ("S:", Some(last)) if last.word == "@until" => last.block.push(step),
        _ => steps.push(step),
    }
    Ok(())
}

/// The lines with their numbers, without comments. One that is indented by four more spaces continues the one before it.
fn joined_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut last_indent = 0;
    for (number, line) in (1..).zip(text.lines()) {
        let content = line.trim();
        let indent = line.len() - line.trim_start().len();
        match lines.last_mut() {
            _ if content.is_empty() || content.starts_with('#') => {}
            Some((_, last)) if indent >= last_indent + 4 => last.extend([" ", content]),
            _ => {
                lines.push((number, content.to_owned()));
                last_indent = indent;
            }
        }
    }
    lines
}
