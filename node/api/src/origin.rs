//! Rejects cross-origin requests and DNS rebinding attacks. This is needed because any web page can make a browser send
//! requests to this machine. The functions are pure.

use hyper::header::{HOST, ORIGIN};
use hyper::{HeaderMap, Uri};
use url::{Host, Url};

/// The maximum length of an origin, which is enough for any DNS name. Longer origins are not parsed, because parsing an
/// internationalized name needs many times its size in memory.
const ORIGIN_BYTES_MAX: usize = 512;

/// Rejects requests from web pages of other origins. If the server listens on a loopback address (`is_local`), also
/// rejects requests for any host name other than `localhost`, because they indicate DNS rebinding.
pub fn check(headers: &HeaderMap, uri: &Uri, is_local: bool) -> Result<(), &'static str> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let host = uri.authority().map(|authority| authority.as_str()).or(text(HOST));
    let host = host.unwrap_or_default();
    if let Some(origin) = headers.get(ORIGIN) {
        let origin = origin.to_str().ok().and_then(parse_origin);
        let own = ["http", "https"]
            .iter()
            .filter_map(|scheme| parse_origin(&format!("{scheme}://{host}")));
        let same = origin.is_some_and(|origin| own.into_iter().any(|own| own.origin() == origin.origin()));
        if !same {
            return Err("cross-origin requests are not allowed");
        }
    }
    if is_local && !host.is_empty() && !is_loopback_host(host) {
        return Err(
            "this node listens only on a loopback address, and rejects host names other than localhost to \
             prevent DNS rebinding; use localhost or an IP address",
        );
    }
    Ok(())
}

fn is_loopback_host(host: &str) -> bool {
    let url = parse_origin(&format!("http://{host}"));
    match url.as_ref().and_then(Url::host) {
        Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
        Some(Host::Ipv4(_) | Host::Ipv6(_)) => true,
        None => false,
    }
}

fn parse_origin(origin: &str) -> Option<Url> {
    (origin.len() <= ORIGIN_BYTES_MAX).then(|| Url::parse(origin).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(host: &str, origin: Option<&str>, is_local: bool) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        if let Some(origin) = origin {
            headers.insert(ORIGIN, origin.parse().unwrap());
        }
        check(&headers, &Uri::from_static("/v1/tenants"), is_local).is_ok()
    }

    #[test]
    fn rejects_foreign_origins_and_hosts() {
        for (host, origin, is_local) in [
            ("localhost:7402", None, true),
            ("127.0.0.1:7402", Some("http://127.0.0.1:7402"), true),
            ("[::1]:7402", None, true),
            ("events.example.com", Some("https://events.example.com"), false),
        ] {
            assert!(is_allowed(host, origin, is_local), "{host} {origin:?}");
        }
        for (host, origin, is_local) in [
            ("localhost:7402", Some("https://evil.example"), true),
            ("localhost:7402", Some("http://localhost:3000"), true),
            ("localhost:7402", Some("null"), true),
            ("rebound.evil.example:7402", None, true),
            ("events.example.com", Some("https://evil.example"), false),
        ] {
            assert!(!is_allowed(host, origin, is_local), "{host} {origin:?}");
        }
    }
}
