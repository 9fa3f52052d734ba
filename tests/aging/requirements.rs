//! The measurements of a run, and the limits that they must meet.

use crate::MIB;
use crate::report::format_number;
use crate::timings::Timings;

/// An upper estimate of the uncompressed rows of one event, which is what the scrub and the comparison count.
pub(crate) const ROW_BYTES_PER_EVENT: f64 = 2048.0;

/// The measurements of one day, in bytes unless they are counts. An optional one is missing on days without that work,
/// or if the binary has no metric for it.
#[derive(Default)]
pub(crate) struct Day {
    pub(crate) read: f64,
    pub(crate) written: f64,
    pub(crate) sent: f64,
    pub(crate) events_written: Option<f64>,
    pub(crate) events_stored: Option<f64>,
    pub(crate) new_files: f64,
    pub(crate) backup: f64,
    /// Whether the node has had no backup since it was created or installed a snapshot.
    pub(crate) is_first_backup: bool,
    pub(crate) erasure: Option<f64>,
    pub(crate) compared: Option<f64>,
    pub(crate) file_count: f64,
    pub(crate) state: f64,
    pub(crate) disk: f64,
    pub(crate) memory: f64,
    pub(crate) copies_after_outage: Option<f64>,
    pub(crate) copies_after_disk_loss: Option<f64>,
}

type Column = (&'static str, fn(&Day) -> Option<f64>);

/// The columns of the daily table, which are also the charts of the plot.
pub(crate) const COLUMNS: [Column; 12] = [
    ("read MiB", |day| Some(day.read / MIB)),
    ("written MiB", |day| Some(day.written / MIB)),
    ("sent MiB", |day| Some(day.sent / MIB)),
    ("events written MiB", |day| Some(day.events_written? / MIB)),
    ("new files MiB", |day| Some(day.new_files / MIB)),
    ("backup MiB", |day| Some(day.backup / MIB)),
    ("erasure MiB", |day| Some(day.erasure? / MIB)),
    ("compared MiB", |day| Some(day.compared? / MIB)),
    ("full copies", |day| {
        day.copies_after_disk_loss.or(day.copies_after_outage)
    }),
    ("files", |day| Some(day.file_count)),
    ("disk MiB", |day| Some(day.disk / MIB)),
    ("memory MiB", |day| Some(day.memory / MIB)),
];

#[derive(Default)]
pub(crate) struct Measurements {
    pub(crate) retention_days: usize,
    pub(crate) events_per_day: usize,
    pub(crate) days: Vec<Day>,
    /// The bytes that each process of the measured node scrubbed, and whether a round ended.
    pub(crate) scrubs: Vec<(f64, bool)>,
    /// The memory after each round of the unbroken run.
    pub(crate) memory: Vec<f64>,
    /// The timings with a tenth of the data and with all of it.
    pub(crate) timings: Option<[Timings; 2]>,
}

impl Measurements {
    pub(crate) fn judge(&self) -> Vec<Finding> {
        let daily = self.daily_bytes(|day| Some(day.state));
        let daily_events = self.daily_bytes(|day| day.events_stored);
        let daily_rows = Some(self.events_per_day as f64 * ROW_BYTES_PER_EVENT);
        let retention = self.retention_days as f64;
        let worst = |value: fn(&Day) -> Option<f64>| max(self.days.iter().filter_map(value));
        // Attempts are kept for a day longer than events.
        let steady = || self.days.iter().skip(self.retention_days + 1);
        let unfinished = self.scrubs.split(|(_, has_ended)| *has_ended);
        let scrubbed = max(unfinished.map(|runs| runs.iter().fold(0.0, |sum, (bytes, _)| sum + bytes)));
        let limits = [
            (
                "full copies after an outage of six hours",
                worst(|day| day.copies_after_outage),
                Some(0.0),
            ),
            (
                "full copies after a lost disk",
                worst(|day| day.copies_after_disk_loss),
                Some(1.0),
            ),
            (
                "days of data that a backup moves",
                ratio(worst(|day| (!day.is_first_backup).then_some(day.backup)), daily),
                Some(3.0),
            ),
            (
                "days of data that an erasure rewrites",
                ratio(worst(|day| day.erasure), daily),
                Some(2.0),
            ),
            (
                "days of data that a comparison reads",
                ratio(worst(|day| day.compared), daily_rows),
                Some(1.0 + retention / 10.0),
            ),
            (
                "days of data scrubbed without finishing a round",
                ratio(scrubbed, daily_rows),
                // A round also reads rows that are added while it runs.
                Some(2.0 * retention + 1.0),
            ),
            (
                "bytes written to event files per byte of events",
                ratio(mean(steady().filter_map(|day| day.events_written)), daily_events),
                Some(4.0),
            ),
            (
                "bytes written in total per byte stored",
                ratio(mean(steady().map(|day| day.written)), daily),
                None,
            ),
            (
                "growth factor of the disk use in the steady state",
                growth(steady().map(|day| day.disk)),
                Some(1.1),
            ),
            (
                "growth factor of the file count in the steady state",
                growth(steady().map(|day| day.file_count)),
                Some(1.1),
            ),
            // The caches fill during the first third.
            (
                "growth factor of the memory in an unbroken run",
                growth(self.memory.iter().copied().skip(self.memory.len() / 3)),
                Some(1.2),
            ),
        ];
        let mut findings = Vec::from(limits.map(|(name, measured, limit)| Finding {
            name: name.to_owned(),
            measured,
            limit,
        }));
        if let Some([tenth, full]) = &self.timings {
            findings.extend(compare_timings(tenth, full));
        }
        findings
    }

    /// Returns one day's worth of a stored size: its lowest average growth before anything expires. The lowest one
    /// includes the least garbage, and gives the strictest limits.
    pub(crate) fn daily_bytes(&self, stored: fn(&Day) -> Option<f64>) -> Option<f64> {
        let days = (1..=self.retention_days).zip(&self.days);
        days.filter_map(|(number, day)| Some(stored(day)? / number as f64))
            .reduce(f64::min)
    }
}

/// Requires that ten times the data takes at most twice as long.
pub(crate) fn compare_timings(tenth: &Timings, full: &Timings) -> Vec<Finding> {
    let pairs = tenth.iter().zip(full);
    pairs
        .map(|((name, tenth), (_, full))| Finding {
            name: format!("{name}, in ms ({tenth:.2} with a tenth of the data)"),
            measured: Some(*full),
            limit: Some(2.0 * tenth),
        })
        .collect()
}

pub(crate) struct Finding {
    name: String,
    measured: Option<f64>,
    limit: Option<f64>,
}

impl Finding {
    pub(crate) fn has_failed(&self) -> bool {
        self.has_passed() == Some(false)
    }

    fn has_passed(&self) -> Option<bool> {
        Some(self.measured? <= self.limit?)
    }

    pub(crate) fn cells(&self) -> [String; 4] {
        let result = match self.has_passed() {
            Some(true) => "ok",
            Some(false) => "FAILED",
            None => "n/a",
        };
        [
            result.to_owned(),
            self.name.clone(),
            format_number(self.measured),
            format_number(self.limit),
        ]
    }
}

/// Divides the peak of the second half by that of the first. Fewer than six samples do not show a trend.
fn growth(samples: impl Iterator<Item = f64>) -> Option<f64> {
    let samples: Vec<f64> = samples.collect();
    let (first, second) = samples.split_at(samples.len() / 2);
    ratio(max(second.iter().copied()), max(first.iter().copied())).filter(|_| samples.len() >= 6)
}

fn ratio(value: Option<f64>, unit: Option<f64>) -> Option<f64> {
    Some(value? / unit?)
}

fn max(values: impl Iterator<Item = f64>) -> Option<f64> {
    values.reduce(f64::max)
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    (count > 0.0).then(|| sum / count)
}
