//! Reads and writes the memory of a tracee. As in a syscall, a bad address results in `EFAULT`.

use super::{Failure, Tracee, from_libc};
use bytemuck::Pod;
use rustix::io::Errno;
use std::marker::PhantomData;

const PAGE: u64 = 4096;
/// The maximum number of bytes that one syscall transfers (`MAX_RW_COUNT`).
const TRANSFER_MAX: usize = 0x7fff_f000;

/// A pointer to a `T` in a tracee's address space.
#[derive(Debug)]
pub(crate) struct Ptr<T>(u64, PhantomData<T>);

pub(crate) type Address = Ptr<u8>;

impl<T> Clone for Ptr<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Ptr<T> {}

impl<T> Ptr<T> {
    pub(crate) const NULL: Ptr<T> = Ptr(0, PhantomData);

    pub(crate) fn new(address: u64) -> Ptr<T> {
        Ptr(address, PhantomData)
    }

    pub(crate) fn raw(self) -> u64 {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn cast<U>(self) -> Ptr<U> {
        Ptr::new(self.0)
    }

    /// Returns the pointer to the element at `index` of an array.
    pub(crate) fn at(self, index: usize) -> Ptr<T> {
        Ptr::new(self.0.wrapping_add((index * size_of::<T>()) as u64))
    }
}

/// Defines a struct of the syscall ABI. The fields must leave no implicit padding.
macro_rules! plain_struct {
    ($(#[$meta:meta])* $vis:vis struct $name:ident { $($field:ident: $type:ty),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug)]
        #[repr(C)]
        $vis struct $name { $($vis $field: $type),* }

        const _: () = {
            const fn size<T: bytemuck::Pod>() -> usize {
                size_of::<T>()
            }
            assert!(size_of::<$name>() == 0 $(+ size::<$type>())*);
        };
        #[allow(unsafe_code, reason = "all fields are Pod, and there is no padding")]
        unsafe impl bytemuck::Zeroable for $name {}
        #[allow(unsafe_code, reason = "all fields are Pod, and there is no padding")]
        unsafe impl bytemuck::Pod for $name {}
    };
}
pub(crate) use plain_struct;

/// A tracee's buffers for one read or write. Each is an address and a length, as in `struct iovec`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffers(Vec<[u64; 2]>);

impl Buffers {
    pub(crate) fn single(address: Address, length: usize) -> Buffers {
        Buffers(vec![[address.raw(), length.min(TRANSFER_MAX) as u64]])
    }

    pub(crate) fn len(&self) -> usize {
        let total = self.0.iter().fold(0_u64, |total, [_, length]| total.saturating_add(*length));
        (total as usize).min(TRANSFER_MAX)
    }

    /// Whether every buffer that is not empty starts and ends at a multiple of `alignment`.
    pub(crate) fn is_aligned(&self, alignment: u64) -> bool {
        self.after(0).iter().flatten().all(|value| value.is_multiple_of(alignment))
    }

    fn after(&self, skip: usize) -> Vec<[u64; 2]> {
        let mut skip = skip as u64;
        let rest = self.0.iter().filter_map(|[address, length]| {
            let skipped = skip.min(*length);
            skip -= skipped;
            (skipped < *length).then_some([address + skipped, length - skipped])
        });
        rest.collect()
    }
}

impl Tracee {
    /// Calls `process_vm_readv` or `process_vm_writev`, and returns the number of bytes
    /// transferred.
    ///
    /// # Safety
    ///
    /// `local` must be the address and length of a buffer, which `process_vm_readv` may overwrite.
    #[expect(unsafe_code, reason = "callers pass a local buffer that is valid for the direction")]
    unsafe fn transfer(
        &self,
        call: i64,
        local: [u64; 2],
        remote: &[[u64; 2]],
    ) -> Result<usize, Failure> {
        if local[1] == 0 {
            return Ok(0);
        }
        let (tid, local, count) = (self.host_tid, &raw const local, remote.len());
        let result =
            unsafe { libc::syscall(call, tid, local, 1_usize, remote.as_ptr(), count, 0_usize) };
        match from_libc(result) {
            Ok(count) => Ok(count as usize),
            Err(Errno::SRCH) => Err(Failure::Gone(None)),
            Err(_) => Err(Errno::FAULT.into()),
        }
    }

    #[expect(unsafe_code, reason = "`local` describes `into`, which is writable")]
    pub(crate) fn read_into(&self, remote: &[[u64; 2]], into: &mut [u8]) -> Result<(), Failure> {
        let local = [into.as_mut_ptr() as u64, into.len() as u64];
        let count = unsafe { self.transfer(libc::SYS_process_vm_readv, local, remote) }?;
        if count == into.len() { Ok(()) } else { Err(Errno::FAULT.into()) }
    }

    #[expect(unsafe_code, reason = "`local` describes `bytes`, which is only read")]
    fn write_from(&self, remote: &[[u64; 2]], bytes: &[u8]) -> Result<(), Failure> {
        let local = [bytes.as_ptr() as u64, bytes.len() as u64];
        let count = unsafe { self.transfer(libc::SYS_process_vm_writev, local, remote) }?;
        if count == bytes.len() { Ok(()) } else { Err(Errno::FAULT.into()) }
    }

    pub(crate) fn read<T: Pod>(&self, from: Ptr<T>) -> Result<T, Failure> {
        let mut value = T::zeroed();
        self.read_into(&[[from.0, size_of::<T>() as u64]], bytemuck::bytes_of_mut(&mut value))?;
        Ok(value)
    }

    /// Reads a value from the tracee, or returns `None` if the pointer is null.
    pub(crate) fn read_optional<T: Pod>(&self, from: Ptr<T>) -> Result<Option<T>, Failure> {
        if from.is_null() { Ok(None) } else { self.read(from).map(Some) }
    }

    /// Reads an array from the tracee. The caller must limit `count`, which determines the size of
    /// an allocation.
    pub(crate) fn read_array<T: Pod>(&self, from: Ptr<T>, count: usize) -> Result<Vec<T>, Failure> {
        let mut values = vec![T::zeroed(); count];
        let bytes: &mut [u8] = bytemuck::cast_slice_mut(&mut values);
        self.read_into(&[[from.0, bytes.len() as u64]], bytes)?;
        Ok(values)
    }

    pub(crate) fn write<T: Pod>(&self, to: Ptr<T>, value: &T) -> Result<(), Failure> {
        self.write_array(to, std::slice::from_ref(value))
    }

    /// Writes a value to the tracee, unless the pointer is null.
    pub(crate) fn write_optional<T: Pod>(&self, to: Ptr<T>, value: &T) -> Result<(), Failure> {
        if to.is_null() { Ok(()) } else { self.write(to, value) }
    }

    pub(crate) fn write_array<T: Pod>(&self, to: Ptr<T>, values: &[T]) -> Result<(), Failure> {
        let bytes: &[u8] = bytemuck::cast_slice(values);
        self.write_from(&[[to.0, bytes.len() as u64]], bytes)
    }

    /// Reads a NUL-terminated string of less than `PATH_MAX` bytes, and returns it without the NUL.
    pub(crate) fn read_string(&self, from: Address) -> Result<Vec<u8>, Failure> {
        let mut string = Vec::new();
        while string.len() < libc::PATH_MAX as usize {
            let at = from.at(string.len());
            let chunk = self.read_array(at, (PAGE - at.0 % PAGE).min(256) as usize)?;
            let end = chunk.iter().position(|byte| *byte == 0);
            string.extend_from_slice(&chunk[..end.unwrap_or(chunk.len())]);
            if end.is_some() {
                return Ok(string);
            }
        }
        Err(Errno::NAMETOOLONG.into())
    }

    /// Reads an array of `struct iovec`.
    pub(crate) fn read_buffers(&self, from: Address, count: usize) -> Result<Buffers, Failure> {
        if count > libc::UIO_MAXIOV as usize {
            return Err(Errno::INVAL.into());
        }
        Ok(Buffers(self.read_array(from.cast(), count)?))
    }

    /// Reads at most `limit` bytes from the tracee's buffers, starting at byte offset `skip`.
    pub(crate) fn gather(
        &self,
        from: &Buffers,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<u8>, Failure> {
        let mut bytes = vec![0; from.len().saturating_sub(skip).min(limit)];
        self.read_into(&from.after(skip), &mut bytes)?;
        Ok(bytes)
    }

    /// Writes `bytes` to the tracee's buffers, starting at byte offset `skip`. Fails with `EFAULT`
    /// if the bytes do not fit.
    pub(crate) fn scatter(&self, to: &Buffers, skip: usize, bytes: &[u8]) -> Result<(), Failure> {
        self.write_from(&to.after(skip), bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipping_crosses_buffers_and_drops_empty_ones() {
        let buffers = Buffers(vec![[100, 4], [200, 0], [300, 6]]);
        assert_eq!(buffers.len(), 10);
        assert_eq!(buffers.after(1), [[101, 3], [300, 6]]);
        assert_eq!(buffers.after(4), [[300, 6]]);
        assert!(buffers.after(10).is_empty());
    }
}
