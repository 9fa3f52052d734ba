//! Determines the type of a logo from its content, and rejects anything that is not a plain image.
//!
//! The check for scripts only gives the operator an early error. Visitors' safety does not depend on it, because the
//! console serves the logo with a content security policy that blocks all scripts.

use pushrail_machine::change_record::to_hex;
use pushrail_model::portal::{LOGO_BYTES_MAX, Logo};
use sha2::{Digest as _, Sha256};

/// The SVG elements that only draw. Links, animations and embedded documents are absent, because they can run scripts.
const ALLOWED_ELEMENTS: &str = "svg g defs symbol use switch title desc metadata style path rect circle ellipse line polyline \
    polygon text tspan textPath image linearGradient radialGradient stop pattern clipPath mask marker filter feBlend \
    feColorMatrix feComponentTransfer feComposite feConvolveMatrix feDiffuseLighting feDisplacementMap feDistantLight \
    feDropShadow feFlood feFuncA feFuncB feFuncG feFuncR feGaussianBlur feImage feMerge feMergeNode feMorphology \
    feOffset fePointLight feSpecularLighting feSpotLight feTile feTurbulence";
/// The attributes that may have any value. An entry that ends with a hyphen allows every name that starts with it.
const ALLOWED_ATTRIBUTES: &str = "id class style type media lang role focusable version baseProfile viewBox width height x y \
    x1 y1 x2 y2 cx cy r rx ry fx fy fr dx dy z d points pathLength transform preserveAspectRatio offset rotate fill \
    stroke color opacity display visibility overflow clip mask filter direction isolation enable-background \
    paint-order vector-effect mix-blend-mode shape-rendering image-rendering pointer-events letter-spacing \
    word-spacing white-space writing-mode dominant-baseline alignment-baseline baseline-shift lighting-color \
    textLength lengthAdjust startOffset gradientUnits gradientTransform spreadMethod patternUnits patternContentUnits \
    patternTransform clipPathUnits maskUnits maskContentUnits markerUnits markerWidth markerHeight refX refY orient \
    filterUnits primitiveUnits in in2 result mode values operator k1 k2 k3 k4 stdDeviation radius scale slope \
    intercept amplitude exponent tableValues baseFrequency numOctaves seed stitchTiles xChannelSelector \
    yChannelSelector order kernelMatrix divisor bias edgeMode surfaceScale diffuseConstant specularConstant \
    specularExponent azimuth elevation systemLanguage zoomAndPan xml:space xml:lang xlink:title aria- data- fill- \
    stroke- stop- font- text- clip- mask- marker- flood- color- transform-";
/// The prefixes and namespaces in which editors store their notes. Browsers ignore everything in them.
const EDITOR_NAMESPACES: [(&str, &str); 7] = [
    ("inkscape", "http://www.inkscape.org/namespaces/inkscape"),
    ("sodipodi", "http://sodipodi.sourceforge.net/DTD/sodipodi-0.dtd"),
    ("sketch", "http://www.bohemiancoding.com/sketch/ns"),
    ("serif", "http://www.serif.com/"),
    ("rdf", "http://www.w3.org/1999/02/22-rdf-syntax-ns#"),
    ("dc", "http://purl.org/dc/elements/1.1/"),
    ("cc", "http://creativecommons.org/ns#"),
];
/// The ways in which a reference may start. It names a part of the same image, or contains a bitmap.
const REFERENCE_PREFIXES: [&str; 4] = ["#", "data:image/png;", "data:image/jpeg;", "data:image/webp;"];
const SVG_NAMESPACE: &str = "http://www.w3.org/2000/svg";

/// Returns an image's metadata, or the reason why the image cannot be used as a logo.
pub(super) fn validate_logo_image(image: &[u8]) -> Result<Logo, String> {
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
        digest: to_hex(&Sha256::digest(image)),
    })
}

fn check_svg(text: &str) -> Result<(), String> {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    if !text.starts_with('<') || !text.contains("<svg") || text.contains("<html") {
        return Err("must be a PNG, JPEG, WebP or SVG image".to_owned());
    }
    let mut rest = text;
    while let Some((_, markup)) = rest.split_once('<') {
        rest = check_and_skip_svg_markup(markup).map_err(|found| {
            let found: String = found.chars().take(40).collect();
            format!(
                "must contain only shapes, text and bitmaps, without scripts, links or animations, but has `{}`; \
                 export a plain SVG or a PNG",
                found.escape_debug()
            )
        })?;
    }
    if text.contains(SVG_NAMESPACE) {
        Ok(())
    } else {
        Err(format!(
            "must declare xmlns=\"{SVG_NAMESPACE}\", or browsers do not show it"
        ))
    }
}

/// Checks the markup that follows a `<`. Returns the text after that markup, or else the part that is not allowed.
fn check_and_skip_svg_markup(markup: &str) -> Result<&str, &str> {
    for (start, end) in [("!--", "-->"), ("![CDATA[", "]]>"), ("/", ">")] {
        if let Some(inside) = markup.strip_prefix(start) {
            return inside.split_once(end).map(|(_, rest)| rest).ok_or(markup);
        }
    }
    if markup.starts_with("!DOCTYPE") {
        // Reject declarations in brackets, because they can define entities and attributes that this check cannot see.
        let (inside, rest) = markup.split_once('>').ok_or(markup)?;
        let is_plain = !inside.contains(['[', '<', '\'']) && inside.matches('"').count().is_multiple_of(2);
        return is_plain.then_some(rest).ok_or(markup);
    }
    let end = markup.find([' ', '\t', '\r', '\n', '/', '>']).ok_or(markup)?;
    let (element, mut rest) = markup.split_at(end);
    if element != "?xml"
        && !is_editor_metadata(element)
        && !ALLOWED_ELEMENTS.split(' ').any(|known| known == element)
    {
        return Err(element);
    }
    loop {
        rest = rest.trim_start();
        if let Some(after) = [">", "/>", "?>"]
            .into_iter()
            .find_map(|end| rest.strip_prefix(end))
        {
            return Ok(after);
        }
        let (name, quoted) = rest.split_once('=').ok_or(rest)?;
        let name = name.trim_end();
        let mut quoted = quoted.trim_start().chars();
        let quote = quoted
            .next()
            .filter(|quote| matches!(quote, '"' | '\''))
            .ok_or(name)?;
        let (value, after) = quoted.as_str().split_once(quote).ok_or(name)?;
        let is_name = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b":-_.".contains(&byte));
        if !is_name || value.contains('<') || !is_attribute_allowed(element, name, value) {
            return Err(name);
        }
        rest = after;
    }
}

/// Returns whether an element may have this attribute.
fn is_attribute_allowed(element: &str, name: &str, value: &str) -> bool {
    if let Some(declared) = name.strip_prefix("xmlns:") {
        return EDITOR_NAMESPACES
            .iter()
            .all(|(prefix, namespace)| *prefix != declared || *namespace == value);
    }
    match name {
        "xmlns" => value == SVG_NAMESPACE,
        "href" | "xlink:href" => REFERENCE_PREFIXES.iter().any(|start| value.starts_with(*start)),
        // In other encodings, a browser could read different markup than this check does.
        "encoding" => ["utf-8", "us-ascii", "iso-8859-1"]
            .iter()
            .any(|known| value.eq_ignore_ascii_case(known)),
        "standalone" => true,
        _ if is_editor_metadata(element) || is_editor_metadata(name) => !name.starts_with("on"),
        _ => ALLOWED_ATTRIBUTES
            .split(' ')
            .any(|known| known == name || (known.ends_with('-') && name.starts_with(known))),
    }
}

/// Returns whether an element or attribute belongs to an editor's notes.
fn is_editor_metadata(name: &str) -> bool {
    name.split_once(':')
        .is_some_and(|(used, _)| EDITOR_NAMESPACES.iter().any(|(prefix, _)| *prefix == used))
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    fn wrap_in_svg(inside: &str) -> String {
        format!(r#"<?xml version="1.0"?><svg xmlns="http://www.w3.org/2000/svg">{inside}</svg>"#)
    }

    #[test]
    fn rejects_svg_logo_with_script() {
        let plain = wrap_in_svg(r#"<text font-size="9">Sign on</text><g opacity="1"/>"#);
        assert_eq!(
            validate_logo_image(plain.as_bytes()).unwrap().content_type,
            "image/svg+xml"
        );

        for inside in [
            "<SCRIPT>1</SCRIPT>",
            "<s:script xmlns:s='http://www.w3.org/2000/svg'/>",
            "<g\nonclick\n='1'/>",
            "<a href='javascript:1'/>",
            "<foreignObject/>",
            "<a href='java&#115;cript:alert(1)'><rect/></a>",
            "<use xlink:href='java&#115;cript:1'/>",
            "<image href='data:image/svg+xml,1'/>",
            "<set attributeName='href' to='1'/>",
            "<g data-a onload='1'/>",
            "<g id='>' onload='1'/>",
            "<g xmlns='http://www.w3.org/1999/xhtml'/>",
            "<dc:script xmlns:dc='http://www.w3.org/2000/svg'/>",
            "<?xml-stylesheet href='#a'?>",
            "<!DOCTYPE svg [<!ENTITY a 'b'>]>",
        ] {
            assert!(
                validate_logo_image(wrap_in_svg(inside).as_bytes()).is_err(),
                "{inside}"
            );
        }
    }

    #[test]
    fn accepts_svg_with_editor_metadata() {
        let logo = r##"<?xml version="1.0" encoding="UTF-8" standalone="no"?><!-- <script> -->
            <!DOCTYPE svg PUBLIC "-//W3C//DTD SVG 1.1//EN" "svg11.dtd">
            <svg xmlns="http://www.w3.org/2000/svg" xmlns:xlink="http://www.w3.org/1999/xlink"
              xmlns:inkscape="http://www.inkscape.org/namespaces/inkscape" inkscape:version="1.3">
            <inkscape:grid units="px"/><style><![CDATA[g > path { fill: red }]]></style>
            <path id="a" d="M0 0h9v9z" fill-rule = 'evenodd' /><use xlink:href="#a"/></svg>"##;

        assert_eq!(check_svg(logo), Ok(()));
    }

    #[test]
    fn fuzz_inspects_any_logo_within_limits() {
        Fuzzer::new([wrap_in_svg("<g a='1'/>")])
            .with_cases(300)
            .run(|image| {
                if let Ok(logo) = validate_logo_image(image) {
                    assert!(logo.content_type.starts_with("image/") && image.len() <= LOGO_BYTES_MAX);
                }
            });
    }
}
