// Limits of peer connections (protocol.md 9, docs/reference/limits.md).

/** One frame, after authentication. */
export const peerFrameBytesMax = 24 << 20
/** Array items and map pairs in one frame. */
export const peerElementsMax = 200_000
/** Chunks that a frame may arrive in: enough for the largest frame in 512-byte TCP segments. */
export const messageChunksMax = 65_536
/** Everything that a socket may send before it is authenticated, WebSocket framing included. */
export const handshakeBytesMax = 4096
/** One step of connecting, on either side: DNS, TCP, TLS, the WebSocket upgrade, the handshake or the MTU probe. */
export const handshakeMsMax = 2000
/** Sockets that are not authenticated yet. A further one replaces an old one. */
export const unauthenticatedMax = 1024
/** Unsent calls on one connection; the same limit applies to replies. */
export const peerOutputBytesMax = 64 << 20
/** What one node's reads of one loglet may return in total; further ones wait. */
export const readingBytesMax = 32 << 20
/** Unsent replies; above this, the node's requests are no longer read. */
export const replyBytesMax = 16 << 20
/** One node's requests in progress; above this, no more are read. */
export const servedBytesMax = 32 << 20
export const servedCallsMax = 4096
/** Open streams on one connection: two for each stripe of an open or recently sealed segment. */
export const streamsMax = 4096
/** Corked bytes that are flushed immediately, before the event loop iteration ends. */
export const corkedBytesMax = 256 << 10
/** Maximum reconnect backoff; the first is 50 ms. */
export const dialPauseMsMax = 2000
/** How long calls wait for a reconnect that is likely to succeed. */
export const reconnectWaitMsMax = 250
/** Characters of an error message that are sent to the peer. */
export const errorTextMax = 1000
/** How long `close` waits for running handlers. */
export const closeWaitMsMax = 1000

export const dialPauseMsMin = 50
/** Interval between checks of deadlines, peer timeouts and backoffs. */
export const tickMs = 25
export const peerTimeoutMsDefault = 2000
/** A connection on which nothing was sent for this share of the peer timeout gets a keepalive. */
export const keepAliveShare = 5 / 16
/** After a silence of this share of the peer timeout, a keepalive is late. */
export const overdueShare = 3 / 8
/** On a congested path, one connection may be silent for this many peer timeouts while the other is not. */
export const stalledConnectionTimeouts = 5
/** The padding of an MTU probe, which fills a jumbo frame. */
export const probeBytes = 9000
/** Time between the close frame and dropping the socket, so that the other side learns the reason. */
export const closeGraceMs = 100
export const secretBytesMin = 16

/** Limits on the content of frames, before and after authentication. */
export const peerGuardLimits = { elementsMax: peerElementsMax }
