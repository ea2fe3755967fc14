//! [`HostRange`]: the client addresses that the host of an ACL names, one or a range in CIDR notation (KIP-1276).
//!
//! A range is read as leniently as Apache Kafka reads it: a DENY that its controller has stored must apply here, too.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Addresses that begin with the same bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostRange {
    address: IpAddr,
    prefix_bits: u32,
}

/// Why a text is no range in CIDR notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CidrError {
    /// The part before the slash.
    #[error("it does not begin with an IPv4 or IPv6 address")]
    Address,
    /// The part after the slash.
    #[error("the prefix length must be between 0 and {0}")]
    PrefixLength(u32),
}

impl HostRange {
    /// The addresses of an ACL's host other than `*`; `None` if it matches no client, like the name of a host. A single
    /// address can have any spelling, as from Kafka 4.4.1.
    #[must_use]
    pub fn of_acl(host: &str) -> Option<Self> {
        if host.contains('/') {
            return Self::from_cidr(host).ok();
        }
        single_address(host).map(|address| Self { address, prefix_bits: width(address) })
    }

    /// An address in the range.
    #[doc(hidden)]
    #[must_use]
    pub fn address(self) -> IpAddr {
        self.address
    }

    /// Reads a range such as `10.0.0.0/8` or `2001:db8::/32`. Bits after the prefix do not count.
    ///
    /// # Errors
    /// Which part is wrong.
    pub fn from_cidr(text: &str) -> Result<Self, CidrError> {
        let (address, length) = text.split_once('/').unwrap_or((text, ""));
        let (address, length) = if address.contains(':') {
            (ipv6_of_range(address).map(IpAddr::from), length.parse::<i32>().ok().and_then(|n| u32::try_from(n).ok()))
        } else {
            (ipv4(address, 3).map(IpAddr::from), digits(length, 2))
        };
        let address = address.ok_or(CidrError::Address)?;
        let prefix_bits = length.filter(|bits| *bits <= width(address));
        Ok(Self { address, prefix_bits: prefix_bits.ok_or(CidrError::PrefixLength(width(address)))? })
    }

    /// Whether a client's address is in the range. No IPv4 address is in a range of IPv6.
    #[must_use]
    pub fn contains(self, client: IpAddr) -> bool {
        let common_bits = match (self.address, client.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(client)) => (own.to_bits() ^ client.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(client)) => (own.to_bits() ^ client.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_bits
    }

    /// Whether all addresses of `other` are in the range. Two ranges are disjoint unless one includes the other.
    #[doc(hidden)]
    #[must_use]
    pub fn includes(self, other: Self) -> bool {
        self.prefix_bits <= other.prefix_bits && self.contains(other.address)
    }
}

/// An address as Java writes it (`InetAddress.getHostAddress`): IPv6 with all eight groups.
#[must_use]
pub fn host_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// Java's spelling of an ACL's host, if the host is a single address with another spelling. Kafka 4.4.0 and most
/// earlier releases compare the text, so that such a host matches no client there.
#[doc(hidden)]
#[must_use]
pub fn respelled(host: &str) -> Option<String> {
    single_address(host).map(host_address).filter(|spelling| spelling != host)
}

/// Leading zeros are decimal, a zone is ignored, and an IPv4-mapped address is IPv4. Brackets are not allowed.
fn single_address(host: &str) -> Option<IpAddr> {
    let is_zone = |zone: &str| !zone.is_empty() && zone.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    let without_zone = host.split_once('%').filter(|(_, zone)| is_zone(zone)).map_or(host, |(address, _)| address);
    ipv4(host, usize::MAX).map(IpAddr::from).or_else(|| Some(ipv6(without_zone)?.to_canonical()))
}

fn width(address: IpAddr) -> u32 {
    if address.is_ipv4() { Ipv4Addr::BITS } else { Ipv6Addr::BITS }
}

/// A decimal number of at most so many digits, which may begin with zeros.
fn digits(text: &str, most: usize) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= most && text.bytes().all(|byte| byte.is_ascii_digit()))
}

fn ipv4(text: &str, octet_digits: usize) -> Option<Ipv4Addr> {
    let octets: Option<Vec<u8>> =
        text.split('.').map(|octet| u8::try_from(digits(octet, octet_digits)?).ok()).collect();
    <[u8; 4]>::try_from(octets?).ok().map(Ipv4Addr::from)
}

/// Java allows any number of zeros before a group, and leading zeros in an embedded IPv4 address.
fn ipv6(text: &str) -> Option<Ipv6Addr> {
    let short = |group: &str| match u16::from_str_radix(group, 16) {
        Ok(number) if !group.starts_with('+') => format!("{number:x}"),
        _ => ipv4(group, usize::MAX).map_or_else(|| group.to_owned(), |embedded| embedded.to_string()),
    };
    text.split(':').map(short).collect::<Vec<_>>().join(":").parse().ok()
}

/// The address of a range can have brackets and a zone. An IPv4-mapped address is IPv4 in Java.
fn ipv6_of_range(text: &str) -> Option<Ipv6Addr> {
    let text = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let text = text.split_once('%').map_or(text, |(address, _zone)| address);
    ipv6(text).filter(|address| address.to_ipv4_mapped().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENTS: [&str; 8] =
        ["10.0.0.0", "10.0.0.1", "10.0.0.255", "10.0.1.1", "255.255.255.255", "::1", "2001:db8::7", "fe80::1"];

    /// A digit for each client: whether the host matches it.
    fn matched(host: &str) -> Option<String> {
        let range = HostRange::of_acl(host)?;
        Some(CLIENTS.map(|client| if range.contains(client.parse().unwrap()) { "1" } else { "0" }).concat())
    }

    /// The answers are those of Apache Kafka 4.4.
    #[test]
    fn ranges_match_as_in_apache_kafka() {
        for (hosts, clients) in [
            (&["10.0.0.0/24", "10.0.0.7/24"][..], "11100000"),
            (&["10.0.0.1/32", "10.0.0.1"], "01000000"),
            (&["10.0.0.0/31"], "11000000"),
            (&["0.0.0.0/0", "10.0.0.0/0"], "11111000"),
            (&["128.0.0.0/1"], "00001000"),
            (&["010.0.0.0/8", "10.0.0.0/08"], "11110000"),
            (&["::/0", "::/-0"], "00000111"),
            (&["::1/128", "0:0:0:0:0:0:0:1"], "00000100"),
            (
                &["2001:DB8::/32", "2001:db8::5/120", "2001:db8::/+32", "[2001:db8::]/32", "2001:00db8::/0032"],
                "00000010",
            ),
            (&["fe80::%2/10"], "00000001"),
            (&["::10.0.0.0/104"], "00000000"),
        ] {
            for host in hosts {
                assert_eq!(matched(host).as_deref(), Some(clients), "{host}");
            }
        }
    }

    #[test]
    fn what_apache_kafka_refuses_is_no_range() {
        for text in ["10.0.0/8", "10.0.0.256/8", " 10.0.0.0/8", "localhost/8", "x:y/8", "::ffff:10.0.0.0/104", "/"] {
            assert_eq!(HostRange::from_cidr(text), Err(CidrError::Address), "{text}");
        }
        for text in ["10.0.0.0/024", "10.0.0.0/+8", "10.0.0.0/33", "10.0.0.0/8 ", "10.0.0.0/", "10.0.0.0/8/8"] {
            assert_eq!(HostRange::from_cidr(text), Err(CidrError::PrefixLength(32)), "{text}");
        }
        assert_eq!(HostRange::from_cidr("2001:db8::/129"), Err(CidrError::PrefixLength(128)));
    }

    #[test]
    fn a_single_address_matches_in_any_spelling() {
        for (client, hosts) in [
            ("2001:db8::7", &["2001:db8::7", "2001:DB8:0:0:0:0:0:7", "2001:db8:0::00007", "2001:db8::0.0.0.7"][..]),
            ("10.0.0.1", &["010.0.0.1", "10.0.0.00001", "::ffff:10.0.0.1", "::FFFF:a00:1", "::ffff:010.0.0.1%2"]),
            ("fe80::1", &["fe80::1", "fe80::1%eth0", "fe80:0:0:0:0:0:0:1%2"]),
        ] {
            let spelling = host_address(client.parse().unwrap());
            assert_eq!((matched(&spelling).unwrap().matches('1').count(), respelled(&spelling)), (1, None));
            for host in hosts {
                assert_eq!((matched(host), respelled(host)), (matched(&spelling), Some(spelling.clone())), "{host}");
            }
        }
        for host in ["localhost", "", "[::1]", "::1%", "::1%a b", "::+1", "10.0.0.1%2", "10.1", "10.0.0.256", " ::1"] {
            assert_eq!((matched(host), respelled(host)), (None, None), "{host}");
        }
    }

    #[test]
    fn an_ipv4_client_of_an_ipv6_socket_is_in_its_ipv4_range() {
        let client = "::ffff:10.1.2.3".parse().unwrap();
        assert_eq!(
            ["10.0.0.0/8", "::/0"].map(|cidr| HostRange::from_cidr(cidr).unwrap().contains(client)),
            [true, false]
        );
    }
}
