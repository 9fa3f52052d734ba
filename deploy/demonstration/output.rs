//! The demo's output. A terminal gets colours and a progress bar, and any other output gets plain lines.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Prints a line to stdout.
pub(crate) fn print_line(line: impl AsRef<str>) {
    // A closed stdout is not an error.
    drop(writeln!(std::io::stdout(), "{}", line.as_ref()));
}

fn is_colour_enabled() -> bool {
    std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

fn colourize(code: &str, text: &str) -> String {
    if is_colour_enabled() {
        format!("\u{1b}[{code}m{text}\u{1b}[0m")
    } else {
        text.to_owned()
    }
}

/// Formats a heading.
pub(crate) fn bold(text: &str) -> String {
    colourize("1", text)
}

/// Formats a success.
pub(crate) fn green(text: &str) -> String {
    colourize("32", text)
}

/// Formats a failure.
pub(crate) fn red(text: &str) -> String {
    colourize("31", text)
}

/// Formats a minor detail.
pub(crate) fn dim(text: &str) -> String {
    colourize("2", text)
}

/// A progress indicator.
pub(crate) struct ProgressReporter {
    label: &'static str,
    total: usize,
    bar: Option<ProgressBar>,
    quarters_printed: usize,
}

impl ProgressReporter {
    pub(crate) fn new(label: &'static str, total: usize) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::with_draw_target(
                Some(u64::try_from(total).unwrap_or(u64::MAX)),
                ProgressDrawTarget::stderr(),
            );
            let style = ProgressStyle::with_template("  {msg:<12} {wide_bar} {pos:>5}/{len} {elapsed:>4}");
            bar.set_style(style.expect("the template is valid").progress_chars("━━╌"));
            bar.set_message(label);
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        });
        Self {
            label,
            total,
            bar,
            quarters_printed: 0,
        }
    }

    pub(crate) fn set_position(&mut self, count: usize) {
        match &self.bar {
            Some(bar) => bar.set_position(u64::try_from(count).unwrap_or(u64::MAX)),
            // If the output is not a terminal, print a line each time another 25% is done.
            None => {
                let quarter = count * 4 / self.total.max(1);
                if quarter > self.quarters_printed {
                    self.quarters_printed = quarter;
                    print_line(format!("  {} {count} of {}", self.label, self.total));
                }
            }
        }
    }

    /// Prints a line above the bar.
    pub(crate) fn print_above(&self, line: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| print_line(line)),
            None => print_line(line),
        }
    }

    pub(crate) fn finish(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}
