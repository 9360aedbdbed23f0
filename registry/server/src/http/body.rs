//! The body of a response. The length of content is always known, so a truncated body never looks complete. Only a stream of events has
//! none, and a blob that an upstream sends without one.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use http_body::{Frame, SizeHint};
use prometheus::IntCounter;

/// Why a response failed after it had begun. hyper then closes the connection or resets the stream.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error("could not read the content to its end")]
    Read(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the content does not have the announced length")]
    Length,
}

pub type ContentStream = BoxStream<'static, Result<Bytes, BodyError>>;

/// The body of a response.
pub struct Body {
    content: Content,
    sent: Option<IntCounter>,
}

enum Content {
    Full(Bytes),
    Stream { stream: ContentStream, left: u64 },
    Endless(ContentStream),
}

impl Body {
    pub fn empty() -> Self {
        Self::full(Bytes::new())
    }

    pub fn full(bytes: impl Into<Bytes>) -> Self {
        Self { content: Content::Full(bytes.into()), sent: None }
    }

    /// A stream of exactly `length` bytes.
    pub fn stream(stream: ContentStream, length: u64) -> Self {
        Self { content: Content::Stream { stream, left: length }, sent: None }
    }

    /// A stream without a known end.
    pub fn endless(stream: ContentStream) -> Self {
        Self { content: Content::Endless(stream), sent: None }
    }

    pub(super) fn count(&mut self, sent: IntCounter) {
        self.sent = Some(sent);
    }

    /// The length of content that is passed on in one piece. `None` for a stream.
    pub(super) fn length_in_memory(&self) -> Option<u64> {
        self.remaining().filter(|_| matches!(self.content, Content::Full(_)))
    }

    /// Tells `observer` the length of each piece of a stream. It is dropped with the body.
    pub(super) fn observe(&mut self, mut observer: impl FnMut(u64) + Send + 'static) {
        if let Content::Stream { stream, .. } | Content::Endless(stream) = &mut self.content {
            let unobserved = std::mem::replace(stream, Box::pin(futures::stream::empty()));
            *stream = Box::pin(unobserved.inspect_ok(move |piece| observer(piece.len() as u64)));
        }
    }

    /// The number of bytes left to send, if it is known.
    pub fn remaining(&self) -> Option<u64> {
        match &self.content {
            Content::Full(bytes) => Some(bytes.len() as u64),
            Content::Stream { left, .. } => Some(*left),
            Content::Endless(_) => None,
        }
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Body").field("left", &self.remaining()).finish_non_exhaustive()
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let next = match &mut self.content {
            Content::Full(bytes) if bytes.is_empty() => None,
            Content::Full(bytes) => Some(Ok(std::mem::take(bytes))),
            Content::Stream { stream, left } => match std::task::ready!(stream.as_mut().poll_next(context)) {
                None if *left > 0 => Some(Err(BodyError::Length)),
                None => None,
                Some(Ok(bytes)) => match left.checked_sub(bytes.len() as u64) {
                    Some(rest) => {
                        *left = rest;
                        Some(Ok(bytes))
                    }
                    None => Some(Err(BodyError::Length)),
                },
                Some(Err(error)) => Some(Err(error)),
            },
            Content::Endless(stream) => std::task::ready!(stream.as_mut().poll_next(context)),
        };

        if let (Some(Ok(bytes)), Some(sent)) = (&next, &self.sent) {
            sent.inc_by(bytes.len() as u64);
        }
        Poll::Ready(next.map(|result| result.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used)]
mod tests {
    use futures::{StreamExt, stream};
    use http_body_util::BodyExt;

    use super::*;

    fn streamed(parts: &[&'static str], length: u64) -> Body {
        let parts: Vec<Result<Bytes, BodyError>> =
            parts.iter().map(|part| Ok(Bytes::from_static(part.as_bytes()))).collect();
        Body::stream(stream::iter(parts).boxed(), length)
    }

    #[tokio::test]
    async fn a_stream_that_is_shorter_or_longer_than_announced_is_an_error() {
        assert_eq!(streamed(&["ab", "c"], 3).collect().await.unwrap().to_bytes(), "abc");
        assert!(matches!(streamed(&["ab"], 3).collect().await, Err(BodyError::Length)));
        assert!(matches!(streamed(&["ab", "cd"], 3).collect().await, Err(BodyError::Length)));
    }
}
