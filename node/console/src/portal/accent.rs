//! Derives the portal's colors from an accent color, and serves them as a style sheet, because the content security
//! policy allows no inline style.
//!
//! Invariant: for any accent, text has a contrast of at least 4.5:1 (WCAG AA) in both themes.

use std::fmt;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};

const BLACK: Color = Color([0; 3]);
const WHITE: Color = Color([255; 3]);
/// The darkest background of the light theme, and the lightest of the dark theme.
const LIGHT_BACKGROUND: Color = Color([0xf3, 0xf5, 0xf7]);
const DARK_BACKGROUND: Color = Color([0x1a, 0x23, 0x2c]);
/// The target contrast for links. It is higher than 4.5 because some backgrounds are tinted with the accent color.
const LINK_CONTRAST: f64 = 5.3;
const CONTRAST_MIN: f64 = 4.5;

/// Returns the URL of the style sheet for the accent color in the portal's settings. Returns `None` if the default
/// colors apply.
pub(crate) fn style_sheet_url(accent: &str) -> Option<String> {
    let digits = accent.strip_prefix('#')?;
    Some(format!("/console/accents/{digits}.css"))
}

/// Serves the style sheet for the accent color in the file name, such as `0a7d55.css`.
pub(crate) async fn serve_style_sheet(Path(name): Path<String>) -> Response {
    let Some(accent) = name.strip_suffix(".css").and_then(Color::parse) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let (light, dark) = accent.link_colors();
    let label = accent.button_text_color();
    let css = format!(
        ".branded {{ --accent: light-dark({light}, {dark}); --fill: {accent}; --on-fill: {label}; }}\n"
    );
    let headers = [
        (CONTENT_TYPE, "text/css; charset=utf-8"),
        (CACHE_CONTROL, "max-age=86400"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, css).into_response()
}

/// A color's red, green and blue channels in sRGB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Color([u8; 3]);

impl Color {
    fn parse(digits: &str) -> Option<Self> {
        let is_hex = digits.len() == 6 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        let number = u32::from_str_radix(digits, 16).ok().filter(|_| is_hex)?;
        let [_, red, green, blue] = number.to_be_bytes();
        Some(Self([red, green, blue]))
    }

    /// Returns the shades of this color that are readable as text in the light and in the dark theme.
    fn link_colors(self) -> (Self, Self) {
        let readable = |background: Self, limit: Self| {
            let mut shades = (0..=100).map(|percent| self.mix(limit, percent));
            let found = shades.find(|shade| shade.contrast_ratio(background) >= LINK_CONTRAST);
            found.unwrap_or(limit)
        };
        (
            readable(LIGHT_BACKGROUND, BLACK),
            readable(DARK_BACKGROUND, WHITE),
        )
    }

    /// Returns the text color for a button of this color: white if it has enough contrast, otherwise black. Black is
    /// readable wherever white is not.
    fn button_text_color(self) -> Self {
        if self.contrast_ratio(WHITE) >= CONTRAST_MIN {
            WHITE
        } else {
            BLACK
        }
    }

    fn mix(self, other: Self, percent: u16) -> Self {
        Self(std::array::from_fn(|index| {
            let sum = u16::from(self.0[index]) * (100 - percent) + u16::from(other.0[index]) * percent;
            u8::try_from(sum / 100).unwrap_or(u8::MAX)
        }))
    }

    /// Returns the contrast ratio as WCAG 2 defines it, from 1 to 21.
    fn contrast_ratio(self, other: Self) -> f64 {
        let own = self.luminance() + 0.05;
        let other = other.luminance() + 0.05;
        own.max(other) / own.min(other)
    }

    fn luminance(self) -> f64 {
        let [red, green, blue] = self.0.map(|channel| match f64::from(channel) / 255.0 {
            dim if dim <= 0.04045 => dim / 12.92,
            bright => ((bright + 0.055) / 1.055).powf(2.4),
        });
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }
}

impl fmt::Display for Color {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [red, green, blue] = self.0;
        write!(formatter, "#{red:02x}{green:02x}{blue:02x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the light and the dark value of a variable in the style sheet.
    fn background_colors(name: &str) -> (Color, Color) {
        let css = include_str!("../assets/console.css");
        let (_, rest) = css.split_once(&format!("--{name}: light-dark(#")).unwrap();
        let (light, dark) = rest.split_once(')').unwrap().0.split_once(", #").unwrap();
        (Color::parse(light).unwrap(), Color::parse(dark).unwrap())
    }

    #[test]
    fn any_accent_is_readable_in_both_themes() {
        // WCAG's own examples: #767676 is the lightest gray that passes on white.
        assert!(
            Color([0x76; 3]).contrast_ratio(WHITE) >= 4.5 && Color([0x77; 3]).contrast_ratio(WHITE) < 4.5
        );
        let backgrounds = ["ground", "sheet", "raised"].map(background_colors);

        for index in 0..18_u32.pow(3) {
            let accent = Color([1, 18, 324].map(|step| u8::try_from(index / step % 18 * 15).unwrap()));

            let (light, dark) = accent.link_colors();

            assert!(
                accent.contrast_ratio(accent.button_text_color()) >= 4.5,
                "{accent}"
            );
            for (pale, deep) in backgrounds {
                assert!(
                    light.contrast_ratio(pale.mix(light, 8)) >= 4.5,
                    "{accent} on {pale}"
                );
                assert!(
                    dark.contrast_ratio(deep.mix(dark, 6)) >= 4.5,
                    "{accent} on {deep}"
                );
            }
        }
    }

    #[test]
    fn readable_accent_is_unchanged() {
        let green = Color::parse("0a6b49").unwrap();

        assert_eq!((green.link_colors().0, green.button_text_color()), (green, WHITE));
        assert_eq!(Color::parse("+a6b49"), None);
    }
}
