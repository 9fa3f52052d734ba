//! Serves the style sheet, fonts and scripts, which are embedded in the binary.

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use xxhash_rust::xxh3::xxh3_64;

macro_rules! files {
    ($($content_type:literal: $($name:literal),+;)+) => {
        &[$($(($name, $content_type, include_bytes!(concat!("assets/", $name))),)+)+]
    };
}

const FILES: &[(&str, &str, &[u8])] = files! {
    "text/css; charset=utf-8": "console.css";
    "text/javascript; charset=utf-8": "main.js", "controls.js", "dom.js", "keys.js", "live.js", "refresh.js", "replay.js", "times.js";
    "text/javascript; charset=utf-8": "type-picker.js";
    "text/javascript; charset=utf-8": "add.js", "chat.js", "setup.js";
    "font/woff2": "plex-sans.woff2", "plex-mono.woff2";
    "text/plain; charset=utf-8": "OFL.txt";
    "image/svg+xml": "icon.svg", "portal.svg";
    "text/css; charset=utf-8": "portal.css";
    "text/javascript; charset=utf-8": "portal.js", "logo.js";
};

/// Serves one file. The response tells browsers to revalidate every cached file except the fonts, so that they load the
/// new files immediately after Pushrail is upgraded.
pub(super) async fn serve_file(Path(name): Path<String>, request: HeaderMap) -> Response {
    let Some(&(_, content_type, bytes)) = FILES.iter().find(|(known, ..)| *known == name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let tag = format!("\"{:x}\"", xxh3_64(bytes));
    let cache = if content_type == "font/woff2" {
        "max-age=86400"
    } else {
        "no-cache"
    };
    let headers = [
        (CONTENT_TYPE, content_type),
        (ETAG, tag.as_str()),
        (CACHE_CONTROL, cache),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    if request.get(IF_NONE_MATCH).is_some_and(|known| known == &tag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else {
        (headers, bytes).into_response()
    }
}
