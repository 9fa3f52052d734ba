//! Parsers for configuration values. Each parser includes a description of the values that it accepts.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use pushrail_adapters::net::guard::AddressGuard;
use pushrail_adapters::net::proxy::{EgressProxy, PROXY_FORM};
use pushrail_model::ids::TenantId;
use pushrail_model::shell_syntax;
use pushrail_model::units::{describe_size_range, parse_duration, parse_size};
use rustls::pki_types::ServerName;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::config::mask;

/// A parser with its description.
pub struct ValueRule<T> {
    /// A description of the values that the parser accepts.
    pub allowed: String,
    /// Returns the value, or `None` if the string is invalid.
    pub parse: ParseFn<T>,
}

/// Parses a string.
pub type ParseFn<T> = Box<dyn Fn(&str) -> Option<T>>;

pub(super) fn new_rule<T>(
    allowed: impl Into<String>,
    parse: impl Fn(&str) -> Option<T> + 'static,
) -> ValueRule<T> {
    ValueRule {
        allowed: allowed.into(),
        parse: Box::new(parse),
    }
}

/// A whole number.
pub fn u64_in_range(min: u64, max: u64) -> ValueRule<u64> {
    let allowed = if max == u64::MAX {
        format!("a whole number of at least {min}")
    } else {
        format!("a whole number from {min} to {max}")
    };
    new_rule(allowed, move |text| {
        text.parse().ok().filter(|value| (min..=max).contains(value))
    })
}

/// A whole number that fits `usize`.
pub fn usize_in_range(min: usize, max: usize) -> ValueRule<usize> {
    new_rule(format!("a whole number from {min} to {max}"), move |text| {
        text.parse().ok().filter(|value| (min..=max).contains(value))
    })
}

/// The path of a directory.
pub fn directory() -> ValueRule<String> {
    new_rule("a directory path", |text| {
        let path = !text.is_empty() && shell_syntax::describe_stray_shell_syntax(text).is_none();
        path.then(|| text.to_owned())
    })
}

/// Any string that is not in quotes. It may be empty.
pub fn unquoted_string() -> ValueRule<String> {
    new_rule("a string", |text| {
        shell_syntax::check_enclosing_quotes(text)
            .is_none()
            .then(|| text.to_owned())
    })
}

/// A boolean.
pub fn boolean() -> ValueRule<bool> {
    new_rule("true or false", |text| text.parse().ok())
}

/// Accepts one of the names in `choices`.
pub fn parse_one_of<T: Copy + 'static>(choices: &'static [(&'static str, T)]) -> ValueRule<T> {
    let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
    new_rule(format!("one of {}", names.join(", ")), move |text| {
        choices
            .iter()
            .find(|(name, _)| *name == text)
            .map(|(_, value)| *value)
    })
}

/// A log level.
pub fn log_level() -> ValueRule<String> {
    new_rule(
        "off, error, warn, info, debug or trace, or a list of filters such as `info,pushrail_raft=debug`",
        |text| {
            let parts: Vec<&str> = text.split(',').map(str::trim).collect();
            let filter = parts.join(",");
            (are_log_directives(&parts) && EnvFilter::try_new(&filter).is_ok()).then_some(filter)
        },
    )
}

/// Whether each part is a log level or has the form `target=level`. `EnvFilter` would treat any other word, such as a
/// misspelled level, as a target name, and would turn off logging for all other targets.
fn are_log_directives(parts: &[&str]) -> bool {
    parts.iter().all(|part| {
        let level = part.rsplit_once('=').map_or(*part, |(_, level)| level);
        // `LevelFilter` also accepts numbers and empty strings. Reject them, because their meaning is unclear to
        // readers.
        level.parse::<LevelFilter>().is_ok() && level.starts_with(|first: char| first.is_ascii_alphabetic())
    })
}

/// An address to listen on.
pub fn listen_address() -> ValueRule<ListenAddress> {
    new_rule("an IP address and port, such as 127.0.0.1:7400", |text| {
        text.parse().ok().map(ListenAddress)
    })
}

/// A `SocketAddr` that implements `Default`. The default is only a placeholder for an invalid configuration value.
#[derive(Clone, Copy, Debug)]
pub struct ListenAddress(pub SocketAddr);

impl Default for ListenAddress {
    fn default() -> Self {
        Self(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0))
    }
}

/// Host names and IP addresses, separated by commas.
pub fn host_list() -> ValueRule<Vec<String>> {
    /// Enough for any node, and few enough for a certificate to fit into a TLS handshake.
    const HOSTS_MAX: usize = 100;
    new_rule(
        format!("up to {HOSTS_MAX} host names or IP addresses without ports, such as events.example.com"),
        |text| {
            let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
            let host = |part: &str| ServerName::try_from(part).is_ok().then(|| part.to_owned());
            let hosts: Vec<String> = parts.map(host).collect::<Option<_>>()?;
            (hosts.len() <= HOSTS_MAX).then_some(hosts)
        },
    )
}

/// Networks, separated by commas.
pub fn network_list() -> ValueRule<Vec<IpNet>> {
    new_rule(
        "networks in CIDR notation, such as 10.0.0.0/8 or fd00::/8 (write IPv4 networks in IPv4 notation)",
        |text| {
            let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
            let networks: Vec<IpNet> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
            AddressGuard::new(networks.clone()).is_ok().then_some(networks)
        },
    )
}

/// An egress proxy, or nothing.
pub fn proxy_or_empty() -> ValueRule<Option<EgressProxy>> {
    new_rule(format!("{PROXY_FORM}, or an empty value"), |text| match text {
        "" => Some(None),
        text => EgressProxy::parse(text).map(Some),
    })
}

/// A tenant's id, or nothing.
pub fn tenant_or_empty() -> ValueRule<Option<TenantId>> {
    new_rule("a tenant ID, or an empty value", |text| match text {
        "" => Some(None),
        text => text.parse().ok().map(Some),
    })
}

/// The path of a file, or nothing.
pub fn path_or_empty() -> ValueRule<Option<PathBuf>> {
    let allowed = "a file path that starts with / or ./ (not the file's contents), or an empty value";
    new_rule(allowed, |text| match text {
        "" => Some(None),
        text => {
            let path =
                mask::looks_like_file_path(text) && shell_syntax::describe_stray_shell_syntax(text).is_none();
            path.then(|| Some(PathBuf::from(text)))
        }
    })
}

/// A duration within limits.
pub fn duration_in_range(min: &'static str, max: &'static str) -> ValueRule<Duration> {
    let low = parse_duration(min);
    let high = parse_duration(max);
    new_rule(
        format!("a duration from {min} to {max}, with a unit (us, ms, s, m, h or d)"),
        move |text| parse_duration(text).filter(|value| Some(*value) >= low && Some(*value) <= high),
    )
}

/// A number of bytes.
pub fn size_in_range(min: usize, max: usize) -> ValueRule<usize> {
    new_rule(describe_size_range(min, max), move |text| {
        parse_size(text).filter(|value| (min..=max).contains(value))
    })
}

/// A value of `rule`, or `auto`, which is parsed as `None`.
pub fn or_auto<T: 'static>(rule: ValueRule<T>) -> ValueRule<Option<T>> {
    new_rule(format!("{}, or auto", rule.allowed), move |text| match text {
        "auto" => Some(None),
        text => (rule.parse)(text).map(Some),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_ambiguous_network() {
        let allowed = |text: &str| (network_list().parse)(text).is_some();

        assert!(allowed("") && allowed("10.0.0.0/8, fd00::/8") && allowed("::ffff:10.0.0.0/104"));
        assert!(!allowed("10.0.0.0/8,::ffff:10.0.0.0/8"));
    }

    #[test]
    fn rejects_unknown_log_level() {
        for (text, allowed) in [
            ("info", true),
            ("WARN", true),
            ("off", true),
            ("info,openraft=error", true),
            ("debug, pushrail_raft=trace", true),
            ("loud", false),
            ("info,loud", false),
            ("pushrail_raft=loud", false),
            ("pushrail_raft", false),
            ("3", false),
            ("", false),
        ] {
            assert_eq!((log_level().parse)(text).is_some(), allowed, "{text}");
        }
    }

    #[test]
    fn rule_describes_and_enforces_bounds() {
        let rule = size_in_range(1, 1 << 20);

        assert_eq!((rule.parse)("1MiB"), Some(1 << 20));
        assert_eq!((rule.parse)("2MiB"), None);
        assert!(rule.allowed.ends_with("from 1B to 1MiB"), "{}", rule.allowed);
    }
}
