"""A TCP proxy on loopback that stands for the link between two sites. It counts bytes, can limit their rate, and records requests."""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

LOOPBACK = "127.0.0.1"
# Small, so that a sender notices a slow link as it would a real one.
PACED_BUFFER_BYTES = 16 << 10
BUFFER_BYTES = 1 << 20
# What a paced link may send at once after a pause. It makes up for threads that wake late.
BURST_SECONDS = 0.02


@dataclass
class Direction:
    """One direction of the link, which all its connections share."""

    bytes_per_second: float | None
    sent: int = 0
    free_at: float = 0
    lock: threading.Lock = field(default_factory=threading.Lock)

    def admit(self, size: int) -> None:
        """Counts the bytes, and waits until they would have crossed the link."""
        with self.lock:
            self.sent += size
            if self.bytes_per_second is None:
                return
            self.free_at = max(self.free_at, time.monotonic() - BURST_SECONDS) + size / self.bytes_per_second
            pause = self.free_at - time.monotonic()
        time.sleep(max(pause, 0))


class Link:
    def __init__(self, listener: socket.socket, source_port: int, bytes_per_second: float | None) -> None:
        self.listener = listener
        self.address = f"{LOOPBACK}:{listener.getsockname()[1]}"
        self.source_port = source_port
        self.is_paced = bytes_per_second is not None
        self.to_source = Direction(bytes_per_second)
        self.to_site = Direction(bytes_per_second)
        # What the site has sent on each connection.
        self.requests: list[bytearray] = []

    @property
    def sent(self) -> int:
        """The payload of TCP in both directions."""
        return self.to_source.sent + self.to_site.sent

    def accept(self) -> None:
        with suppress(OSError):  # The link was closed.
            while True:
                threading.Thread(target=self.connect, args=[self.listener.accept()[0]], daemon=True).start()

    def connect(self, site: socket.socket) -> None:
        with site, socket.socket() as source, suppress(ConnectionError):
            for side in (site, source):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.is_paced:
                source.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * PACED_BUFFER_BYTES)
            source.connect((LOOPBACK, self.source_port))

            recording = bytearray()
            self.requests.append(recording)
            requests = threading.Thread(target=self.forward, args=[site, source, self.to_source, recording], daemon=True)
            requests.start()
            self.forward(source, site, self.to_site, None)
            requests.join()

    def forward(self, sender: socket.socket, receiver: socket.socket, direction: Direction, recording: bytearray | None) -> None:
        buffer = memoryview(bytearray(PACED_BUFFER_BYTES if self.is_paced else BUFFER_BYTES))
        with suppress(OSError):
            while size := sender.recv_into(buffer):
                if recording is not None:
                    recording += buffer[:size]
                direction.admit(size)
                receiver.sendall(buffer[:size])
        with suppress(OSError):
            receiver.shutdown(socket.SHUT_RDWR)


@contextmanager
def link_to(source_port: int, megabits_per_second: float | None = None) -> Iterator[Link]:
    with socket.create_server((LOOPBACK, 0)) as listener:
        link = Link(listener, source_port, megabits_per_second and megabits_per_second * 1e6 / 8)
        threading.Thread(target=link.accept, daemon=True).start()
        try:
            yield link
        finally:
            listener.shutdown(socket.SHUT_RDWR)
