//! Reads that bypass the page cache: they return what the device has, and neither add nor evict cached pages.

use std::io;
use std::path::Path;

use super::fs::{File, retry};

/// `O_DIRECT` requires that the address, the position and the length of a read are multiples of the block size.
const BLOCK_BYTES: usize = 4096;
/// Maximum number of bytes that one read returns. On ext4 and XFS, a write to the same file waits for the read.
const READ_BYTES_MAX: usize = 1 << 20;

impl File {
    /// Opens an existing file so that [`Self::read_at`] bypasses the page cache, at any position and length. If the
    /// file system does not support that, reads use the cache, with the advice not to keep their pages.
    ///
    /// # Errors
    /// Errors of open(2).
    #[doc(hidden)]
    pub fn open_direct(path: impl AsRef<Path>) -> io::Result<Self> {
        let mut file = Self::open(path)?;
        file.is_direct = file.bypass_cache();
        Ok(file)
    }

    /// Returns whether reads must be aligned from now on.
    #[cfg(target_os = "linux")]
    fn bypass_cache(&self) -> bool {
        // Some file systems accept the flag and use the cache anyway, so the advice is unconditional.
        let _ = rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::NoReuse);
        rustix::fs::fcntl_setfl(self, rustix::fs::OFlags::DIRECT).is_ok()
    }

    #[cfg(not(target_os = "linux"))]
    fn bypass_cache(&self) -> bool {
        #[cfg(target_os = "macos")]
        let _ = rustix::fs::fcntl_nocache(self, true);
        false
    }

    /// Reads the blocks that contain a range, and copies the range to `buf`.
    #[cold]
    pub(super) fn read_aligned_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let (skipped, wanted) = ((offset % BLOCK_BYTES as u64) as usize, buf.len().min(READ_BYTES_MAX));
        let len = (skipped + wanted).next_multiple_of(BLOCK_BYTES);
        let mut memory = vec![0_u8; len + BLOCK_BYTES];
        let padding = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
        let blocks = &mut memory[padding..padding + len];
        let mut read = || rustix::io::pread(self, &mut *blocks, offset - skipped as u64);
        let got = retry(|| match read() {
            // The device has larger blocks, or the file system rejects the flag only now.
            Err(rustix::io::Errno::INVAL) => {
                rustix::fs::fcntl_setfl(self, rustix::fs::OFlags::empty())?;
                Ok(read()?)
            }
            other => Ok(other?),
        });
        let got = got.map_err(|error| self.read_error(offset, wanted, error))?.saturating_sub(skipped).min(wanted);
        buf[..got].copy_from_slice(&blocks[skipped..skipped + got]);
        Ok(got)
    }
}
