//! A server process: its port, its start and end, its memory and its CPU time.

use std::collections::VecDeque;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::net::TcpSocket;
use tokio::process::{Child, Command};

/// Ticks per second in `/proc/<pid>/stat` (`USER_HZ`, which is 100 on every Linux).
const TICKS_PER_SECOND: f64 = 100.0;

pub struct Process {
    child: Child,
    pub id: u32,
}

impl Process {
    /// Starts a process and writes its output to a file.
    pub fn start(mut command: Command, log: &Path, is_pinned: bool) -> Result<Self> {
        let file = std::fs::File::create(log)?;
        let program = command.as_std().get_program().to_owned();
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).kill_on_drop(true);
        let child = command.spawn().with_context(|| format!("could not start {}", program.display()))?;
        let id = child.id().context("the process ended immediately")?;
        if is_pinned {
            taskset(id, "0")?;
        }
        Ok(Self { child, id })
    }

    pub fn has_ended(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    /// Kills the process, as in a crash, and waits until it has ended.
    pub async fn kill(&mut self) -> Result<()> {
        Ok(self.child.kill().await?)
    }

    /// Resident memory in bytes.
    pub fn resident_memory(&self) -> Result<u64> {
        memory(self.id, "VmRSS")
    }

    /// Peak resident memory in bytes since [`Self::reset_peak_memory`].
    pub fn peak_memory(&self) -> Result<u64> {
        peak_memory(self.id)
    }

    pub fn reset_peak_memory(&self) -> Result<()> {
        Ok(std::fs::write(format!("/proc/{}/clear_refs", self.id), "5")?)
    }

    /// CPU time since the start of the process.
    pub fn cpu_time(&self) -> Result<Duration> {
        let text = std::fs::read_to_string(format!("/proc/{}/stat", self.id))?;
        // The fields follow the process name, which may contain spaces and parentheses.
        let fields = text.rsplit_once(')').context("could not parse /proc/<pid>/stat")?.1;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let ticks = |at: usize| {
            fields.get(at).and_then(|text| text.parse::<f64>().ok()).context("/proc/<pid>/stat has no CPU time")
        };
        Ok(Duration::from_secs_f64((ticks(11)? + ticks(12)?) / TICKS_PER_SECOND))
    }
}

fn memory(id: u32, field: &str) -> Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{id}/status"))?;
    let line =
        text.lines().find_map(|line| line.strip_prefix(field)).context("/proc/<pid>/status has no such field")?;
    let kib: u64 = line.trim_matches([':', ' ', '\t', 'k', 'B']).parse()?;
    Ok(kib << 10)
}

/// The peak of the resident memory of any process, in bytes.
pub fn peak_memory(id: u32) -> Result<u64> {
    memory(id, "VmHWM")
}

/// Restricts a process and all its threads to some CPUs.
pub fn taskset(id: u32, processors: &str) -> Result<()> {
    let output = std::process::Command::new("taskset").args(["-a", "-p", "-c", processors, &id.to_string()]).output();
    let output = output.context("could not run taskset; install util-linux")?;
    ensure!(output.status.success(), "taskset failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

pub fn kill_process(process: u32) -> Result<()> {
    signal(process, "KILL")
}

/// The process keeps its connections and answers nothing, as when its machine vanishes.
pub fn pause_process(process: u32) -> Result<()> {
    signal(process, "STOP")
}

fn signal(process: u32, name: &str) -> Result<()> {
    let status = std::process::Command::new("kill").args(["-s", name, &process.to_string()]).status()?;
    ensure!(status.success(), "could not send {name} to {process}");
    Ok(())
}

/// A port for a server that starts soon. The kernel does not assign it again while a socket is bound to it, and with `SO_REUSEADDR` the
/// server can still listen there: <https://man7.org/linux/man-pages/man7/socket.7.html>.
pub fn free_port() -> Result<u16> {
    const MAX_RESERVED: usize = 64;
    static RESERVED: Mutex<VecDeque<TcpSocket>> = Mutex::new(VecDeque::new());
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let port = socket.local_addr()?.port();
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    reserved.push_front(socket);
    reserved.truncate(MAX_RESERVED);
    Ok(port)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    #[test]
    fn a_free_port_is_kept_for_its_server() -> Result<()> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        assert!(TcpSocket::new_v4()?.bind(address).is_err());
        std::net::TcpListener::bind(address)?;
        Ok(())
    }
}
