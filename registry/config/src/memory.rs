//! The memory limit of this process, and the default budgets that follow from it.
//!
//! The defaults fit into 1 GiB. Below that, each shrinks in proportion to the limit.

use std::path::Path;
use std::sync::LazyLock;

use super::Config;

const MIB: u64 = 1 << 20;
/// The limit from which the defaults apply in full.
const FULL_LIMIT: u64 = 1024 * MIB;
/// A lower limit shrinks no budget further. Each one is still valid with it.
const LOWEST_LIMIT: u64 = 64 * MIB;

static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| lowest_limit(|path| std::fs::read_to_string(path).ok()));

/// The bytes that this process may use, as they were when this was first called. `None` if the system names no limit.
pub fn limit() -> Option<u64> {
    *LIMIT
}

/// What a budget of `full` bytes becomes under the limit of this process.
pub fn budget(full: u64) -> u64 {
    scaled(full, limit())
}

fn scaled(full: u64, limit: Option<u64>) -> u64 {
    let limit_mebibytes = limit.unwrap_or(FULL_LIMIT).clamp(LOWEST_LIMIT, FULL_LIMIT) / MIB;
    full * limit_mebibytes / (FULL_LIMIT / MIB)
}

/// Shrinks the budgets in the configuration for which `is_set` is false.
pub(crate) fn fit_defaults(config: &mut Config, limit: Option<u64>, is_set: impl Fn(&str, &str) -> bool) {
    let two_parts = config.storage.transfers().map_or(0, |transfers| transfers.part_bytes.saturating_mul(2));
    for (section, key, bytes, least) in [
        ("uploads", "budget_bytes", &mut config.uploads.budget_bytes, two_parts),
        ("cache", "memory_bytes", &mut config.cache.memory_bytes, 0),
        ("cache", "read_ahead_bytes", &mut config.cache.read_ahead_bytes, 0),
        ("manifests", "cache_bytes", &mut config.manifests.cache_bytes, 0),
        ("mirrors", "buffer_bytes", &mut config.mirrors.buffer_bytes, 0),
    ] {
        if !is_set(section, key) {
            *bytes = scaled(*bytes, limit).max(least).min(*bytes);
        }
    }
}

/// The lowest of the limits of the process's cgroup, of the cgroups above it, and of `RLIMIT_DATA`.
fn lowest_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let cgroups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let files = cgroups.lines().flat_map(limit_files);
    let of_cgroups = files.filter_map(|file| read(&file)?.trim().parse().ok());

    // The first column is the soft limit: <https://man7.org/linux/man-pages/man5/proc_pid_limits.5.html>.
    let limits = read(Path::new("/proc/self/limits")).unwrap_or_default();
    let data =
        limits.lines().find_map(|line| line.strip_prefix("Max data size")?.split_whitespace().next()?.parse().ok());
    of_cgroups.chain(data).min()
}

/// The files that may have a limit, for a line `ID:CONTROLLERS:PATH` of `/proc/self/cgroup`. Version 2 lists no controllers:
/// <https://man7.org/linux/man-pages/man7/cgroups.7.html>. A container may see its own cgroup as the root, whatever the path says.
fn limit_files(line: &str) -> Vec<std::path::PathBuf> {
    let Some((controllers, path)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(':')) else {
        return Vec::new();
    };
    let (root, names): (_, &[_]) = match controllers {
        // <https://docs.kernel.org/admin-guide/cgroup-v2.html#memory-interface-files>
        "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
        // <https://docs.kernel.org/admin-guide/cgroup-v1/memory.html>
        _ if controllers.split(',').any(|name| name == "memory") => {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        }
        _ => return Vec::new(),
    };

    let directories = Path::new(path.trim_start_matches('/')).ancestors().map(|cgroup| Path::new(root).join(cgroup));
    directories.flat_map(|directory| names.iter().map(move |name| directory.join(name))).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::check::check;
    use crate::load::{Sources, load};

    fn limit_with(files: &[(&str, &str)]) -> Option<u64> {
        lowest_limit(|path| files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned()))
    }

    fn loaded(limit: Option<u64>, set: &[&str]) -> Config {
        let bucket = ["storage.kind=s3", "storage.s3.bucket=a"];
        let set = bucket.iter().chain(set).map(ToString::to_string).collect();
        load(&Sources { set, memory_limit: limit, ..Sources::default() }).unwrap()
    }

    #[test]
    fn the_lowest_limit_of_all_cgroups_above_the_process_counts() {
        let version_2 = [
            ("/proc/self/cgroup", "0::/pod/container\n"),
            ("/sys/fs/cgroup/pod/container/memory.max", "max\n"),
            ("/sys/fs/cgroup/pod/memory.max", "300\n"),
            ("/sys/fs/cgroup/memory.max", "400\n"),
        ];
        assert_eq!(limit_with(&version_2), Some(300));
        assert_eq!(limit_with(&version_2[..2]), None);

        let version_1 = [
            ("/proc/self/cgroup", "5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n0::/\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "200\n"),
        ];
        assert_eq!(limit_with(&version_1), Some(200));
    }

    #[test]
    fn the_soft_limit_of_the_data_size_counts() {
        let with = |soft: &str| {
            limit_with(&[(
                "/proc/self/limits",
                &format!("Max file size  7  7  bytes\nMax data size  {soft}  900  bytes\n"),
            )])
        };
        assert_eq!([with("100"), with("unlimited")], [Some(100), None]);
    }

    #[test]
    fn default_budgets_shrink_with_the_limit_and_settings_stay() {
        assert_eq!(loaded(Some(u64::MAX), &[]), loaded(None, &[]));

        let config = loaded(Some(256 * MIB), &["cache.memory_bytes=67108864"]);
        assert_eq!(config.uploads.budget_bytes, 32 * MIB);
        assert_eq!(config.cache.read_ahead_bytes, 24 * MIB);
        assert_eq!(config.cache.memory_bytes, 64 * MIB);
    }

    #[test]
    fn no_limit_makes_a_valid_configuration_invalid() {
        for limit in (0..1100).step_by(7) {
            for part in ["storage.s3.part_bytes=5242880", "storage.s3.part_bytes=67108864"] {
                assert_eq!(check(&loaded(Some(limit * MIB), &[part])), Vec::<String>::new(), "{limit} MiB");
            }
        }
    }
}
