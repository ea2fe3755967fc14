//! The cryptography of a program without the feature `tls`, with the names of `aws_lc_rs`.

/// Digests and HMACs are bytes.
pub(crate) struct Tag(Vec<u8>);

impl AsRef<[u8]> for Tag {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// A hash function.
#[derive(Clone, Copy)]
pub(crate) enum Algorithm {
    Sha256,
    Sha512,
}

pub(crate) mod digest {
    use sha2::{Digest as _, Sha256, Sha512};

    use super::{Algorithm, Tag};

    pub(crate) const SHA256: Algorithm = Algorithm::Sha256;
    pub(crate) const SHA512: Algorithm = Algorithm::Sha512;

    pub(crate) fn digest(algorithm: &Algorithm, data: &[u8]) -> Tag {
        Tag(match algorithm {
            Algorithm::Sha256 => Sha256::digest(data).to_vec(),
            Algorithm::Sha512 => Sha512::digest(data).to_vec(),
        })
    }
}

pub(crate) mod hmac {
    use hmac::{Hmac, KeyInit as _, Mac as _};
    use sha2::{Sha256, Sha512};

    use super::{Algorithm, Tag};

    pub(crate) const HMAC_SHA256: Algorithm = Algorithm::Sha256;
    pub(crate) const HMAC_SHA512: Algorithm = Algorithm::Sha512;

    /// A key with its hash function. Copies of it sign one message each.
    #[derive(Clone)]
    pub(crate) enum Key {
        Sha256(Hmac<Sha256>),
        Sha512(Hmac<Sha512>),
    }

    impl Key {
        pub(crate) fn new(algorithm: Algorithm, key: &[u8]) -> Self {
            const ANY_LENGTH: &str = "keys have any length";
            match algorithm {
                Algorithm::Sha256 => Self::Sha256(Hmac::new_from_slice(key).expect(ANY_LENGTH)),
                Algorithm::Sha512 => Self::Sha512(Hmac::new_from_slice(key).expect(ANY_LENGTH)),
            }
        }
    }

    pub(crate) fn sign(key: &Key, data: &[u8]) -> Tag {
        Tag(match key.clone() {
            Key::Sha256(hmac) => hmac.chain_update(data).finalize().into_bytes().to_vec(),
            Key::Sha512(hmac) => hmac.chain_update(data).finalize().into_bytes().to_vec(),
        })
    }
}

pub(crate) mod pbkdf2 {
    use std::num::NonZeroU32;

    use hmac::Hmac;
    use sha2::{Sha256, Sha512};

    use super::Algorithm;

    pub(crate) const PBKDF2_HMAC_SHA256: Algorithm = Algorithm::Sha256;
    pub(crate) const PBKDF2_HMAC_SHA512: Algorithm = Algorithm::Sha512;

    pub(crate) fn derive(algorithm: Algorithm, iterations: NonZeroU32, salt: &[u8], secret: &[u8], out: &mut [u8]) {
        let derive = match algorithm {
            Algorithm::Sha256 => pbkdf2::pbkdf2::<Hmac<Sha256>>,
            Algorithm::Sha512 => pbkdf2::pbkdf2::<Hmac<Sha512>>,
        };
        derive(secret, salt, iterations.get(), out).expect("keys have any length");
    }
}

pub(crate) mod constant_time {
    use subtle::ConstantTimeEq as _;

    /// Two slices differ.
    #[derive(Debug)]
    pub(crate) struct Different;

    /// Compares all bytes, wherever the first difference is.
    pub(crate) fn verify_slices_are_equal(one: &[u8], other: &[u8]) -> Result<(), Different> {
        if one.ct_eq(other).into() { Ok(()) } else { Err(Different) }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use aws_lc_rs as aws;

    use super::*;

    #[test]
    fn the_results_are_those_of_aws_lc() {
        let long = vec![7; 300];
        for (key, data) in [(&b""[..], &b""[..]), (b"key", b"some data"), (&long, &long)] {
            assert_eq!(
                digest::digest(&digest::SHA256, data).as_ref(),
                aws::digest::digest(&aws::digest::SHA256, data).as_ref()
            );
            assert_eq!(
                digest::digest(&digest::SHA512, data).as_ref(),
                aws::digest::digest(&aws::digest::SHA512, data).as_ref()
            );
            let of_aws = |algorithm| aws::hmac::sign(&aws::hmac::Key::new(algorithm, key), data);
            let own = |algorithm| hmac::sign(&hmac::Key::new(algorithm, key), data);
            assert_eq!(own(hmac::HMAC_SHA256).as_ref(), of_aws(aws::hmac::HMAC_SHA256).as_ref());
            assert_eq!(own(hmac::HMAC_SHA512).as_ref(), of_aws(aws::hmac::HMAC_SHA512).as_ref());
        }
        let (iterations, mut own, mut of_aws) = (NonZeroU32::new(1000).unwrap(), [0; 32], [0; 32]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, b"salt", b"secret", &mut own);
        aws::pbkdf2::derive(aws::pbkdf2::PBKDF2_HMAC_SHA256, iterations, b"salt", b"secret", &mut of_aws);
        assert_eq!(own, of_aws);
        let (mut own, mut of_aws) = ([0; 64], [0; 64]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations, b"salt", b"secret", &mut own);
        aws::pbkdf2::derive(aws::pbkdf2::PBKDF2_HMAC_SHA512, iterations, b"salt", b"secret", &mut of_aws);
        assert_eq!(own, of_aws);
    }

    #[test]
    fn slices_are_equal_if_all_bytes_are() {
        let is_equal = |one: &[u8], other: &[u8]| constant_time::verify_slices_are_equal(one, other).is_ok();
        assert!(is_equal(b"", b"") && is_equal(b"abc", b"abc"));
        assert!(!is_equal(b"abc", b"abd") && !is_equal(b"xbc", b"abc") && !is_equal(b"abc", b"ab"));
    }
}
