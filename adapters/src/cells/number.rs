//! Checks that a decimal number fits a numeric column. Exact numbers are handled as digits, so that none is lost.

/// The greatest precision that is checked. Writing a number without its exponent takes up to this many digits, so the
/// limit bounds the size of a request.
const PRECISION_MAX: i32 = 100;

/// A numeric type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NumericType {
    /// An integer whose magnitude is less than `limit`. A signed type also holds the negative of `limit`.
    Integer { limit: String, is_signed: bool },
    /// A number with at most `precision` digits, of which `scale` follow the decimal point.
    Decimal { precision: i32, scale: i32 },
    /// A floating-point number of 32 bits, which the server rounds.
    Float,
    /// A floating-point number of 64 bits, which the server rounds.
    Double,
    /// A number of any size.
    Any,
}

/// The number `digits` × 10^`exponent`.
#[derive(PartialEq, Eq)]
struct Decimal {
    is_negative: bool,
    /// Invariant: neither the first nor the last digit is 0. Zero has no digits, no sign and the exponent 0.
    digits: String,
    exponent: i64,
}

impl NumericType {
    /// Returns the type of signed integers with 1 to 256 bits.
    pub(crate) fn signed_integer(bits: u16) -> Self {
        Self::Integer {
            limit: power_of_two_digits(bits.saturating_sub(1)),
            is_signed: true,
        }
    }

    /// Returns the type of unsigned integers with up to 256 bits.
    pub(crate) fn unsigned_integer(bits: u16) -> Self {
        Self::Integer {
            limit: power_of_two_digits(bits),
            is_signed: false,
        }
    }

    /// Returns the decimal type with the arguments `precision` or `precision, scale`.
    pub(crate) fn decimal(arguments: &[i32]) -> Self {
        let scale = arguments.get(1).copied().unwrap_or_default();
        match arguments.first() {
            Some(&precision @ 1..=PRECISION_MAX) if (-PRECISION_MAX..=PRECISION_MAX).contains(&scale) => {
                Self::Decimal { precision, scale }
            }
            Some(_) | None => Self::Any,
        }
    }

    /// Returns the number as the server must receive it, or explains why it does not fit. An exact type gets no
    /// exponent, and an integer type no fraction.
    pub(super) fn convert_number(&self, text: &str) -> Result<String, String> {
        const RANGE: &str = "it is out of range";
        let number = Decimal::parse(text).ok_or("it is not a number")?;
        let is_rounded = |rounded: Option<f64>| {
            rounded.is_some_and(|rounded| rounded.is_finite() && (rounded != 0.0 || number.digits.is_empty()))
        };
        match self {
            Self::Integer { .. } if number.exponent < 0 => Err("it is not a whole number".to_owned()),
            Self::Integer { limit, .. } if number.integer_digit_count() > limit.len() as i64 => {
                Err(RANGE.to_owned())
            }
            Self::Integer { limit, is_signed } => {
                let plain = number.to_plain_string();
                let magnitude = plain.trim_start_matches('-');
                let order = (magnitude.len(), magnitude).cmp(&(limit.len(), limit.as_str()));
                let is_in_range = if number.is_negative {
                    *is_signed && order.is_le()
                } else {
                    order.is_lt()
                };
                if is_in_range {
                    Ok(plain)
                } else {
                    Err(RANGE.to_owned())
                }
            }
            Self::Decimal { .. } if number.digits.is_empty() => Ok(number.to_plain_string()),
            Self::Decimal { scale, .. } if -number.exponent > i64::from(*scale) => {
                Err(format!("it has more than {scale} decimal places"))
            }
            Self::Decimal { precision, scale }
                if number.integer_digit_count() > i64::from(precision - scale) =>
            {
                Err(RANGE.to_owned())
            }
            Self::Decimal { .. } => Ok(number.to_plain_string()),
            Self::Float if !is_rounded(text.parse::<f32>().ok().map(f64::from)) => Err(RANGE.to_owned()),
            Self::Double if !is_rounded(text.parse().ok()) => Err(RANGE.to_owned()),
            Self::Float | Self::Double | Self::Any => Ok(text.to_owned()),
        }
    }
}

/// Returns whether the text is a number that has the same digits after it was stored as a double.
pub(super) fn fits_double(text: &str) -> bool {
    let stored = text
        .parse::<f64>()
        .ok()
        .and_then(|double| Decimal::parse(&format!("{double:e}")));
    stored.is_some() && stored == Decimal::parse(text)
}

impl Decimal {
    /// Parses a JSON number. Leading zeros are allowed too, because the number may come from a string.
    fn parse(text: &str) -> Option<Self> {
        let is_digits = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        let unsigned = text.strip_prefix('-');
        let rest = unsigned.unwrap_or(text);
        let (mantissa, exponent) = rest.split_once(['e', 'E']).unwrap_or((rest, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let power = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        if ![whole, fraction, power].into_iter().all(is_digits) {
            return None;
        }
        // An exponent that overflows is out of every type's range, as is the largest one that does not.
        let power = i64::from(power.parse().unwrap_or(u32::MAX));
        let exponent = if exponent.starts_with('-') { -power } else { power };
        let all = format!("{whole}{fraction}");
        let zeros = all.len() - all.trim_end_matches('0').len();
        let digits = all.trim_matches('0').to_owned();
        Some(Self {
            is_negative: unsigned.is_some() && !digits.is_empty(),
            exponent: if digits.is_empty() {
                0
            } else {
                exponent + zeros as i64 - fraction.len() as i64
            },
            digits,
        })
    }

    /// Returns the number of digits before the decimal point. It is negative if zeros follow the point.
    fn integer_digit_count(&self) -> i64 {
        self.digits.len() as i64 + self.exponent
    }

    /// Writes the number without an exponent. The caller must have limited the exponent.
    fn to_plain_string(&self) -> String {
        let sign = if self.is_negative { "-" } else { "" };
        let zeros = "0".repeat(usize::try_from(self.exponent).unwrap_or_default());
        let places = usize::try_from(-self.exponent).unwrap_or_default();
        let padding = "0".repeat((places + 1).saturating_sub(self.digits.len()));
        let mut plain = format!("{sign}{padding}{}{zeros}", self.digits);
        if places > 0 {
            plain.insert(plain.len() - places, '.');
        }
        plain
    }
}

/// Returns the decimal digits of 2^`exponent`, which can exceed every integer type of Rust.
fn power_of_two_digits(exponent: u16) -> String {
    let mut digits = vec![1_u8];
    for _ in 0..exponent.min(256) {
        let mut carry = 0;
        for digit in &mut digits {
            (*digit, carry) = ((*digit * 2 + carry) % 10, (*digit * 2 + carry) / 10);
        }
        digits.extend((carry > 0).then_some(carry));
    }
    digits
        .iter()
        .rev()
        .map(|digit| char::from(b'0' + digit))
        .collect()
}
