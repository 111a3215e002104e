//! The user who runs a node's commands.

use super::{mounts, sys};
use crate::error::{During, Error};
use rustix::process::{Gid, Uid};
use rustix::thread::{self, CapabilitySet};
use std::fs;

/// The capability bounding set of a command, which is Docker's default. The capabilities apply only
/// within the tracer's user namespace.
const CAPABILITIES: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SYS_CHROOT)
    .union(CapabilitySet::MKNOD)
    .union(CapabilitySet::AUDIT_WRITE)
    .union(CapabilitySet::SETFCAP);

/// The owner of a file, in the tracer's user namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

/// The user and group ids that the tracer's user namespace maps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IdMapping {
    /// Every id is mapped to itself.
    Full,
    /// Only the ids of the user who started the tracer are mapped, both to 0.
    Single { uid: u32, gid: u32 },
}

impl IdMapping {
    /// Detects the id mapping. `uid` and `gid` are the tracer's ids from before it entered its user
    /// namespace.
    pub(super) fn detect(uid: u32, gid: u32) -> IdMapping {
        match fs::read("/proc/self/setgroups") {
            Ok(policy) if policy.starts_with(b"allow") => IdMapping::Full,
            _ => IdMapping::Single { uid, gid },
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct User {
    /// The value of the `USER` environment variable. It is set only if `Boot::user` selects a user
    /// who has a name.
    pub(super) name: Option<String>,
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
    id_mapping: IdMapping,
}

impl User {
    /// Looks up a user name or a numeric uid in `/etc/passwd`. NSS is not used, because a node
    /// cannot reach the host's name services.
    pub(super) fn find(id_mapping: IdMapping, wanted: Option<&str>) -> Result<User, Error> {
        let Some(wanted) = wanted else {
            let (uid, gid) = match id_mapping {
                IdMapping::Full => (0, 0),
                IdMapping::Single { uid, gid } => (uid, gid),
            };
            return Ok(User { name: None, uid, gid, groups: vec![gid], id_mapping });
        };
        let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        User::parse(id_mapping, wanted, &read("/etc/passwd"), &read("/etc/group"))
            .ok_or_else(|| Error::UnknownUser(wanted.to_owned()))
    }

    fn parse(id_mapping: IdMapping, wanted: &str, passwd: &str, group: &str) -> Option<User> {
        let mut users = passwd.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let Some(entry) = users.find(|it| it.len() > 3 && (it[0] == wanted || it[2] == wanted))
        else {
            let id = wanted.parse().ok().filter(|id| *id < u32::MAX - 1)?;
            return Some(User { name: None, uid: id, gid: id, groups: vec![id], id_mapping });
        };
        let (name, uid, gid) = (entry[0], entry[2].parse().ok()?, entry[3].parse().ok()?);
        let mut groups = vec![gid];
        for line in group.lines() {
            if let [_, _, id, members] = line.split(':').collect::<Vec<_>>()[..]
                && members.split(',').any(|member| member == name)
            {
                groups.extend(id.parse::<u32>().ok().filter(|id| *id != gid));
            }
        }
        Some(User { name: Some(name.to_owned()), uid, gid, groups, id_mapping })
    }

    /// Returns the uid and gid that the tracer passes to `chown` to give a file to this user. They
    /// are ids of the tracer's user namespace, and may differ from the ids that the node sees.
    pub(super) fn owner(&self) -> Owner {
        match self.id_mapping {
            IdMapping::Full => Owner { uid: self.uid, gid: self.gid },
            IdMapping::Single { .. } => Owner::default(),
        }
    }

    /// Switches the calling process to this user, and limits the capabilities that the process has
    /// after `execve`.
    pub(super) fn switch_to(&self) -> Result<(), Error> {
        if self.id_mapping != IdMapping::Full {
            if (self.uid, self.gid) != (0, 0) {
                sys::unshare(libc::CLONE_NEWUSER)
                    .and_then(|()| fs::write("/proc/self/uid_map", format!("{} 0 1", self.uid)))
                    .and_then(|()| fs::write("/proc/self/gid_map", format!("{} 0 1", self.gid)))
                    .map_err(|error| mounts::classify("create a nested user namespace", error))?;
            }
            return limit_capabilities();
        }
        limit_capabilities()?;
        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        let groups: Vec<Gid> = self.groups.iter().map(|id| Gid::from_raw(*id)).collect();
        thread::set_thread_groups(&groups)
            .and_then(|()| thread::set_thread_res_gid(gid, gid, gid))
            .and_then(|()| thread::set_thread_res_uid(uid, uid, uid))
            .during(format_args!("become user {}", self.uid))
    }
}

fn limit_capabilities() -> Result<(), Error> {
    for bit in 0..u64::BITS {
        let capability = CapabilitySet::from_bits_retain(1 << bit);
        if CAPABILITIES.contains(capability) {
            continue;
        }
        match thread::remove_capability_from_bounding_set(capability) {
            // `EINVAL` means that this number is beyond the kernel's last capability.
            Err(rustix::io::Errno::INVAL) => break,
            result => result.during("drop capabilities")?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(wanted: &str) -> Option<User> {
        let passwd = "root:x:0:0::/root:/bin/sh\nbroken\ndb:x:101:104::/var/lib/db:/bin/sh\n";
        User::parse(IdMapping::Full, wanted, passwd, "db:x:104:db\ntls:x:9:web,db\nx:x:7:dba\n")
    }

    #[test]
    fn user_is_found_by_name_or_number_with_its_groups() {
        let user = parse("db").unwrap();
        assert_eq!((user.uid, user.gid, &user.groups[..]), (101, 104, &[104, 9][..]));
        assert_eq!(parse("101"), Some(user));
    }

    #[test]
    fn only_a_number_needs_no_passwd_entry() {
        assert_eq!(parse("4242").unwrap().owner(), Owner { uid: 4242, gid: 4242 });
        assert_eq!(parse("web"), None);
        assert_eq!(parse("4294967295"), None);
    }
}
