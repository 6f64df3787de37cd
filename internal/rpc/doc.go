// Package rpc carries calls and streams between nodes over connections that are already
// authenticated (TLS, or a pipe in tests). It implements the wire protocol: handshake, frames,
// errors, flow control and connection pools. It does not interpret payloads, and it never retries a
// request that may have been executed.
//
// # Connections
//
// A [Client] talks to one peer. It keeps one connection for small calls, whose writes are batched. A
// busy client with many CPUs opens up to three more. A limited number of other connections carry
// streams, large payloads and large responses ([Client.CallBulk]). Small messages therefore never wait
// behind bulk data. A [Server] serves any number of connections. The rest of this comment applies to
// all kinds of connection.
//
// # Handshake
//
// Each side starts by sending one message, the client first:
//
//	magic "OSTRKRPC" | handshake version u8 = 1 | length u16 | fields (protobuf wire format)
//	  1     oldest supported protocol version
//	  2     newest supported protocol version
//	  3     mandatory feature bits
//	  4     cluster ID (16 bytes)
//	  5     node ID (16 bytes)
//	  6     error kind of a rejection + 1 (server only)
//	  7     text of a rejection
//	  8     purpose of the connection: 0 small calls, 1 bulk
//	  1000  the node's recent starts, encoded by package cluster
//	  1001  the size of the stream messages that the node accepts, if it is more than MaxData
//	  1002  1 if the node sends receipts
//
// Both sides use the highest version that both support. The connection is rejected if there is no
// such version, if the cluster IDs differ, or if a feature bit is unknown. Fields from 1000 up may
// be ignored.
//
// # Frames
//
//	0        4       5      6            8       12
//	+--------+-------+------+------------+-------+----------------------+---------+
//	| length | type  | 0    | head bytes | id    | head (fields)        | payload |
//	+--------+-------+------+------------+-------+----------------------+---------+
//
// All numbers are little-endian. length covers the head and the payload, and is at most MaxMessage.
// id identifies a call or a stream. The client assigns IDs in ascending order, starting at 1, and 0
// refers to the connection itself. In the list of frame types, → means from client to server:
//
//	1  call    →  method, timeout, trace, priority, account; payload
//	2  reply   ←  error, if any; payload
//	3  cancel  →  the caller canceled a call or a stream
//	4  open    →  like call; the payload is the first message of a stream
//	5  data    ↔  a stream message, within the size that both sides accept
//	6  window  ↔  u32: the number of bytes that the receiver has consumed
//	7  eos     →  no more data follows
//	8  end     ←  error, if any; the stream is finished
//	9  ping    ↔  keepalive request
//	10 pong    ↔  keepalive response; or, if id is not 0, a receipt for that many bytes
//	11 goaway  ←  u32: no request above this ID will be executed
//
// The head of call and open has these fields: 1 method, 2 remaining timeout in µs (so clocks need
// not agree), 3 trace (16 bytes), 4 priority, 5 account. The head of reply and end has these: 1
// error kind + 1, 2 operation, 3 public text, 1000 load. An unknown field below
// 1000 fails the call with errs.Unsupported. Unknown fields from 1000 up are skipped.
//
// # Versions
//
// Each cluster version has its own protocol version (see [ForCluster]). This build supports 10, that
// of release 0.8.0, and 11. Both have the same frames.
//
// The testdata directory contains frames of each version. They must never change.
//
// # Errors
//
// An error is transmitted as its kind, operation and public text. Local failures are
// errs.Unavailable for connection errors, and errs.Timeout or errs.Canceled for the caller's
// context. [NotSent] reports whether the request was definitely not executed, because it was not
// completely written to the connection or because the peer said so. Any other failed request may
// have been executed, or may still be. A call is retried, on another connection, only if it was not
// sent.
//
// A stream returns io.EOF only after an eos frame, or an end frame without an error. No other error
// matches io.EOF or io.ErrUnexpectedEOF, so a closed connection never looks like a clean end.
//
// # Flow control
//
// The window of a stream is Window bytes, or two messages of the largest size if that is more. A
// sender may have at most one window of bytes that the receiver has not consumed. A slow reader
// therefore blocks only its own stream, and a receiver never buffers more than one window per stream.
// On a long link, the window limits the rate, so a receiver can enlarge it once with Stream.Widen.
//
// # Dead peers
//
// A side that has received nothing for PingEvery sends a ping. After DeadAfter it closes the
// connection, unless a full link may have starved it (see congestion.go). Until then, each call to a
// hanging peer waits for its own deadline. A caller that can do without the peer uses Client.IsSilent
// to stop waiting sooner.
//
// # Slow links
//
// A ping waits behind the data on its connection. A side that receives data therefore sends receipts,
// which keep the connection open, and measure the link (Client.LinkRate). Every wait of a request is
// reported to package stall, whose timeouts exclude the time that a slow link takes.
//
// If no new connection can be opened, but the one for small calls works, it carries all requests.
//
// # Goroutines
//
// Each connection has a reader and a writer goroutine. A server connection has one more for each
// active call and stream. A Client owns its connection and dialing goroutines, and Close waits for
// them. ServeConn returns when all goroutines of its connection have exited.
package rpc
