//! Stores the number in a file, or in tests on the simulated disk.

#[cfg(not(test))]
pub(crate) use real::{load, save};
#[cfg(test)]
pub(crate) use simulated::{load, save};

#[cfg(not(test))]
mod real {
    use std::fs::{self, File};
    use std::io::{ErrorKind, Result};

    pub(crate) fn load() -> Result<u64> {
        match fs::read_to_string("value") {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
            text => text?.parse().map_err(std::io::Error::other),
        }
    }

    pub(crate) async fn save(value: u64, syncs: bool) -> Result<()> {
        let sync = |path| if syncs { File::open(path)?.sync_all() } else { Ok(()) };
        fs::write("value.new", value.to_string())?;
        sync("value.new")?;
        fs::rename("value.new", "value")?;
        sync(".")
    }
}

#[cfg(test)]
mod simulated {
    use squall_tokio::{sync_disk, with_disk};
    use std::io::Result;

    pub(crate) fn load() -> Result<u64> {
        Ok(with_disk(|disk| disk.slot("value").read()).unwrap_or(0))
    }

    pub(crate) async fn save(value: u64, syncs: bool) -> Result<()> {
        with_disk(|disk| disk.slot("value").write(&value));
        if syncs { sync_disk().await } else { Ok(()) }
    }
}
