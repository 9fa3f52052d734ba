//! Parses and validates destination URLs. [`parse`] validates a URL when the destination is created, and [`to_uri`]
//! converts it to the request URI. Validation also calls `to_uri`, so a request can be built for every accepted URL.

use http::Uri;
use rustls::pki_types::ServerName;
use url::{Host, ParseError, Url};

/// The maximum length of a URL. Most servers accept URLs of this length.
const URL_BYTES_MAX: usize = 2048;
/// The maximum number of servers in one setting.
const SERVERS_MAX: usize = 20;
/// The maximum lengths of a host name and of each of its labels (RFC 1035).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// Parses and validates an HTTP URL. The input may contain secrets, so an error includes no part of it except the host.
pub(crate) fn parse_http_url(text: &str) -> Result<Url, String> {
    if text.len() > URL_BYTES_MAX {
        return Err(format!("must not be longer than {URL_BYTES_MAX} bytes"));
    }
    let url = Url::parse(text).map_err(|error| {
        if error == ParseError::RelativeUrlWithoutBase {
            "not a URL: must begin with http:// or https://".to_owned()
        } else {
            format!("not a URL: {error}")
        }
    })?;
    let reason = if !matches!(url.scheme(), "http" | "https") {
        "must begin with http:// or https://"
    } else if url.port() == Some(0) {
        "must not use port 0"
    } else if !url.username().is_empty() || url.password().is_some() {
        "must not contain a user name or password, because anyone who can view the destination can see the URL; \
         put them in the credential, for a webhook as an `authorization` header"
    } else if url.fragment().is_some() {
        "must not have a fragment (#…), because fragments are never sent"
    } else if is_host_missing(text, &url) {
        "has no host between // and the path"
    } else if matches!(url.host_str(), Some("http" | "https")) && url.path().starts_with("//") {
        "must not begin with http:// or https:// twice"
    } else {
        let host = url.host_str().unwrap_or_default();
        to_uri(&url).map_err(|reason| format!("`{host}` is not a valid host: {reason}"))?;
        return Ok(url);
    };
    Err(reason.to_owned())
}

/// Appends a path to a base URL. A base with a query is rejected, because the path would become part of the query.
pub(crate) fn join_path(base: &str, path: &str) -> Result<Url, String> {
    if base.contains('?') {
        return Err("must not have a query (?…), because Pushrail appends a path to this URL".to_owned());
    }
    parse_http_url(&format!("{}/{path}", base.trim_end_matches('/')))
}

/// Parses and validates the URL of a server that uses a protocol other than HTTP.
pub(crate) fn parse_server_url(text: &str, schemes: &[&str], port: u16) -> Result<Url, String> {
    if text.len() > URL_BYTES_MAX {
        return Err(format!("must not be longer than {URL_BYTES_MAX} bytes"));
    }
    let form = || {
        format!(
            "must be a URL such as {}://host:{port}",
            schemes.first().unwrap_or(&"")
        )
    };
    let location = text.split_once("://").map_or(text, |(_, location)| location);
    let path = location
        .split('?')
        .next()
        .and_then(|location| location.split_once('/'));
    if path.is_some_and(|(_, path)| path.contains('@')) {
        let reason = "has an `@` after the host; if the URL contains a password, encode the password's `/`, `?`, `#` and \
             `@` as %2F, %3F, %23 and %40";
        return Err(reason.to_owned());
    }
    let url = Url::parse(text).map_err(|_| form())?;
    if !schemes.contains(&url.scheme()) {
        return Err(form());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(
            "must not contain a user name or password; they belong in the credential; to change an existing \
             credential, run `pushrail destinations rotate`"
                .to_owned(),
        );
    }
    reject_file_options(url.query().unwrap_or_default())?;
    let host = url.host_str().filter(|host| !host.is_empty()).ok_or_else(form)?;
    if host.starts_with('[') {
        Ok(url)
    } else {
        check_dns_name(host).map(|()| url)
    }
}

/// Parses a list of equivalent servers: `nats://a:4222,b:4222`, or `nats://a:4222,nats://b:4222` as NATS clients write
/// it.
pub(crate) fn parse_server_urls(text: &str, schemes: &[&str], port: u16) -> Result<Vec<Url>, String> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return parse_server_url(text, schemes, port).map(|url| vec![url]);
    };
    let rest = rest.replace(&format!(",{scheme}://"), ",");
    let (hosts, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if hosts.ends_with(':') && path.starts_with("//") {
        return Err(format!(
            "must have {scheme}:// before every server, or only before the first"
        ));
    }
    let hosts: Vec<&str> = hosts.split(',').map(str::trim).collect();
    if hosts.len() > SERVERS_MAX {
        return Err(format!("must list at most {SERVERS_MAX} servers"));
    }
    let urls = hosts.into_iter().map(|host| format!("{scheme}://{host}{path}"));
    urls.map(|url| parse_server_url(&url, schemes, port)).collect()
}

/// Rejects URL options that name files, such as `sslrootcert`. Clients such as `psql` accept these options, but the
/// files are not on the node's machine.
pub(crate) fn reject_file_options(query: &str) -> Result<(), String> {
    const AUTHORITIES: [&str; 5] = ["sslrootcert", "tlscafile", "ssl-ca", "ssl_ca", "cacertfile"];
    const OWN: [&str; 8] = [
        "sslcert",
        "sslkey",
        "tlscertificatekeyfile",
        "ssl-cert",
        "ssl-key",
        "certfile",
        "keyfile",
        "passfile",
    ];
    for option in query.split('&') {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let lower = name.to_ascii_lowercase();
        if AUTHORITIES.contains(&lower.as_str()) && value != "system" {
            return Err(format!(
                "`{name}` refers to a file, which Pushrail cannot read; put the file's contents in `ca_certificate`"
            ));
        }
        if OWN.contains(&lower.as_str()) {
            return Err(format!(
                "`{name}` refers to a file, which Pushrail cannot read; put its contents in the credential: a certificate in \
                 `client_certificate`, a key in `client_key`, or a password in `password`"
            ));
        }
    }
    Ok(())
}

/// Converts a URL to the URI of a request.
pub(crate) fn to_uri(url: &Url) -> Result<Uri, String> {
    if let Some(Host::Domain(name)) = url.host() {
        check_dns_name(name)?;
        // TLS has stricter rules for names than DNS.
        if url.scheme() == "https" && ServerName::try_from(name).is_err() {
            return Err("with https, no part of a host name may begin or end with a hyphen".to_owned());
        }
    }
    url.as_str().parse().map_err(|error| format!("{error}"))
}

/// Checks that this is a valid DNS name.
pub(crate) fn check_dns_name(name: &str) -> Result<(), String> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let is_label =
        |label: &str| (1..=LABEL_BYTES_MAX).contains(&label.len()) && label.bytes().all(is_allowed);
    if name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label) {
        return Ok(());
    }
    Err(format!(
        "a host name may contain only letters, digits, hyphens and underscores, with 1 to {LABEL_BYTES_MAX} characters \
         between dots and at most {NAME_BYTES_MAX} in total"
    ))
}

/// Detects a URL whose host is missing. If `HOST` is unset, `http://$HOST/hook` becomes `http:///hook`, and the parser
/// treats `hook` as the host, as browsers and curl do. `http:///example.com` is still accepted, because a name with a
/// dot works as a host.
fn is_host_missing(text: &str, url: &Url) -> bool {
    let (_, rest) = text.split_once("://").unwrap_or_default();
    rest.starts_with('/') && matches!(url.host(), Some(Host::Domain(name)) if !name.contains('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_url_converts_to_uri() {
        for (good, sent) in [
            ("http://example.com", "http://example.com/"),
            (
                "HTTPS://Example.COM:8443/A/b?c=d",
                "https://example.com:8443/A/b?c=d",
            ),
            ("https://example.com./", "https://example.com./"),
            ("http://my_service:8080/", "http://my_service:8080/"),
            ("https://my_service.internal/", "https://my_service.internal/"),
            ("http://localhost:65535/", "http://localhost:65535/"),
            ("https://[2606:4700::1111]:443/", "https://[2606:4700::1111]/"),
            ("https://bücher.example/ä", "https://xn--bcher-kva.example/%C3%A4"),
            ("http://ex%61mple.com/", "http://example.com/"),
            (
                "http://example.com/a b/${TENANT}",
                "http://example.com/a%20b/$%7BTENANT%7D",
            ),
            (
                "http://example.com/%zz/[x]?q={a|b}^`\\",
                "http://example.com/%zz/[x]?q={a|b}^`\\",
            ),
            (" http://example.com/\n", "http://example.com/"),
            ("http://example.com/\u{1}\u{7f}", "http://example.com/%01%7F"),
            ("http://name-.example/", "http://name-.example/"),
            ("http:\\\\example.com\\hooks", "http://example.com/hooks"),
            ("http:///example.com/hooks", "http://example.com/hooks"),
            ("http://hooks/?next=app:///x", "http://hooks/?next=app:///x"),
        ] {
            let url = parse_http_url(good).unwrap_or_else(|reason| panic!("{good}: {reason}"));

            assert_eq!(to_uri(&url).unwrap().to_string(), sent);
        }
        let long = format!("http://example.com/{}", "ä".repeat(1000));
        assert!(to_uri(&parse_http_url(&long).unwrap()).is_ok());
    }

    #[test]
    fn server_list_shares_scheme_and_path() {
        let read = |text| parse_server_urls(text, &["tls", "nats"], 4222);
        for (input, expected) in [
            ("nats://a", "nats://a"),
            ("nats://a:1,b,[::1]:2", "nats://a:1 nats://b nats://[::1]:2"),
            ("nats://a:1, b:2", "nats://a:1 nats://b:2"),
            ("nats://a:1,nats://b:2", "nats://a:1 nats://b:2"),
            ("tls://a,b/x,y?z", "tls://a/x,y?z tls://b/x,y?z"),
        ] {
            let urls: Vec<String> = read(input).unwrap().iter().map(Url::to_string).collect();
            assert_eq!(urls.join(" "), expected);
        }
        for (invalid, reason) in [
            ("a,b", "such as tls://host:4222"),
            ("nats://a,tls://b", "nats:// before every server"),
            ("nats://a,", "such as tls://host:4222"),
            ("nats://a,b..c", "between dots"),
            ("nats://a,ann:hunter2@b", "user name"),
            (&format!("nats://a{}", ",a".repeat(20)), "at most 20"),
        ] {
            let error = read(invalid).unwrap_err();
            assert!(
                error.contains(reason) && !error.contains("hunter2"),
                "{invalid}: {error}"
            );
        }
    }

    #[test]
    fn rejects_invalid_url_with_reason() {
        let label = "x".repeat(64);
        let name = "x.".repeat(127);
        for (invalid, reason) in [
            ("http://${HOOK_HOST}/hook", "`${hook_host}` is not a valid host"),
            ("http://$HOOK_HOST/@me", "`$hook_host` is not a valid host"),
            ("http://{{host}}:8080/", "`{{host}}` is not a valid host"),
            ("http://%HOOK_HOST%/", "not a URL"),
            ("http://<host>/", "not a URL"),
            ("http://\"example.com\"/", "is not a valid host"),
            ("http://example.com,other.example/", "is not a valid host"),
            ("http://*.example.com/", "is not a valid host"),
            ("http://exa mple.com/", "not a URL"),
            ("http://[example.com]/", "not a URL"),
            ("http://[fe80::1%25eth0]/", "not a URL"),
            ("http://example.com:${PORT}/", "port"),
            ("http://example.com:65536/", "port"),
            ("http://example.com:0/", "port 0"),
            ("http:///hook", "no host"),
            ("http://http://example.com/", "twice"),
            ("https://https://example.com/", "twice"),
            ("http://example..com/", "between dots"),
            ("http://.example.com/", "between dots"),
            ("http://example.com../", "between dots"),
            ("http://./", "between dots"),
            (&format!("http://{label}.example/"), "between dots"),
            (&format!("http://{name}example/"), "253 in total"),
            ("https://name-.example/", "hyphen"),
            ("http://exam\u{0}ple.com/", "not a URL"),
            ("http://user:hunter2/x@example.com/", "not a URL"),
            ("https://user@example.com", "user name"),
            ("https://user:hunter2@example.com", "user name"),
            ("https://:hunter2@example.com", "user name"),
            ("https://example.com/#x", "fragment"),
            ("", "not a URL"),
            ("https://", "not a URL"),
            ("example.com/x", "must begin with http:// or https://"),
            ("example.com:8080/x", "must begin with http:// or https://"),
            ("ftp://example.com", "must begin with http:// or https://"),
            ("file:///etc/passwd", "must begin with http:// or https://"),
            ("https://1.2.3.4.5/", "not a URL"),
            (&format!("https://example.com/{}", "x".repeat(2048)), "2048"),
        ] {
            let error = parse_http_url(invalid).unwrap_err();

            assert!(error.contains(reason), "{invalid}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
