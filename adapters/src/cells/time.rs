//! Converts an RFC 3339 time or date to the form that a column expects.

use std::ops::RangeInclusive;

use jiff::civil::{self, DateTime};
use jiff::fmt::temporal::Pieces;
use jiff::{SignedDuration, Timestamp};

use super::CellValue;

const DATE: &str = "%Y-%m-%d";

/// A type that stores a time or a date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimeType {
    pub(crate) form: TimeFormat,
    /// How many digits of a second's fraction the type keeps. The others are dropped here, because a server would round
    /// them, which can change the second and even the date.
    pub(crate) digits: i32,
    /// The years that the type can store.
    pub(crate) years: RangeInclusive<i16>,
}

/// How a server receives a time. Times are in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeFormat {
    /// `2026-01-02`. The field must be a date too.
    Date,
    /// `2026-01-02 03:04:05.6`
    Plain,
    /// `2026-01-02T03:04:05.6Z`
    Zoned,
    /// `1767323045.6`. The type's years must start at 1970.
    Unix,
}

impl TimeType {
    /// Returns a type that stores the years 1 to 9999.
    pub(crate) fn new(form: TimeFormat, digits: i32) -> Self {
        Self {
            form,
            digits,
            years: 1..=9999,
        }
    }

    /// Converts a time, or explains why it does not fit. A time without an offset is in UTC.
    pub(super) fn convert_time(&self, text: &str) -> Result<CellValue, String> {
        let at = match self.form {
            TimeFormat::Date => parse_utc(text)
                .filter(|_| text.len() == "2026-01-02".len())
                .ok_or("it is not a date such as 2026-01-02")?,
            TimeFormat::Plain | TimeFormat::Zoned | TimeFormat::Unix => {
                parse_utc(text).ok_or("it is not an RFC 3339 time such as 2026-01-02T03:04:05Z")?
            }
        };
        if !self.years.contains(&at.year()) {
            let first = self.years.start();
            let last = self.years.end();
            return Err(format!("its year is not from {first} to {last}"));
        }
        let digits = u32::try_from(self.digits).unwrap_or_default().min(9);
        let ticks = at.subsec_nanosecond() / 10_i32.pow(9 - digits);
        let fraction = match digits as usize {
            0 => String::new(),
            width => format!(".{ticks:0width$}"),
        };
        Ok(CellValue::Text(match self.form {
            TimeFormat::Date => at.strftime(DATE).to_string(),
            TimeFormat::Plain => format!("{}{fraction}", at.strftime("%Y-%m-%d %H:%M:%S")),
            TimeFormat::Zoned => format!("{}{fraction}Z", at.strftime("%Y-%m-%dT%H:%M:%S")),
            TimeFormat::Unix => {
                let seconds = at
                    .duration_since(civil::date(1970, 1, 1).at(0, 0, 0, 0))
                    .as_secs();
                if digits == 0 {
                    return Ok(CellValue::Json(seconds.to_string()));
                }
                // Pad the seconds to ten digits, because ClickHouse would read a shorter number as a date.
                format!("{seconds:010}{fraction}")
            }
        }))
    }

    /// Writes a time as a field that fits this type.
    pub(super) fn format_sample(&self, at: Timestamp) -> String {
        match self.form {
            TimeFormat::Date => at.strftime(DATE).to_string(),
            TimeFormat::Plain | TimeFormat::Zoned | TimeFormat::Unix => at.to_string(),
        }
    }
}

/// Returns the time in UTC. It is not a `Timestamp`, whose range ends before the common value 9999-12-31.
fn parse_utc(text: &str) -> Option<DateTime> {
    // The parser also accepts `20260102`, which is more likely a number, and the name of a zone in brackets.
    let is_extended = text.as_bytes().get(4) == Some(&b'-') && !text.contains('[');
    let pieces = Pieces::parse(text).ok().filter(|_| is_extended)?;
    let local = DateTime::from_parts(pieces.date(), pieces.time().unwrap_or(civil::Time::midnight()));
    let offset = pieces.to_numeric_offset().map_or(0, |offset| offset.seconds());
    local.checked_sub(SignedDuration::from_secs(offset.into())).ok()
}
