//! Tells systemd when the process has started and when it stops. Does nothing without the variable `NOTIFY_SOCKET`:
//! <https://www.freedesktop.org/software/systemd/man/latest/sd_notify.html>.

use sd_notify::NotifyState;

/// The process accepts requests. An index node does not wait for a leader, which may need this node or `index init`.
pub(super) fn notify_ready() {
    notify(NotifyState::Ready);
}

pub(super) fn notify_stopping() {
    notify(NotifyState::Stopping);
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "could not notify the service manager at NOTIFY_SOCKET");
    }
}
