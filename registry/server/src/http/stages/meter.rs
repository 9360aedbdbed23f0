//! Counts each request and its bytes for its client and its repository, and writes its line into the log of requests.
//!
//! Bytes count while they flow. So a long transfer shows before it ends, and one that is cut counts only its part.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use http_body_util::BodyExt;

use super::resolve::ResolvedRequest;
use crate::http::body::Body;
use roadstead_core::app::App;
use roadstead_core::app::activity::Attribution;
use roadstead_core::app::audit_log::{AuditLine, AuditedCaller, Upload};
use roadstead_core::push::receive::RequestBody;
use roadstead_protocol::activity::tally::Counts;
use roadstead_types::repository_name::RepositoryName;

fn attribution<'a>(request: &'a ResolvedRequest, subject: Option<&'a str>) -> Attribution<'a> {
    let repository = request.action.as_ref().ok().and_then(|action| action.repository());
    Attribution { subject, address: request.source.connection.peer.ip(), repository }
}

/// What counts the bytes of a body that outlives the stages of its request.
struct Flow {
    app: Arc<App>,
    address: IpAddr,
    repository: Option<RepositoryName>,
}

impl Flow {
    fn new(app: &Arc<App>, request: &ResolvedRequest) -> Self {
        let Attribution { address, repository, .. } = attribution(request, None);
        Self { app: Arc::clone(app), address, repository: repository.cloned() }
    }

    fn count(&self, subject: Option<&str>, counts: Counts) {
        let to = Attribution { subject, address: self.address, repository: self.repository.as_ref() };
        self.app.activity.count(to, counts);
    }
}

/// Counts the bytes of a request body while it is read.
pub(super) fn count_received<B>(
    app: &Arc<App>,
    request: &ResolvedRequest,
    body: B,
    audited: &mut AuditedCaller,
) -> RequestBody
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let body = body.map_err(Into::into);
    if http_body::Body::is_end_stream(&body) {
        return RequestBody::new(body);
    }

    let flow = Flow::new(app, request);
    let upload = Arc::new(Upload::default());
    audited.upload = Some(Arc::clone(&upload));

    RequestBody::new(body.map_frame(move |frame| {
        let received = frame.data_ref().map_or(0, |data| data.len() as u64);
        flow.app.metrics.received.inc_by(received);
        upload.bytes.fetch_add(received, Ordering::Relaxed);
        flow.count(upload.subject.get().map(String::as_str), Counts { received, ..Counts::default() });
        frame
    }))
}

/// Counts a request as soon as its caller is known: one whose client leaves before the answer has caused load too.
pub(super) fn identify(app: &App, request: &ResolvedRequest, audited: &mut AuditedCaller, subject: Option<&str>) {
    audited.known = subject.map(str::to_owned);
    if std::mem::replace(&mut audited.is_identified, true) {
        return;
    }

    if let (Some(upload), Some(subject)) = (&audited.upload, subject) {
        upload.subject.get_or_init(|| subject.to_owned());
    }
    app.activity.count(attribution(request, subject), Counts { requests: 1, ..Counts::default() });
}

/// Counts the bytes of a response, and writes the `line` of its request when the last of them is sent.
pub(super) async fn count_sent(
    app: &Arc<App>,
    request: &ResolvedRequest,
    audited: &AuditedCaller,
    body: &mut Body,
    line: Option<Box<AuditLine>>,
    began: Instant,
) {
    let in_memory = body.length_in_memory();
    let counts = Counts { requests: (!audited.is_identified).into(), received: 0, sent: in_memory.unwrap_or(0) };
    if counts != Counts::default() {
        app.activity.count(attribution(request, audited.known.as_deref()), counts);
    }

    if line.is_some() {
        Box::pin(app.audit.wait_for_room()).await;
    }
    match (in_memory, line) {
        (Some(sent), Some(line)) => app.audit.write(line, sent, began.elapsed()),
        (Some(_), None) => {}
        (None, line) => {
            let flow = Flow::new(app, request);
            let mut download = Download { flow, subject: audited.known.clone(), sent: 0, line, began };
            body.observe(move |bytes| download.count(bytes));
        }
    }
}

/// A response that is streamed. It is dropped at its end, or when its client has left.
struct Download {
    flow: Flow,
    subject: Option<String>,
    sent: u64,
    line: Option<Box<AuditLine>>,
    began: Instant,
}

impl Download {
    fn count(&mut self, sent: u64) {
        self.sent += sent;
        self.flow.count(self.subject.as_deref(), Counts { sent, ..Counts::default() });
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        if let Some(line) = self.line.take() {
            self.flow.app.audit.write(line, self.sent, self.began.elapsed());
        }
    }
}
