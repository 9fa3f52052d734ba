//! Determines the type of a logo from its content, and rejects anything that is not a plain image.
//!
//! The check for scripts only gives the operator an early error. Visitors' safety does not depend on it, because the
//! console serves the logo with a content security policy that blocks all scripts.

use pushrail_machine::change_record::hex;
use pushrail_model::portal::{LOGO_BYTES_MAX, Logo};
use sha2::{Digest as _, Sha256};

/// The markup, in lowercase, that lets an SVG image run a script or hide a script from this check.
const ACTIVE: [&str; 6] = [
    "<script",
    ":script",
    "javascript:",
    "foreignobject",
    "<!entity",
    "<?xml-stylesheet",
];

/// Returns an image's metadata, or the reason why the image cannot be used as a logo.
pub(super) fn describe(image: &[u8]) -> Result<Logo, String> {
    let size = u32::try_from(image.len()).ok();
    let size = size.filter(|_| image.len() <= LOGO_BYTES_MAX);
    let size = size.ok_or_else(|| format!("must be at most {LOGO_BYTES_MAX} bytes, got {}", image.len()))?;
    let content_type = if image.starts_with(b"\x89PNG\r\n\x1a\n") {
        "image/png"
    } else if image.starts_with(b"\xff\xd8\xff") {
        "image/jpeg"
    } else if image.starts_with(b"RIFF") && image.get(8..12) == Some(b"WEBP".as_slice()) {
        "image/webp"
    } else {
        check_svg(str::from_utf8(image).unwrap_or_default())?;
        "image/svg+xml"
    };
    Ok(Logo {
        content_type: content_type.to_owned(),
        size,
        digest: hex(&Sha256::digest(image)),
    })
}

fn check_svg(text: &str) -> Result<(), String> {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let text = text.to_ascii_lowercase();
    if !text.starts_with('<') || !text.contains("<svg") || text.contains("<html") {
        return Err("must be a PNG, JPEG, WebP or SVG image".to_owned());
    }
    let active = ACTIVE.into_iter().find(|markup| text.contains(*markup));
    if let Some(markup) = active.or_else(|| event_handler(&text)) {
        return Err(format!(
            "must not contain scripts or embedded documents, but has `{markup}`; export a plain SVG or a PNG"
        ));
    }
    match text.contains("http://www.w3.org/2000/svg") {
        true => Ok(()),
        false => {
            Err("must declare xmlns=\"http://www.w3.org/2000/svg\", or browsers do not show it".to_owned())
        }
    }
}

/// Returns the name of the first attribute that handles an event, such as `onload`.
fn event_handler(text: &str) -> Option<&str> {
    // In XML, whitespace always precedes the name of an attribute.
    let mut names = text
        .split('=')
        .filter_map(|before| before.trim_end().rsplit_once(char::is_whitespace));
    names.find_map(|(_, name)| {
        (name.starts_with("on") && name.bytes().all(|byte| byte.is_ascii_lowercase())).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    fn svg(inside: &str) -> String {
        format!(r#"<?xml version="1.0"?><svg xmlns="http://www.w3.org/2000/svg">{inside}</svg>"#)
    }

    #[test]
    fn a_logo_with_script_is_rejected() {
        let plain = svg(r#"<text font-size="9">Sign on</text><g opacity="1"/>"#);
        assert_eq!(describe(plain.as_bytes()).unwrap().content_type, "image/svg+xml");

        for inside in [
            "<SCRIPT>1</SCRIPT>",
            "<s:script xmlns:s='http://www.w3.org/2000/svg'/>",
            "<g\nonclick\n='1'/>",
            "<a href='javascript:1'/>",
            "<foreignObject/>",
        ] {
            assert!(describe(svg(inside).as_bytes()).is_err(), "{inside}");
        }
    }

    #[test]
    fn fuzz_any_logo_is_described_within_limits() {
        Fuzzer::new([svg("<g a='1'/>")]).cases(300).run(|image| {
            if let Ok(logo) = describe(image) {
                assert!(logo.content_type.starts_with("image/") && image.len() <= LOGO_BYTES_MAX);
            }
        });
    }
}
