//! The records that both clients send.

use std::thread;
use std::time::{Duration, Instant};

const WORDS: [&str; 8] =
    ["\"order\":", "\"customer\":", "\"amount\":", "\"item\":", "true,", "null,", "\"EUR\",", "},{"];
/// Larger than a batch, so that compression finds no repeated value.
const TEXT_BYTES: usize = 4 << 20;

/// Records with a key of 8 bytes, and a value that resembles JSON.
pub struct Feed {
    text: Vec<u8>,
    key: [u8; 8],
    sent: u64,
    records: u64,
    bytes: usize,
    /// Records per second. With a rate, each value begins with the time at which it was due.
    rate: Option<u64>,
    started: Instant,
}

impl Feed {
    pub fn new(records: u64, bytes: usize, rate: Option<u64>) -> Self {
        let (mut text, mut random) = (Vec::new(), 1_u64);
        while text.len() < TEXT_BYTES + bytes {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            text.extend(WORDS[(random >> 61) as usize].bytes());
            text.extend((0..(random >> 58) % 8).map(|digit| b'0' + ((random >> (20 + 4 * digit)) % 10) as u8));
        }
        Self { text, key: [0; 8], sent: 0, records, bytes, rate, started: Instant::now() }
    }

    pub fn started(&self) -> Instant {
        self.started
    }

    /// Returns the next key and value, after sleeping until they are due.
    pub fn next_record(&mut self) -> Option<(&[u8], &[u8])> {
        if self.sent == self.records {
            return None;
        }
        let value = &mut self.text[self.sent as usize * self.bytes % TEXT_BYTES..][..self.bytes];
        if let Some(rate) = self.rate {
            // Records are due in groups, once per millisecond.
            let due = Duration::from_millis(self.sent * 1_000 / rate);
            if let Some(wait) = due.checked_sub(self.started.elapsed()) {
                thread::sleep(wait);
            }
            value[..8].copy_from_slice(&(due.as_micros() as u64).to_be_bytes());
        }
        self.key = self.sent.to_be_bytes();
        self.sent += 1;
        Some((&self.key, value))
    }
}

/// The time since a value of a feed with a rate was due.
pub fn age_in_micros(started: Instant, value: &[u8]) -> u64 {
    let due = value.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    started.elapsed().as_micros() as u64 - due
}
