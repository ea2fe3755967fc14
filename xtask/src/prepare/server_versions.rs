//! The versions of the servers that the tests take from Debian.
//!
//! Only the release series is pinned, because a security update removes the previous version from Debian's archive.

use crate::count::Count;
use crate::shell::Cmd;
use crate::strict;

/// Package name patterns, with their series in Debian 12, which the workflows use.
const SERIES: [(&str, &str); 6] = [
    ("clickhouse-common", "18.16"),
    ("krb5-kdc", "1.20"),
    ("mariadb-server-core", "10.11"),
    ("mosquitto", "2.0"),
    ("postgresql-[0-9][0-9]", "15"),
    ("redis-server", "7.0"),
];

/// Names each installed server of another series. In strict mode on Debian 12, each counts as a failure.
pub(crate) fn check(count: &mut Count) {
    const FORMAT: &str = "--showformat=${db:Status-Status} ${Package} ${source:Upstream-Version}\n";
    let system = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let fails = strict::is_enabled() && is_debian_12(&system);
    for (pattern, series) in SERIES {
        // The query fails if the server is missing, which its tests report.
        let packages = Cmd::new("dpkg-query").args(["--show", FORMAT, pattern]).output().unwrap_or_default();
        for package in outside_series(&packages, series) {
            let verdict = if fails { "FAILED" } else { "warning" };
            println!("{verdict}: {package} is installed, but {} pins version {series}", file!());
            count.failed += u64::from(fails);
        }
    }
}

/// Other systems have other series, and cannot install the pinned ones.
fn is_debian_12(os_release: &str) -> bool {
    ["ID=debian", "VERSION_ID=\"12\""].iter().all(|field| os_release.lines().any(|line| line == *field))
}

fn outside_series<'a>(packages: &'a str, series: &str) -> Vec<&'a str> {
    let installed = packages.lines().filter_map(|line| line.strip_prefix("installed "));
    installed.filter(|package| !package.contains(&format!(" {series}."))).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_debian_12_must_have_the_pinned_series() {
        assert!(super::is_debian_12("VERSION_ID=\"12\"\nID=debian\n"));
        assert!(!super::is_debian_12("VERSION_ID=\"13\"\nID=debian\n"));
        assert!(!super::is_debian_12("VERSION_ID=\"12\"\nID=other\nID_LIKE=debian\n"));
    }

    #[test]
    fn security_updates_are_accepted_and_other_series_are_not() {
        let packages = "installed a 10.1.19\ninstalled b 10.11.2\ninstalled c 110.1.0\nconfig-files d 9.0.0\n";
        assert_eq!(super::outside_series(packages, "10.1"), ["b 10.11.2", "c 110.1.0"]);
    }
}
