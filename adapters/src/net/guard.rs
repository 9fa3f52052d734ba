//! Decides which addresses outbound connections may use. Public addresses and those in `allowed_networks` are allowed,
//! unless they are in `refused_networks`. The guard checks the resolved address that the connection then uses, as well
//! as IP literals in URLs, so neither a host name nor a DNS change can point a destination at the internal network.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// The address guard, with the networks that the configuration blocks and allows.
#[derive(Clone, Debug, Default)]
pub struct AddressGuard {
    blocked: Vec<IpNet>,
    allowed: Vec<IpNet>,
}

/// Why connecting to an address is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockedAddress {
    /// The configuration blocks the address's network.
    #[error("{0} is in refused_networks")]
    Listed(IpAddr),
    /// The address is not public, and the configuration does not allow its network.
    #[error("{address} is not a public address ({category}) and is not in allowed_networks")]
    NotPublic {
        /// The address.
        address: IpAddr,
        /// The category of the address, such as loopback.
        category: AddressCategory,
    },
}

/// A description of a non-public address, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressCategory {
    description: &'static str,
    /// The IPv4 address to which a NAT64 gateway or 6to4 tunnel forwards this IPv6 address.
    translates_to: Option<Ipv4Addr>,
}

impl fmt::Display for AddressCategory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(address) = self.translates_to {
            write!(f, "it leads to {address}: ")?;
        }
        f.write_str(self.description)
    }
}

/// An IPv4-mapped network whose prefix is shorter than 96 bits, which is almost certainly a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "network {0} is an IPv4-mapped IPv6 address with a prefix shorter than /96, so it covers more than IPv4 \
     addresses; write it in IPv4 notation"
)]
pub struct AmbiguousNetwork(pub IpNet);

impl AddressGuard {
    /// Creates a guard that allows public addresses and these networks.
    pub fn new(allowed: Vec<IpNet>) -> Result<Self, AmbiguousNetwork> {
        Ok(Self {
            blocked: Vec::new(),
            allowed: canonicalize_networks(allowed)?,
        })
    }

    /// Blocks these networks, even where they would otherwise be allowed.
    pub fn with_blocked_networks(self, blocked: Vec<IpNet>) -> Result<Self, AmbiguousNetwork> {
        let blocked = canonicalize_networks(blocked)?;
        Ok(Self { blocked, ..self })
    }

    /// Checks whether connecting to `address` is allowed.
    pub fn check(&self, address: IpAddr) -> Result<(), BlockedAddress> {
        // The kernel routes an IPv4-mapped address (`::ffff:a.b.c.d`) to the IPv4 host.
        let canonical = address.to_canonical();
        let translates_to = match canonical {
            IpAddr::V4(_) => None,
            IpAddr::V6(canonical) => embedded_ipv4(canonical),
        };
        let is_in = |networks: &[IpNet]| {
            networks.iter().any(|network| {
                network.contains(&canonical)
                    || translates_to.is_some_and(|address| network.contains(&IpAddr::V4(address)))
            })
        };
        if is_in(&self.blocked) {
            return Err(BlockedAddress::Listed(address));
        }
        if is_in(&self.allowed) {
            return Ok(());
        }
        let description = match (canonical, translates_to) {
            (IpAddr::V4(canonical), _) | (IpAddr::V6(_), Some(canonical)) => {
                non_public_category_v4(canonical)
            }
            (IpAddr::V6(canonical), None) => non_public_category_v6(canonical),
        };
        match description {
            None => Ok(()),
            Some(description) => Err(BlockedAddress::NotPublic {
                address,
                category: AddressCategory {
                    description,
                    translates_to,
                },
            }),
        }
    }
}

/// Returns the IPv4 address that a NAT64 or 6to4 address is forwarded to.
fn embedded_ipv4(address: Ipv6Addr) -> Option<Ipv4Addr> {
    let [.., a, b, c, d] = address.octets();
    if NAT64.iter().any(|prefix| prefix.contains(&address)) {
        return Some(Ipv4Addr::new(a, b, c, d));
    }
    let [_, _, a, b, c, d, ..] = address.octets();
    SIX_TO_FOUR.contains(&address).then(|| Ipv4Addr::new(a, b, c, d))
}

/// The NAT64 prefixes whose addresses end in the IPv4 address (RFC 6052 and RFC 8215). The rest of `64:ff9b:1::/48` is
/// treated as not public, because only the operator knows where the IPv4 address is embedded there.
const NAT64: [Ipv6Net; 2] = [
    ipv6_net([0x0064, 0xff9b, 0], 96),
    ipv6_net([0x0064, 0xff9b, 1], 96),
];
/// The 6to4 prefix. Its addresses are tunnelled to the IPv4 address that follows the prefix (RFC 3056).
const SIX_TO_FOUR: Ipv6Net = ipv6_net([0x2002, 0, 0], 16);

/// Converts IPv4-mapped networks to IPv4. Addresses are checked in that form, so a mapped network would never match.
fn canonicalize_networks(networks: Vec<IpNet>) -> Result<Vec<IpNet>, AmbiguousNetwork> {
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
            .ok_or(AmbiguousNetwork(network))?;
        let v4 = Ipv4Net::new(address, prefix).map_err(|_| AmbiguousNetwork(network))?;
        Ok(v4.into())
    };
    networks.into_iter().map(canonical).collect()
}

/// The number of bits before the IPv4 address in `::ffff:a.b.c.d`.
const MAPPED_PREFIX: u8 = 96;

/// The IPv4 networks that are not public: IANA's special-purpose registry, and addresses that cloud providers reserve.
const NOT_PUBLIC_V4: &[(Ipv4Net, &str)] = &[
    (ipv4_net(0, 0, 0, 0, 8), "this network"),
    (ipv4_net(10, 0, 0, 0, 8), "private"),
    (ipv4_net(100, 64, 0, 0, 10), "carrier-grade NAT"),
    (ipv4_net(127, 0, 0, 0, 8), "loopback"),
    (ipv4_net(168, 63, 129, 16, 32), "cloud platform services"),
    (ipv4_net(169, 254, 0, 0, 16), "link-local, cloud metadata"),
    (ipv4_net(172, 16, 0, 0, 12), "private"),
    (ipv4_net(192, 0, 0, 0, 24), "protocol assignments"),
    (ipv4_net(192, 0, 2, 0, 24), "documentation"),
    (ipv4_net(192, 88, 99, 0, 24), "6to4 relay"),
    (ipv4_net(192, 168, 0, 0, 16), "private"),
    (ipv4_net(198, 18, 0, 0, 15), "benchmarks"),
    (ipv4_net(198, 51, 100, 0, 24), "documentation"),
    (ipv4_net(203, 0, 113, 0, 24), "documentation"),
    (ipv4_net(224, 0, 0, 0, 4), "multicast"),
    (ipv4_net(240, 0, 0, 0, 4), "reserved, broadcast"),
];

/// An IPv6 address is public only if it is global unicast and is not in `NOT_PUBLIC_V6`.
const GLOBAL_UNICAST_V6: Ipv6Net = ipv6_net([0x2000, 0, 0], 3);
const NOT_PUBLIC_V6: &[(Ipv6Net, &str)] = &[
    (ipv6_net([0x2001, 0, 0], 23), "protocol assignments, Teredo"),
    (ipv6_net([0x2001, 0x0db8, 0], 32), "documentation"),
    (ipv6_net([0x3fff, 0, 0], 20), "documentation"),
];
/// Names for some networks outside global unicast, for error messages. Unlisted ones are blocked too.
const NAMED_V6: &[(Ipv6Net, &str)] = &[
    (ipv6_net([0x0064, 0xff9b, 1], 48), "local-use NAT64"),
    (ipv6_net([0x0100, 0, 0], 64), "discard"),
    (ipv6_net([0xfc00, 0, 0], 7), "private, cloud metadata"),
    (ipv6_net([0xfe80, 0, 0], 10), "link-local"),
    (ipv6_net([0xfec0, 0, 0], 10), "site-local"),
    (ipv6_net([0xff00, 0, 0], 8), "multicast"),
];

fn non_public_category_v4(address: Ipv4Addr) -> Option<&'static str> {
    let mut listed = NOT_PUBLIC_V4.iter();
    listed
        .find(|(network, _)| network.contains(&address))
        .map(|(_, category)| *category)
}

fn non_public_category_v6(address: Ipv6Addr) -> Option<&'static str> {
    let find_in = |list: &[(Ipv6Net, &'static str)]| {
        let mut listed = list.iter();
        listed
            .find(|(network, _)| network.contains(&address))
            .map(|(_, category)| *category)
    };
    if GLOBAL_UNICAST_V6.contains(&address) {
        find_in(NOT_PUBLIC_V6)
    } else if address.is_loopback() {
        Some("loopback")
    } else {
        Some(find_in(NAMED_V6).unwrap_or("not global unicast"))
    }
}

const fn ipv4_net(a: u8, b: u8, c: u8, d: u8, prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix)
}

const fn ipv6_net(head: [u16; 3], prefix: u8) -> Ipv6Net {
    let [a, b, c] = head;
    Ipv6Net::new_assert(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0), prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_addresses_are_allowed() {
        let guard = AddressGuard::default();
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
    fn blocks_non_public_addresses_by_category() {
        let guard = AddressGuard::default();
        for (address, category) in [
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
            let rejected = guard.check(address.parse().unwrap()).unwrap_err().to_string();
            let expected = format!("is not a public address ({category}) and is not in allowed_networks");
            assert!(rejected.ends_with(&expected), "{rejected}");
        }
    }

    fn parse_networks(texts: &[&str]) -> Vec<IpNet> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn guard_allowing(texts: &[&str]) -> Result<AddressGuard, AmbiguousNetwork> {
        AddressGuard::new(parse_networks(texts))
    }

    #[test]
    fn blocked_network_overrides_allow_list() {
        let rejected = parse_networks(&[
            "2a00:1450::/32",
            "8.8.0.0/16",
            "10.0.0.0/24",
            "::ffff:9.9.9.9/128",
        ]);
        let allowing = guard_allowing(&["10.0.0.0/8", "2a00:1450:4001::/48"]).unwrap();
        let guard = allowing.with_blocked_networks(rejected).unwrap();

        for rejected in [
            "2a00:1450:4001:82a::200e",
            "8.8.8.8",
            "::ffff:8.8.8.8",
            "64:ff9b::8.8.8.8",
            "64:ff9b:1::8.8.8.8",
            "2002:808:808::1",
            "9.9.9.9",
            "10.0.0.1",
        ] {
            let rejected = rejected.parse().unwrap();
            assert_eq!(guard.check(rejected), Err(BlockedAddress::Listed(rejected)));
        }
        for open in ["2606:4700::1111", "8.9.0.1", "64:ff9b::8.9.0.1", "10.0.1.1"] {
            assert_eq!(guard.check(open.parse().unwrap()), Ok(()), "{open}");
        }
        assert!(guard.check("127.0.0.1".parse().unwrap()).is_err());
    }

    #[test]
    fn allowed_nat64_prefix_excludes_private_ipv4() {
        let guard = guard_allowing(&["64:ff9b:1:64::/96"]).unwrap();
        let guard = guard
            .with_blocked_networks(parse_networks(&["64:ff9b:1:64::10.0.0.0/104"]))
            .unwrap();

        assert_eq!(guard.check("64:ff9b:1:64::8.8.8.8".parse().unwrap()), Ok(()));
        assert!(guard.check("64:ff9b:1:64::10.1.2.3".parse().unwrap()).is_err());
    }

    #[test]
    fn allow_list_permits_only_listed_network() {
        let guard = guard_allowing(&["127.0.0.0/8", "fd00::/8"]).unwrap();

        assert_eq!(guard.check("127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("::ffff:127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("64:ff9b::127.0.0.1".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("fd12::1".parse().unwrap()), Ok(()));
        assert!(guard.check("::1".parse().unwrap()).is_err());
        assert!(guard.check("10.0.0.1".parse().unwrap()).is_err());
    }

    #[test]
    fn ipv4_mapped_network_allows_ipv4() {
        let guard = guard_allowing(&["::ffff:10.1.0.0/112"]).unwrap();

        assert_eq!(guard.check("10.1.2.3".parse().unwrap()), Ok(()));
        assert_eq!(guard.check("::ffff:10.1.2.3".parse().unwrap()), Ok(()));
        assert!(guard.check("10.2.0.1".parse().unwrap()).is_err());
        assert!(guard.check("::1".parse().unwrap()).is_err());
    }

    #[test]
    fn rejects_short_ipv4_mapped_prefix() {
        // As an IPv6 network, this is `::/8`. It would include the loopback address, but not 10.0.0.1.
        let network: IpNet = "::ffff:10.0.0.0/8".parse().unwrap();

        assert_eq!(
            AddressGuard::new(vec![network]).unwrap_err(),
            AmbiguousNetwork(network)
        );
        let blocking = AddressGuard::default().with_blocked_networks(vec![network]);
        assert_eq!(blocking.unwrap_err(), AmbiguousNetwork(network));
    }
}
