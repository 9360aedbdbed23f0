//! [`PacedBody`]: the body of a request or a response as its account may transfer it. It takes turns with other large transfers, keeps to
//! the limits of the account, and ends when that is disabled.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tokio::time::Sleep;

use crate::features::limits::client::{Admission, ByteTickets};
use roadstead_core::push::receive::BodyError;
use roadstead_fair::{Turn, Turns};

/// The bytes that a transfer moves in one turn. A shorter body takes none.
pub const TURN_BYTES: u64 = 512 << 10;
/// A limited transfer moves its bytes in pieces of this part of a second, so that others of its account get theirs in between.
const PIECES_PER_SECOND: u64 = 50;
/// How soon a transfer that waits notices a change of its limit or its account.
const MAX_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
#[error("the account was disabled or deleted")]
pub struct Revoked;

/// What the large transfers of a process have in common.
#[derive(Clone, Debug, Default)]
pub struct LargeTransfers {
    pub turns: Turns,
    /// Each of them has a reference.
    running: Arc<()>,
}

pub struct PacedBody<B> {
    inner: B,
    admission: Admission,
    turns: Turns,
    running: Arc<()>,
    /// The bytes since the last turn.
    moved: u64,
    turn: Option<Turn>,
    /// What is left of the last frame.
    rest: Bytes,
    /// How many bytes of the rest wait for the limits.
    waiting: Option<(usize, ByteTickets)>,
    pause: Option<Pin<Box<Sleep>>>,
    /// When a transfer whose source is silent looks at its account again.
    next_check: Option<Pin<Box<Sleep>>>,
}

impl<B: Body<Data = Bytes, Error: Into<BodyError>> + Unpin> PacedBody<B> {
    pub fn new(inner: B, admission: Admission, transfers: &LargeTransfers) -> Self {
        let LargeTransfers { turns, running } = transfers.clone();
        Self {
            inner,
            admission,
            turns,
            running,
            moved: 0,
            turn: None,
            rest: Bytes::new(),
            waiting: None,
            pause: None,
            next_check: None,
        }
    }

    /// A transfer that is alone leaves the other processors free, and needs no turn.
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.moved >= TURN_BYTES {
            self.moved = 0;
            let is_alone = Arc::strong_count(&self.running) <= 2 && roadstead_fair::processors() > 1;
            self.turn = (!is_alone).then(|| self.turns.take(self.admission.share));
        }
        if let Some(turn) = &mut self.turn {
            ready!(Pin::new(turn).poll(context));
            self.turn = None;
        }
        Poll::Ready(())
    }

    fn poll_next_check(&mut self, context: &mut Context<'_>) -> Poll<()> {
        ready!(self.next_check.get_or_insert_with(|| Box::pin(tokio::time::sleep(MAX_PAUSE))).as_mut().poll(context));
        self.next_check = None;
        Poll::Ready(())
    }

    /// Returns the next piece of the rest, or starts a pause until the limits allow it.
    fn next_piece(&mut self) -> Option<Bytes> {
        let (length, tickets) = self.waiting.take().unwrap_or_else(|| {
            let Some(limit) = self.admission.bytes_per_second() else {
                return (self.rest.len(), ByteTickets::default());
            };
            let length = (limit / PIECES_PER_SECOND).min(self.rest.len() as u64);
            (length as usize, self.admission.take_bytes(length))
        });

        let Some(wait) = tickets.wait() else { return Some(self.rest.split_to(length)) };
        self.pause = Some(Box::pin(tokio::time::sleep(wait.min(MAX_PAUSE))));
        self.waiting = Some((length, tickets));
        None
    }
}

impl<B: Body<Data = Bytes, Error: Into<BodyError>> + Unpin> Body for PacedBody<B> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        loop {
            if let Some(pause) = &mut this.pause {
                ready!(pause.as_mut().poll(context));
                this.pause = None;
            }
            if this.admission.is_revoked() {
                return Poll::Ready(Some(Err(Revoked.into())));
            }

            if this.rest.is_empty() {
                if this.inner.is_end_stream() {
                    return Poll::Ready(None);
                }
                ready!(this.poll_turn(context));
                let Poll::Ready(frame) = this.admission.share.enter(|| Pin::new(&mut this.inner).poll_frame(context))
                else {
                    ready!(this.poll_next_check(context));
                    continue;
                };
                match frame {
                    Some(Ok(frame)) => this.rest = frame.into_data().unwrap_or_default(),
                    Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                    None => return Poll::Ready(None),
                }
            } else if let Some(piece) = this.next_piece() {
                this.moved += piece.len() as u64;
                // An empty slice would keep the memory of its frame.
                if this.rest.is_empty() {
                    this.rest = Bytes::new();
                }
                return Poll::Ready(Some(Ok(Frame::data(piece))));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner
            .size_hint()
            .exact()
            .map_or_else(SizeHint::default, |left| SizeHint::with_exact(left + self.rest.len() as u64))
    }
}
