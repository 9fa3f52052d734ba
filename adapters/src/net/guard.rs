//! Decides which addresses outbound connections may use. Public addresses and those in `allowed_networks` are allowed,
//! unless they are in `refused_networks`. The guard checks the resolved address that the connection then uses, as well
//! as IP literals in URLs, so neither a host name nor a DNS change can point a destination at the internal network.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// The address guard, with the networks that the configuration blocks and allows.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    refused: Vec<IpNet>,
    allowed: Vec<IpNet>,
}

/// Why connecting to an address is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The configuration blocks the address's network.
    #[error("{0} is in refused_networks")]
    Listed(IpAddr),
    /// The address is not public, and the configuration does not allow its network.
    #[error("{address} is not a public address ({what}) and is not in allowed_networks")]
    NotPublic {
        /// The address.
        address: IpAddr,
        /// The category of the address, such as loopback.
        what: What,
    },
}

/// A description of a non-public address, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct What {
    words: &'static str,
    /// The IPv4 address to which a NAT64 gateway or 6to4 tunnel forwards this IPv6 address.
    leads_to: Option<Ipv4Addr>,
}

impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(address) = self.leads_to {
            write!(f, "it leads to {address}: ")?;
        }
        f.write_str(self.words)
    }
}

/// An IPv4-mapped network whose prefix is shorter than 96 bits, which is almost certainly a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "network {0} is an IPv4-mapped IPv6 address with a prefix shorter than /96, so it covers more than IPv4 \
     addresses; write it in IPv4 notation"
)]
pub struct Unclear(pub IpNet);

impl Guard {
    /// Creates a guard that allows public addresses and these networks.
    pub fn new(allowed: Vec<IpNet>) -> Result<Self, Unclear> {
        Ok(Self {
            refused: Vec::new(),
            allowed: canonical(allowed)?,
        })
    }

    /// Blocks these networks, even where they would otherwise be allowed.
    pub fn refusing(self, refused: Vec<IpNet>) -> Result<Self, Unclear> {
        let refused = canonical(refused)?;
        Ok(Self { refused, ..self })
    }

    /// Checks whether connecting to `address` is allowed.
    pub fn check(&self, address: IpAddr) -> Result<(), Refused> {
        // The kernel routes an IPv4-mapped address (`::ffff:a.b.c.d`) to the IPv4 host.
        let meant = address.to_canonical();
        let leads_to = match meant {
            IpAddr::V4(_) => None,
            IpAddr::V6(meant) => translated(meant),
        };
        let is_in = |networks: &[IpNet]| {
            networks.iter().any(|network| {
                network.contains(&meant)
                    || leads_to.is_some_and(|address| network.contains(&IpAddr::V4(address)))
            })
        };
        if is_in(&self.refused) {
            return Err(Refused::Listed(address));
        }
        if is_in(&self.allowed) {
            return Ok(());
        }
        let words = match (meant, leads_to) {
            (IpAddr::V4(meant), _) | (IpAddr::V6(_), Some(meant)) => not_public_v4(meant),
            (IpAddr::V6(meant), None) => not_public_v6(meant),
        };
        match words {
            None => Ok(()),
            Some(words) => Err(Refused::NotPublic {
                address,
                what: What { words, leads_to },
            }),
        }
    }
}

/// Returns the IPv4 address that a NAT64 or 6to4 address is forwarded to.
fn translated(address: Ipv6Addr) -> Option<Ipv4Addr> {
    let [.., a, b, c, d] = address.octets();
    if NAT64.iter().any(|prefix| prefix.contains(&address)) {
        return Some(Ipv4Addr::new(a, b, c, d));
    }
    let [_, _, a, b, c, d, ..] = address.octets();
    SIX_TO_FOUR.contains(&address).then(|| Ipv4Addr::new(a, b, c, d))
}

/// The NAT64 prefixes whose addresses end in the IPv4 address (RFC 6052 and RFC 8215). The rest of `64:ff9b:1::/48` is
/// treated as not public, because only the operator knows where the IPv4 address is embedded there.
const NAT64: [Ipv6Net; 2] = [v6([0x0064, 0xff9b, 0], 96), v6([0x0064, 0xff9b, 1], 96)];
/// The 6to4 prefix. Its addresses are tunnelled to the IPv4 address that follows the prefix (RFC 3056).
const SIX_TO_FOUR: Ipv6Net = v6([0x2002, 0, 0], 16);

/// Converts IPv4-mapped networks to IPv4. Addresses are checked in that form, so a mapped network would never match.
fn canonical(networks: Vec<IpNet>) -> Result<Vec<IpNet>, Unclear> {
    let canonical = |network: IpNet| {
        let IpNet::V6(v6) = network else {
            return Ok(network);
        };
        let Some(address) = v6.addr().to_ipv4_mapped() else {
            return Ok(network);
        };
        let prefix = v6
            .prefix_len()
            .checked_sub(MAPPED_PREFIX)
            .ok_or(Unclear(network))?;
        let v4 = Ipv4Net::new(address, prefix).map_err(|_| Unclear(network))?;
        Ok(v4.into())
    };
    networks.into_iter().map(canonical).collect()
}

/// The number of bits before the IPv4 address in `::ffff:a.b.c.d`.
const MAPPED_PREFIX: u8 = 96;

/// The IPv4 networks that are not public: IANA's special-purpose registry, and addresses that cloud providers reserve.
const NOT_PUBLIC_V4: &[(Ipv4Net, &str)] = &[
    (v4(0, 0, 0, 0, 8), "this network"),
    (v4(10, 0, 0, 0, 8), "private"),
    (v4(100, 64, 0, 0, 10), "carrier-grade NAT"),
    (v4(127, 0, 0, 0, 8), "loopback"),
    (v4(168, 63, 129, 16, 32), "cloud platform services"),
    (v4(169, 254, 0, 0, 16), "link-local, cloud metadata"),
    (v4(172, 16, 0, 0, 12), "private"),
    (v4(192, 0, 0, 0, 24), "protocol assignments"),
    (v4(192, 0, 2, 0, 24), "documentation"),
    (v4(192, 88, 99, 0, 24), "6to4 relay"),
    (v4(192, 168, 0, 0, 16), "private"),
    (v4(198, 18, 0, 0, 15), "benchmarks"),
    (v4(198, 51, 100, 0, 24), "documentation"),
    (v4(203, 0, 113, 0, 24), "documentation"),
    (v4(224, 0, 0, 0, 4), "multicast"),
    (v4(240, 0, 0, 0, 4), "reserved, broadcast"),
];

/// An IPv6 address is public only if it is global unicast and is not in `NOT_PUBLIC_V6`.
const GLOBAL_UNICAST_V6: Ipv6Net = v6([0x2000, 0, 0], 3);
const NOT_PUBLIC_V6: &[(Ipv6Net, &str)] = &[
    (v6([0x2001, 0, 0], 23), "protocol assignments, Teredo"),
    (v6([0x2001, 0x0db8, 0], 32), "documentation"),
    (v6([0x3fff, 0, 0], 20), "documentation"),
];
/// Names for some networks outside global unicast, for error messages. Unlisted ones are blocked too.
const NAMED_V6: &[(Ipv6Net, &str)] = &[
    (v6([0x0064, 0xff9b, 1], 48), "local-use NAT64"),
    (v6([0x0100, 0, 0], 64), "discard"),
    (v6([0xfc00, 0, 0], 7), "private, cloud metadata"),
    (v6([0xfe80, 0, 0], 10), "link-local"),
    (v6([0xfec0, 0, 0], 10), "site-local"),
    (v6([0xff00, 0, 0], 8), "multicast"),
];

fn not_public_v4(address: Ipv4Addr) -> Option<&'static str> {
    let mut listed = NOT_PUBLIC_V4.iter();
    listed
        .find(|(network, _)| network.contains(&address))
        .map(|(_, what)| *what)
}

fn not_public_v6(address: Ipv6Addr) -> Option<&'static str> {
    let of = |list: &[(Ipv6Net, &'static str)]| {
        let mut listed = list.iter();
        listed
            .find(|(network, _)| network.contains(&address))
            .map(|(_, what)| *what)
    };
    if GLOBAL_UNICAST_V6.contains(&address) {
        of(NOT_PUBLIC_V6)
    } else if address.is_loopback() {
        Some("loopback")
    } else {
        Some(of(NAMED_V6).unwrap_or("not global unicast"))
    }
}

const fn v4(a: u8, b: u8, c: u8, d: u8, prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix)
}

const fn v6(head: [u16; 3], prefix: u8) -> Ipv6Net {
    let [a, b, c] = head;
    Ipv6Net::new_assert(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0), prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_addresses_are_allowed() {
        let guard = Guard::default();
        for public in [
            "1.1.1.1",
            "8.8.8.8",
            "100.63.255.255",
            "100.128.0.1",
            "172.15.0.1",
            "172.32.0.1",
            "192.0.1.1",
            "198.17.255.255",
            "198.20.0.1",
            "223.255.255.255",
            "2606:4700::1111",
            "2a00:1450:4001:82a::200e",
            "2001:200::1",
            "::ffff:1.1.1.1",
            "64:ff9b::1.1.1.1",
            "64:ff9b:1::1.1.1.1",
            "2002:101:101::1",
        ] {
            assert_eq!(guard.check(public.parse().unwrap()), Ok(()), "{public}");
        }
    }

    #[test]
    fn everything_else_is_refused_by_name() {
        let guard = Guard::default();
        for (address, what) in [
            ("0.0.0.0", "this network"),
            ("10.1.2.3", "private"),
            ("100.100.100.200", "carrier-grade NAT"),
            ("127.0.0.1", "loopback"),
            ("127.255.255.255", "loopback"),
            ("168.63.129.16", "cloud platform services"),
            ("169.254.169.254", "link-local, cloud metadata"),
            ("172.31.255.255", "private"),
            ("192.0.0.192", "protocol assignments"),
            ("192.0.2.1", "documentation"),
            ("192.88.99.1", "6to4 relay"),
            ("192.168.1.1", "private"),
            ("198.19.0.1", "benchmarks"),
            ("198.51.100.1", "documentation"),
            ("203.0.113.1", "documentation"),
            ("239.1.1.1", "multicast"),
            ("255.255.255.255", "reserved, broadcast"),
            ("::", "not global unicast"),
            ("::1", "loopback"),
            ("::ffff:127.0.0.1", "loopback"),
            ("::ffff:10.0.0.1", "private"),
            ("::ffff:169.254.169.254", "link-local, cloud metadata"),
            ("::127.0.0.1", "not global unicast"),
            ("::8.8.8.8", "not global unicast"),
            ("64:ff9b::127.0.0.1", "it leads to 127.0.0.1: loopback"),
            ("64:ff9b:1::10.0.0.1", "it leads to 10.0.0.1: private"),
            ("64:ff9b:1:808:8:800::", "local-use NAT64"),
            ("64:ff9b:1:1::8.8.8.8", "local-use NAT64"),
            ("64:ff9b:2::8.8.8.8", "not global unicast"),
            ("100::1", "discard"),
            ("2001::1", "protocol assignments, Teredo"),
            ("2001:0:808:808::f7f7:f7f7", "protocol assignments, Teredo"),
            ("2001:db8::1", "documentation"),
            ("2002:7f00:1::", "it leads to 127.0.0.1: loopback"),
            (
                "2002:a9fe:a9fe::808:808",
                "it leads to 169.254.169.254: link-local, cloud metadata",
            ),
            ("3fff::1", "documentation"),
            ("5f00::1", "not global unicast"),
            ("fd00:ec2::254", "private, cloud metadata"),
            ("fe80::1", "link-local"),
            ("fec0::1", "site-local"),
            ("ff02::1", "multicast"),
        ] {
            let refused = guard.check(address.parse().unwrap()).unwrap_err().to_string();
            let said = format!("is not a public address ({what}) and is not in allowed_networks");
            assert!(refused.ends_with(&said), "{refused}");
        }
    }

    fn networks(texts: &[&str]) -> Vec<IpNet> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn allowing(texts: &[&str]) -> Result<Guard, Unclear> {
        Guard::new(networks(texts))
    }

    #[test]
    fn a_refused_network_is_refused_whoever_allows_it_and_however_it_is_reached() {
        let refused = networks(&[
            "2a00:1450::/32",
            "8.8.0.0/16",
            "10.0.0.0/24",
            "::ffff:9.9.9.9/128",
        ]);
        let allowing = allowing(&["10.0.0.0/8", "2a00:1450:4001::/48"]).unwrap();
        let guard = allowing.refusing(refused).unwrap();

        for refused in [
            "2a00:1450:4001:82a::200e",
            "8.8.8.8",
            "::ffff:8.8.8.8",
            "64:ff9b::8.8.8.8",
            "64:ff9b:1::8.8.8.8",
            "2002:808:808::1",
            "9.9.9.9",
            "10.0.0.1",
        ] {
            let refused = refused.parse().unwrap();
            assert_eq!(guard.check(refused), Err(Refused::Listed(refused)));
        }
        for open in ["2606:4700::1111", "8.9.0.1", "64:ff9b::8.9.0.1", "10.0.1.1"] {
            assert_eq!(guard.check(open.parse().unwrap()), Ok(()), "{open}");
        }
        assert!(guard.check("127.0.0.1".parse().unwrap()).is_err());
    }

    #[test]
    fn a_translator_with_its_own_prefix_is_opened_without_the_private_networks_behind_it() {
        let guard = allowing(&["64:ff9b:1:64::/96"]).unwrap();
        let guard = guard.refusing(networks(&["64:ff9b:1:64::10.0.0.0/104"])).unwrap();

        assert_eq!(guard.check("64:ff9b:1:64::8.8.8.8".parse().unwrap()), Ok(()));
        assert!(guard.check("64:ff9b:1:64::10.1.2.3".parse().unwrap()).is_err());
    }

    #[test]
    fn an_allowed_network_opens_itself_and_nothing_else() {
        let guard = allowing(&["127.0.0.0/8", "fd00::/8"]).unwrap();

        assert_eq!(guard.check("127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("::ffff:127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("64:ff9b::127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("fd12::1".parse().unwrap()), Ok(()));
        assert!(guard.check("::1".parse().unwrap()).is_err());
        assert!(guard.check("10.0.0.1".parse().unwrap()).is_err());
    }

    #[test]
    fn an_allowed_ipv4_network_in_ipv6s_clothes_opens_the_ipv4_network() {
        let guard = allowing(&["::ffff:10.1.0.0/112"]).unwrap();

        assert_eq!(guard.check("10.1.2.3".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("::ffff:10.1.2.3".parse().unwrap()), Ok(()));
        assert!(guard.check("10.2.0.1".parse().unwrap()).is_err());
        assert!(guard.check("::1".parse().unwrap()).is_err());
    }

    #[test]
    fn a_prefix_that_leaves_the_ipv4_addresses_inside_ipv6_is_not_taken() {
        // As an IPv6 network, this is `::/8`. It would include the loopback address, but not 10.0.0.1.
        let network: IpNet = "::ffff:10.0.0.0/8".parse().unwrap();

        assert_eq!(Guard::new(vec![network]).unwrap_err(), Unclear(network));
        let refusing = Guard::default().refusing(vec![network]);
        assert_eq!(refusing.unwrap_err(), Unclear(network));
    }
}
