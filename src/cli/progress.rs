//! A progress bar for long operations, with the rate and the time left. It is shown only on a terminal.

use std::fmt::Write;

use indicatif::{
    HumanDuration, ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressState, ProgressStyle,
};
use operation_schema::protocol::Progress;

/// The unit name with which an operation reports a byte count. Such progress is printed in KiB, MiB and GiB.
const BYTES: &str = "bytes";

/// How many times per second the progress bar is redrawn.
const DRAWS: u8 = 4;

/// The progress bar on standard error. Dropping this value erases the bar.
#[derive(Default)]
pub(super) struct ProgressLine {
    bar: Option<ProgressBar>,
}

impl ProgressLine {
    pub(super) fn show(&mut self, progress: &Progress) {
        // Start a new bar when the operation enters another stage, because each stage has its own rate.
        let continues = |bar: &ProgressBar| {
            bar.prefix() == progress.what && bar.length().is_some() == progress.total.is_some()
        };
        let bar = self
            .bar
            .take()
            .filter(continues)
            .unwrap_or_else(|| new_bar(progress));

        if let Some(total) = progress.total {
            bar.set_length(total);
        }
        bar.set_position(progress.done);
        self.bar = Some(bar);
    }

    pub(super) fn clear(&mut self) {
        self.bar = None;
    }
}

fn new_bar(first: &Progress) -> ProgressBar {
    let template = match (first.what.as_str(), first.total) {
        (BYTES, Some(_)) => "{wide_bar} {bytes} of {total_bytes}, {bytes_per_sec}, {left} left",
        (BYTES, None) => "{bytes}, {bytes_per_sec}, {elapsed} so far",
        (_, Some(_)) => "{prefix}: {wide_bar} {human_pos} of {human_len}, {per_sec:0}, {left} left",
        (_, None) => "{prefix}: {human_pos}, {per_sec:0}, {elapsed} so far",
    };
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());

    let bar = ProgressBar::with_draw_target(first.total, ProgressDrawTarget::hidden())
        .with_style(style.with_key("left", time_left))
        .with_prefix(first.what.clone())
        .with_position(first.done)
        .with_finish(ProgressFinish::AndClear);

    // Reset the estimate, so that work done before the first progress report does not inflate the rate.
    bar.tick();
    bar.reset_eta();
    bar.set_draw_target(ProgressDrawTarget::stderr_with_hz(DRAWS));
    bar
}

/// Writes the estimated time left, or "?" while the rate is unknown. indicatif itself would print zero in that case.
fn time_left(state: &ProgressState, line: &mut dyn Write) {
    let mut left = "?".to_owned();
    if state.per_sec() > 0.0 {
        left = format!("{:#}", HumanDuration(state.eta()));
    }
    // The write cannot fail, because `line` is a string.
    let _ = line.write_str(&left);
}
