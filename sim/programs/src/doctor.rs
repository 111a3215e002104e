//! What a machine lacks to run programs, and the command that gives it.

use crate::machine::{PACKAGES, installed, trial};
use squall::engine::subject::Finding;
use std::fs;

/// The programs of the scenarios that squall ships.
const SHIPPED: [&str; 6] =
    ["etcd", "haproxy", "nginx", "python3", "redis-sentinel", "redis-server"];

/// The device that gives nodes their networks.
const TUN: &str = "/dev/net/tun";

/// The folders over which a run puts its files, with the command that makes each.
const FOLDERS: [(&str, &str); 2] = [("/mnt", "sudo mkdir /mnt"), ("/srv", "sudo mkdir /srv")];

/// Looks at this machine.
pub(crate) fn findings() -> Vec<Finding> {
    let runs = match trial() {
        Ok(()) => Finding::satisfied("programs run here in namespaces of their own"),
        Err(error) => {
            let error = error.to_string();
            Finding::missing(&format!("programs cannot run here: {error}"), remedy(&error))
        }
    };
    let is_shipped = |(name, _): &&(&str, &str)| SHIPPED.contains(name);
    let missing = PACKAGES.iter().filter(is_shipped);
    let missing: Vec<_> = missing.filter(|(name, _)| installed(name).is_err()).collect();
    let names: Vec<&str> = missing.iter().map(|(name, _)| *name).collect();
    let packages: Vec<&str> = missing.iter().map(|(_, package)| *package).collect();
    let shipped = match missing.is_empty() {
        true => Finding::satisfied("the servers of the shipped scenarios are installed"),
        false => {
            let remedy = format!("apt-get install {}", packages.join(" "));
            Finding::missing(&format!("not installed: {}", names.join(", ")), &remedy)
        }
    };
    vec![runs, shipped]
}

/// The switch that brings the error, with the command that turns it.
fn remedy(error: &str) -> &'static str {
    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        return "run squall on Linux on x86-64";
    }
    let is_missing = |(folder, _): &&(&str, &str)| !fs::exists(folder).unwrap_or(true);
    if let Some((_, remedy)) = FOLDERS.iter().find(is_missing) {
        return remedy;
    }
    if error.starts_with(TUN) {
        return match fs::exists(TUN) {
            Ok(true) => "sudo chmod 666 /dev/net/tun",
            _ => "sudo modprobe tun; in a container: start it with `--device /dev/net/tun`",
        };
    }
    let says =
        |path: &str, value: &str| fs::read_to_string(path).is_ok_and(|text| text.trim() == value);
    if fs::exists("/.dockerenv").unwrap_or(false) {
        return "start the container with `--privileged`";
    }
    if says("/proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1") {
        return "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0";
    }
    if says("/proc/sys/kernel/unprivileged_userns_clone", "0") {
        return "sudo sysctl kernel.unprivileged_userns_clone=1";
    }
    if says("/proc/sys/user/max_user_namespaces", "0") {
        return "sudo sysctl user.max_user_namespaces=10000";
    }
    if says("/proc/sys/kernel/yama/ptrace_scope", "3") {
        return "sudo sysctl kernel.yama.ptrace_scope=1, after a restart";
    }
    "run squall as root"
}
