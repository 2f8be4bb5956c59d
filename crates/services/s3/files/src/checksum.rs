//! S3's checksums of files: six algorithms, over all bytes or over the checksums of the parts.

use bytes::Bytes;
use crc::{CRC_64_NVME, Crc, Table};
use prost::{Enumeration, Message};
use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512};

static NVME: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_NVME);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Algorithm {
    Crc32 = 0,
    Crc32c = 1,
    Crc64Nvme = 2,
    Sha1 = 3,
    Sha256 = 4,
    Sha512 = 5,
}

impl Algorithm {
    pub const ALL: [Algorithm; 6] = [
        Algorithm::Crc32,
        Algorithm::Crc32c,
        Algorithm::Crc64Nvme,
        Algorithm::Sha1,
        Algorithm::Sha256,
        Algorithm::Sha512,
    ];

    /// As S3 writes it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Algorithm::Crc32 => "CRC32",
            Algorithm::Crc32c => "CRC32C",
            Algorithm::Crc64Nvme => "CRC64NVME",
            Algorithm::Sha1 => "SHA1",
            Algorithm::Sha256 => "SHA256",
            Algorithm::Sha512 => "SHA512",
        }
    }

    /// The length of a checksum in bytes.
    #[must_use]
    pub fn length(self) -> usize {
        match self {
            Algorithm::Crc32 | Algorithm::Crc32c => 4,
            Algorithm::Crc64Nvme => 8,
            Algorithm::Sha1 => 20,
            Algorithm::Sha256 => 32,
            Algorithm::Sha512 => 64,
        }
    }

    /// Whether the checksum of a file follows from those of its parts.
    #[must_use]
    pub fn is_linear(self) -> bool {
        self.polynomial().is_some()
    }

    fn polynomial(self) -> Option<Polynomial> {
        match self {
            Algorithm::Crc32 => Some(Polynomial { reflected: 0xedb8_8320, width: 32 }),
            Algorithm::Crc32c => Some(Polynomial { reflected: 0x82f6_3b78, width: 32 }),
            Algorithm::Crc64Nvme => {
                Some(Polynomial { reflected: 0x9a6c_9329_ac4b_c9b5, width: 64 })
            }
            Algorithm::Sha1 | Algorithm::Sha256 | Algorithm::Sha512 => None,
        }
    }
}

/// How a multipart upload is to be summed.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Scheme {
    #[prost(enumeration = "Algorithm", tag = "1")]
    pub algorithm: i32,
    /// Over the checksums of the parts, and not over the bytes.
    #[prost(bool, tag = "2")]
    pub is_composite: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Checksum {
    #[prost(enumeration = "Algorithm", tag = "1")]
    pub algorithm: i32,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// The number of parts of a composite checksum; zero for one over the bytes.
    #[prost(uint32, tag = "3")]
    pub parts: u32,
}

impl Checksum {
    #[must_use]
    pub fn new(algorithm: Algorithm, value: impl Into<Bytes>) -> Checksum {
        Checksum { algorithm: algorithm as i32, value: value.into(), parts: 0 }
    }

    /// The checksum of a file, from the checksum and the length of each part.
    pub(crate) fn of_parts(scheme: Scheme, parts: &[(&[u8], u64)]) -> Checksum {
        let algorithm = scheme.algorithm();
        let Some(polynomial) = algorithm.polynomial().filter(|_| !scheme.is_composite) else {
            let mut hasher = Hasher::new(algorithm);
            parts.iter().for_each(|(value, _)| hasher.update(value));
            return Checksum { parts: parts.len() as u32, ..hasher.finish() };
        };
        // Most parts have the same length, and so the same factor.
        let (mut sum, mut known) = (0, (0, polynomial.shift_by(0)));
        for (value, bytes) in parts {
            if known.0 != *bytes {
                known = (*bytes, polynomial.shift_by(*bytes));
            }
            let own = value.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte));
            sum = polynomial.multiply(sum, known.1) ^ own;
        }
        Checksum::new(algorithm, sum.to_be_bytes()[8 - algorithm.length()..].to_vec())
    }
}

/// Computes a checksum over bytes that come piece by piece.
pub struct Hasher(Algorithm, State);

enum State {
    Crc32(crc32fast::Hasher),
    Crc32c(u32),
    Crc64(crc::Digest<'static, u64, Table<16>>),
    Sha(Box<Context>),
}

impl Hasher {
    #[must_use]
    pub fn new(algorithm: Algorithm) -> Hasher {
        let state = match algorithm {
            Algorithm::Crc32 => State::Crc32(crc32fast::Hasher::new()),
            Algorithm::Crc32c => State::Crc32c(0),
            Algorithm::Crc64Nvme => State::Crc64(NVME.digest()),
            Algorithm::Sha1 => State::Sha(Box::new(Context::new(&SHA1_FOR_LEGACY_USE_ONLY))),
            Algorithm::Sha256 => State::Sha(Box::new(Context::new(&SHA256))),
            Algorithm::Sha512 => State::Sha(Box::new(Context::new(&SHA512))),
        };
        Hasher(algorithm, state)
    }

    pub fn update(&mut self, bytes: &[u8]) {
        match &mut self.1 {
            State::Crc32(hasher) => hasher.update(bytes),
            State::Crc32c(sum) => *sum = crc32c::crc32c_append(*sum, bytes),
            State::Crc64(digest) => digest.update(bytes),
            State::Sha(context) => context.update(bytes),
        }
    }

    #[must_use]
    pub fn finish(self) -> Checksum {
        let value = match self.1 {
            State::Crc32(hasher) => hasher.finalize().to_be_bytes().to_vec(),
            State::Crc32c(sum) => sum.to_be_bytes().to_vec(),
            State::Crc64(digest) => digest.finalize().to_be_bytes().to_vec(),
            State::Sha(context) => context.finish().as_ref().to_vec(),
        };
        Checksum::new(self.0, value)
    }
}

/// Lower-case hexadecimal digits, as in ETags and signatures.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

/// The generator of a reflected CRC, whose highest bit is the coefficient of x⁰.
///
/// A CRC is a remainder of a division by it. So that of two texts together is the first one's times
/// x to the power of the second one's bits, plus the second one's. zlib's `crc32_combine` rests on
/// the same identity.
#[derive(Clone, Copy)]
struct Polynomial {
    reflected: u64,
    width: u32,
}

impl Polynomial {
    fn multiply(self, left: u64, mut right: u64) -> u64 {
        let mut product = 0;
        for bit in (0..self.width).rev() {
            if (left >> bit) & 1 == 1 {
                product ^= right;
            }
            right = (right >> 1) ^ if right & 1 == 1 { self.reflected } else { 0 };
        }
        product
    }

    /// x to the power of the bits in so many bytes.
    fn shift_by(self, mut bytes: u64) -> u64 {
        let one = 1 << (self.width - 1);
        let (mut power, mut square) = (one, one >> 8);
        while bytes > 0 {
            if bytes & 1 == 1 {
                power = self.multiply(power, square);
            }
            (square, bytes) = (self.multiply(square, square), bytes >> 1);
        }
        power
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(algorithm: Algorithm, bytes: &[u8]) -> Checksum {
        let mut hasher = Hasher::new(algorithm);
        bytes.chunks(4).for_each(|piece| hasher.update(piece));
        hasher.finish()
    }

    #[test]
    fn each_algorithm_gives_its_published_check_value() {
        let expected =
            ["cbf43926", "e3069283", "ae8b14860a799888", "f7c3bc1d", "15e2b0d3", "d9e6762d"];
        for (algorithm, expected) in Algorithm::ALL.into_iter().zip(expected) {
            let value = sum(algorithm, b"123456789").value;
            assert!(hex(&value).starts_with(expected), "{algorithm:?}");
            assert_eq!(value.len(), algorithm.length());
        }
    }

    #[test]
    fn combined_checksums_of_parts_equal_that_of_all_bytes() {
        let bytes: Vec<u8> = (0..1000_u32).map(|n| (n * n / 7) as u8).collect();
        for algorithm in Algorithm::ALL.into_iter().filter(|one| one.is_linear()) {
            for length in [1, 7, 256, 999, 1000] {
                let parts = bytes.chunks(length).chain([&[][..]]);
                let sums: Vec<_> = parts.map(|part| (sum(algorithm, part), part.len())).collect();
                let parts: Vec<_> =
                    sums.iter().map(|(sum, bytes)| (&sum.value[..], *bytes as u64)).collect();
                let scheme = Scheme { algorithm: algorithm as i32, is_composite: false };
                assert_eq!(Checksum::of_parts(scheme, &parts), sum(algorithm, &bytes));
            }
        }
    }
}
