//! The configuration of single sign-on: the OpenID Connect provider, and the groups that may use the console.

use std::path::PathBuf;

use pushrail_adapters::net::proxy::EgressProxy;
use pushrail_console::SIGN_ON_CALLBACK;
use url::{Host, Url};

use crate::config::Config;
use crate::config::keys::ConfigKeys;
use crate::config::parsers::{self, ValueRule, new_rule};

/// The maximum number of groups for each role. A session's cookie names those that the person is in, and must stay
/// below the 4 KiB that browsers store.
pub(crate) const GROUPS_MAX: usize = 32;
/// The maximum number of scopes, which are all sent in one URL.
const SCOPES_MAX: usize = 32;
/// The maximum number of hosted domains. A company has only a few.
const DOMAINS_MAX: usize = 32;
/// The maximum length of a URL, a client ID, a claim's name, a scope or a group.
const VALUE_BYTES_MAX: usize = 512;

/// Google's issuer, as its discovery document writes it.
pub(crate) const GOOGLE_ISSUER: &str = "https://accounts.google.com";

const ISSUER: &str = "sign_on.issuer";
const CLIENT_ID: &str = "sign_on.client_id";
const CLIENT_SECRET: &str = "sign_on.client_secret_file";
const REDIRECT_URL: &str = "sign_on.redirect_url";
const OPERATOR_GROUPS: &str = "sign_on.operator_groups";

/// The configuration of single sign-on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignOnConfig {
    /// The provider's issuer URL.
    pub issuer: Url,
    /// The console's client ID at the provider.
    pub client_id: String,
    /// The file with the client secret.
    pub client_secret_file: PathBuf,
    /// The URL to which the provider sends the browser back.
    pub redirect_url: Url,
    /// The groups whose members are operators.
    pub operator_groups: Vec<String>,
    /// The groups whose members are readers.
    pub reader_groups: Vec<String>,
    /// The claim that lists a person's groups.
    pub groups_claim: String,
    /// The values of the claim `hd` that may sign in. If there are none, the claim is not checked.
    pub hosted_domains: Vec<String>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    /// How the client secret is sent.
    pub client_authentication: ClientAuthentication,
    /// A PEM file of certificates that are trusted in addition to the public authorities.
    pub ca_file: Option<PathBuf>,
    /// The proxy for requests to the provider.
    pub proxy: Option<EgressProxy>,
}

/// How the client secret is sent to the provider's token endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuthentication {
    /// Like `Basic`, unless the provider announces that it supports only `Post`.
    #[default]
    Auto,
    /// In the `Authorization` header (`client_secret_basic`).
    Basic,
    /// In the request's body (`client_secret_post`).
    Post,
}

impl SignOnConfig {
    /// Returns a warning if the settings are valid, but admit more people than they appear to.
    pub fn warning(&self) -> Option<&'static str> {
        let is_google = self.issuer.as_str().trim_end_matches('/') == GOOGLE_ISSUER;
        (is_google && self.groups_claim == "email" && self.hosted_domains.is_empty()).then_some(
            "a personal Google account can have a verified address at your domain, even after its owner has left. \
             Set sign_on.hosted_domains to your Google Workspace domains, so that the claim hd is checked",
        )
    }

    /// Whether an account whose claim `hd` is `domain` may sign in.
    pub(crate) fn allows_hosted_domain(&self, domain: &str) -> bool {
        let allowed = &self.hosted_domains;
        allowed.is_empty() || allowed.iter().any(|name| name.eq_ignore_ascii_case(domain))
    }

    /// Reads the configuration keys of the `sign_on` section. Returns `None` if single sign-on is off.
    pub(super) fn read(keys: &mut ConfigKeys) -> Option<Self> {
        let issuer = keys.read_or_default(ISSUER, "", secure_url_rule(""));
        let client_id = keys.read_or_default(CLIENT_ID, "", string_rule(0));
        let client_secret_file = keys.read_or_default(CLIENT_SECRET, "", parsers::path_or_empty());
        let redirect_url = keys.read_or_default(REDIRECT_URL, "", secure_url_rule(SIGN_ON_CALLBACK));
        let operator_groups = keys.read_or_default(OPERATOR_GROUPS, "", groups_rule());
        let reader_groups = keys.read_or_default("sign_on.reader_groups", "", groups_rule());
        let groups_claim = keys.read_or_default("sign_on.groups_claim", "groups", string_rule(1));
        let hosted_domains = keys.read_or_default("sign_on.hosted_domains", "", domains_rule());
        let scopes = keys.read_or_default("sign_on.scopes", "email", scopes_rule());
        let client_authentication = keys.read_or_default(
            "sign_on.client_authentication",
            "auto",
            parsers::parse_one_of(&[
                ("auto", ClientAuthentication::Auto),
                ("basic", ClientAuthentication::Basic),
                ("post", ClientAuthentication::Post),
            ]),
        );
        let ca_file = keys.read_or_default("sign_on.ca_file", "", parsers::path_or_empty());
        let proxy = ValueRule {
            allowed: "http://host:port without a user name, password or path, or an empty value".to_owned(),
            ..parsers::proxy_or_empty()
        };
        let proxy = keys.read_or_default("sign_on.proxy", "", proxy);

        let issuer = issuer?;
        let has_no_groups = operator_groups.is_empty() && reader_groups.is_empty();
        for (key, is_missing, expected) in [
            (
                CLIENT_ID,
                client_id.is_empty(),
                "the client ID from your provider",
            ),
            (CLIENT_SECRET, client_secret_file.is_none(), "a file path"),
            (
                REDIRECT_URL,
                redirect_url.is_none(),
                "a URL such as https://pushrail.example.com/console/sign-on/callback",
            ),
            (
                OPERATOR_GROUPS,
                has_no_groups,
                "at least one group here or in sign_on.reader_groups",
            ),
        ] {
            if is_missing {
                keys.add_value_error(key, &format!("{expected}, because {ISSUER} is set"));
            }
        }
        Some(Self {
            issuer,
            client_id,
            client_secret_file: client_secret_file?,
            redirect_url: redirect_url?,
            operator_groups,
            reader_groups,
            groups_claim,
            hosted_domains,
            scopes,
            client_authentication,
            ca_file,
            proxy,
        })
    }
}

/// Checks the keys of other sections on which single sign-on depends.
pub(super) fn check_cross_section_constraints(config: &Config, keys: &mut ConfigKeys) {
    if config.sign_on.is_none() {
        return;
    }
    if config.credentials.keys_file.is_none() && config.credentials.keys.expose().is_empty() {
        keys.add_value_error(
            "credentials.keys_file",
            "the path of a key ring, because single sign-on (sign_on.issuer) signs its sessions with it",
        );
    }
    if !config.requires_api_keys() {
        keys.add_value_error(
            "auth.required",
            "on, because single sign-on (sign_on.issuer) protects nothing while the node requires no API keys",
        );
    }
}

/// Whether traffic to this URL is encrypted or stays on this machine.
pub(crate) fn is_https_or_loopback(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || (url.scheme() == "http" && is_loopback)
}

/// A protected URL, or nothing. If `path` is not empty, the URL must have that path.
fn secure_url_rule(path: &'static str) -> ValueRule<Option<Url>> {
    let with_path = match path {
        "" => String::new(),
        path => format!(" with the path {path},"),
    };
    let allowed = format!(
        "an https:// URL (http:// only for localhost){with_path} of up to {VALUE_BYTES_MAX} bytes and without a user \
         name, query or fragment, or an empty value"
    );
    new_rule(allowed, move |text| {
        if text.is_empty() {
            return Some(None);
        }
        let url = is_valid_value(text).then(|| Url::parse(text).ok())??;
        let is_bare = url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none();
        (is_bare && is_https_or_loopback(&url) && (path.is_empty() || url.path() == path))
            .then_some(Some(url))
    })
}

fn string_rule(bytes_min: usize) -> ValueRule<String> {
    new_rule(
        format!("a string of {bytes_min} to {VALUE_BYTES_MAX} bytes"),
        move |text| (text.len() >= bytes_min && is_valid_value(text)).then(|| text.to_owned()),
    )
}

/// Group names, separated by commas. `\,` is a comma within a name, as LDAP's distinguished names have them.
fn groups_rule() -> ValueRule<Vec<String>> {
    let allowed = format!("a list of up to {GROUPS_MAX} groups, each of up to {VALUE_BYTES_MAX} bytes");
    new_rule(allowed, |text| {
        let mut groups: Vec<String> = Vec::new();
        for part in text.split(',') {
            match groups.last_mut().filter(|last| last.ends_with('\\')) {
                Some(last) => {
                    last.pop();
                    last.push(',');
                    last.push_str(part);
                }
                None => groups.push(part.trim_start().to_owned()),
            }
        }
        collect_valid_items(groups.iter().map(|group| group.trim_end()), GROUPS_MAX)
    })
}

/// Scopes, separated by commas or spaces. `openid` is dropped, because it is always requested.
fn scopes_rule() -> ValueRule<Vec<String>> {
    let allowed = format!("a list of up to {SCOPES_MAX} scopes, each of up to {VALUE_BYTES_MAX} bytes");
    new_rule(allowed, |text| {
        collect_valid_items(
            text.split([',', ' ']).filter(|scope| *scope != "openid"),
            SCOPES_MAX,
        )
    })
}

fn domains_rule() -> ValueRule<Vec<String>> {
    let allowed = format!("a list of up to {DOMAINS_MAX} domains such as example.com, without wildcards");
    new_rule(allowed, |text| {
        collect_valid_items(text.split([',', ' ']), DOMAINS_MAX).filter(|_| !text.contains(['@', '*', '/']))
    })
}

fn collect_valid_items<'a>(items: impl Iterator<Item = &'a str>, items_max: usize) -> Option<Vec<String>> {
    let items: Vec<String> = items.filter(|item| !item.is_empty()).map(str::to_owned).collect();
    (items.len() <= items_max && items.iter().all(|item| is_valid_value(item))).then_some(items)
}

fn is_valid_value(text: &str) -> bool {
    text.len() <= VALUE_BYTES_MAX && !text.contains(char::is_control)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::config::keys::ValueSource;

    /// Reads a valid configuration with single sign-on, after applying `changes` to it.
    pub(crate) fn read_with_overrides(changes: &[(&str, &str)]) -> Result<Option<SignOnConfig>, String> {
        let valid = [
            ("node_id", "1"),
            ("data_dir", "/data"),
            ("auth.required", "on"),
            ("credentials.keys_file", "/key-ring"),
            (ISSUER, "https://id.example/realms/staff"),
            (CLIENT_ID, "console"),
            (CLIENT_SECRET, "/secret"),
            (REDIRECT_URL, "https://pushrail.example/console/sign-on/callback"),
            (OPERATOR_GROUPS, "ops"),
        ];
        let mut keys = ConfigKeys::default();
        for (key, value) in valid.iter().chain(changes) {
            keys.set(key, value, ValueSource::Program);
        }
        let config = Config::read(&mut keys).map_err(|error| error.to_string())?;
        Ok(config.sign_on)
    }

    #[test]
    fn reports_missing_or_unsafe_setting() {
        let too_many = vec!["group"; GROUPS_MAX + 1].join(",");
        for (key, value, expected) in [
            ("credentials.keys_file", "", "key ring"),
            ("auth.required", "auto", "requires no API keys"),
            (CLIENT_ID, "", "client ID"),
            (CLIENT_SECRET, "", "a file path"),
            (OPERATOR_GROUPS, "", "at least one group"),
            (OPERATOR_GROUPS, too_many.as_str(), "up to 32 groups"),
            (ISSUER, "http://id.example", "https://"),
            (ISSUER, "https://id.example/?tenant=1", "query"),
            (REDIRECT_URL, "", SIGN_ON_CALLBACK),
            (REDIRECT_URL, "https://pushrail.example/console", SIGN_ON_CALLBACK),
            ("sign_on.groups_claim", "", "1 to 512 bytes"),
            ("sign_on.hosted_domains", "@example.com", "32 domains"),
        ] {
            let error = read_with_overrides(&[(key, value)]).unwrap_err();

            assert_eq!(error.matches("): expected ").count(), 1, "{error}");
            assert!(error.contains(&format!("{key} =")), "{error}");
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn warns_about_google_addresses_without_domain() {
        let warns =
            |changes: &[(&str, &str)]| read_with_overrides(changes).unwrap().unwrap().warning().is_some();
        let (google, email) = ((ISSUER, GOOGLE_ISSUER), ("sign_on.groups_claim", "email"));

        assert!(warns(&[google, email]));
        assert!(!warns(&[
            google,
            email,
            ("sign_on.hosted_domains", "example.com")
        ]));
        assert!(!warns(&[google]) && !warns(&[email]));
    }

    #[test]
    fn empty_issuer_disables_sign_on() {
        assert_eq!(
            read_with_overrides(&[(ISSUER, ""), ("credentials.keys_file", "")]),
            Ok(None)
        );
    }

    #[test]
    fn group_names_allow_spaces_and_escapes() {
        let groups = r"Site Reliability, CN=ops\,OU=Groups ,CORP\ops,";

        let config = read_with_overrides(&[
            (OPERATOR_GROUPS, groups),
            ("sign_on.scopes", "openid email,groups"),
        ]);

        let config = config.unwrap().unwrap();
        assert_eq!(
            config.operator_groups,
            ["Site Reliability", "CN=ops,OU=Groups", r"CORP\ops"]
        );
        assert_eq!(config.scopes, ["email", "groups"]);
    }
}
