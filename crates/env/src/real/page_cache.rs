//! Page cache of the operating system: asks what it has of a file, and fills it.

use std::io;

use super::fs::File;
#[cfg(target_os = "linux")]
use crate::fs::named;
use crate::fs::{fill_exactly, read_and_discard};

impl File {
    /// Asks the system to read a range in the background. This is a hint, so errors are ignored.
    pub fn will_need(&self, offset: u64, len: u64) {
        #[cfg(target_os = "linux")]
        if let Some(len) = std::num::NonZeroU64::new(len) {
            let _ = rustix::fs::fadvise(self, offset, Some(len), rustix::fs::Advice::WillNeed);
        }
        #[cfg(not(target_os = "linux"))]
        let _ = (offset, len);
    }

    /// Drops the file from the page cache, so that reads return what the device has. After a failed write, Linux keeps
    /// the pages as if they had been written.
    ///
    /// # Errors
    /// Errors of posix_fadvise(2) and fdatasync(2).
    #[doc(hidden)]
    pub fn evict(&self) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        {
            let drop_pages = || {
                let advised = rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::DontNeed);
                advised.map_err(|error| named("evict", self.path(), error.into()))
            };
            drop_pages()?;
            // Dirty pages stay, and one of them can also hold the end of a failed write.
            if self.len()?.checked_sub(1).is_some_and(|last| self.byte_is_cached(last)) {
                self.sync_data()?;
                drop_pages()?;
            }
        }
        Ok(())
    }

    /// Waits until a range is in the page cache. The range may end after the file.
    ///
    /// # Errors
    /// Errors of pread(2).
    pub fn load(&self, offset: u64, len: u64) -> io::Result<()> {
        // After an error of sendfile(2), the read either succeeds or names the cause.
        #[cfg(target_os = "linux")]
        if self.send_to_null_device(offset, len).is_ok() {
            return Ok(());
        }
        read_and_discard(offset, len, |buf, offset| self.read_at(buf, offset))
    }

    /// Makes Linux read a range without copying it. Unlike `POSIX_FADV_WILLNEED`, sendfile(2) waits for the disk.
    #[cfg(target_os = "linux")]
    fn send_to_null_device(&self, offset: u64, len: u64) -> io::Result<()> {
        use std::os::unix::fs::FileTypeExt as _;
        let null = std::fs::File::options().write(true).open("/dev/null")?;
        // A regular file of that name would keep the records.
        if !null.metadata()?.file_type().is_char_device() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let (mut at, end) = (offset, offset.saturating_add(len));
        while at < end {
            let left = usize::try_from(end - at).unwrap_or(usize::MAX);
            if super::fs::retry(|| Ok(rustix::fs::sendfile(&null, self, Some(&mut at), left)?))? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Whether a range can probably be read without waiting for the disk. Checks the middle of every MiB. Returns true
    /// if the system cannot tell.
    #[must_use]
    pub fn is_cached(&self, offset: u64, len: u64) -> bool {
        let mut middles = (0..len).step_by(PROBE_STEP).map(|at| at + (len - at).min(PROBE_STEP as u64) / 2);
        middles.all(|at| self.byte_is_cached(offset.saturating_add(at)))
    }

    /// Fills `buf` like [`crate::fs::File::read_exact_at`], but only from the page cache and with one call.
    ///
    /// # Errors
    /// `WouldBlock` if not all bytes are cached or the file is too short; errors of reading.
    pub fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        {
            let wanted = buf.len();
            let no_wait = rustix::io::ReadWriteFlags::NOWAIT;
            match rustix::io::preadv2(self, &mut [io::IoSliceMut::new(buf)], offset, no_wait) {
                Ok(got) if got == wanted => return Ok(()),
                Err(error) if lacks_no_wait(error) => {}
                Ok(_) | Err(rustix::io::Errno::AGAIN) => return Err(io::ErrorKind::WouldBlock.into()),
                Err(error) => return Err(self.read_error(offset, wanted, error.into())),
            }
        }
        fill_exactly(self.path(), buf, offset, |buf, offset| self.read_at(buf, offset))
    }

    #[cfg(target_os = "linux")]
    fn byte_is_cached(&self, offset: u64) -> bool {
        let mut byte = [0];
        let mut bufs = [io::IoSliceMut::new(&mut byte)];
        let no_wait = rustix::io::ReadWriteFlags::NOWAIT;
        rustix::io::preadv2(self, &mut bufs, offset, no_wait) != Err(rustix::io::Errno::AGAIN)
    }

    #[cfg(not(target_os = "linux"))]
    fn byte_is_cached(&self, _offset: u64) -> bool {
        true
    }
}

/// Whether an error of preadv2(2) means that `RWF_NOWAIT` is not available: the file system lacks it, Linux is older
/// than 4.14, or a filter forbids the call.
#[cfg(target_os = "linux")]
fn lacks_no_wait(error: rustix::io::Errno) -> bool {
    use rustix::io::Errno;
    matches!(error, Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::PERM)
}

/// Distance between the probes of [`File::is_cached`]. The caller has just read both ends of the range, and Linux
/// evicts the oldest pages of a log first, so gaps between two cached pages are unlikely. More probes are expensive:
/// nine of them took a tenth of the time of a 1 MiB fetch.
const PROBE_STEP: usize = 1 << 20;

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn errors_of_old_kernels_and_filters_mean_no_support() {
        use rustix::io::Errno;
        assert!([Errno::OPNOTSUPP, Errno::NOSYS, Errno::INVAL, Errno::PERM].into_iter().all(lacks_no_wait));
        assert!(![Errno::IO, Errno::AGAIN, Errno::BADF].into_iter().any(lacks_no_wait));
    }
}
