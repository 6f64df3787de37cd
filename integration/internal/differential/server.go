package differential

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const requestTimeout = 2 * time.Minute

// A server is the client of MinIO or of Ostraka. It sends one request at a time.
type server struct {
	name, address string
	config        *Config

	conn   net.Conn // nil between connections
	reader *bufio.Reader

	states map[place]keyState // as of the end of the previous call
}

// send sends a request without placeholders. A server that closes the connection without a response
// gives the status 0. If the server cannot be reached, the run stops.
func (s *server) send(r request) response {
	credentials := signer{accessKey: r.user, secret: r.user + "-secret", region: r.region, now: time.Now().UTC()}
	if r.user == root {
		credentials.accessKey = s.config.RootUser
		credentials.secret = s.config.RootPassword
	}
	head, body := r.encode(s.address, credentials)

	resp, keepAlive := s.roundTrip(r.method, head, body)
	// MinIO closes some connections without notice after an error.
	if !keepAlive || resp.status >= 400 {
		s.disconnect()
	}

	isObject := resp.header.Get("Last-Modified") != "" && resp.header.Get("Etag") != "" && resp.status < 300 && r.isRead()
	if !isObject && xml.Unmarshal([]byte(resp.body), &resp.root) != nil {
		resp.root = element{}
	}
	return resp
}

func (s *server) roundTrip(method, head, body string) (resp response, keepAlive bool) {
	if s.conn == nil {
		conn, err := net.Dial("tcp", s.address)
		if err != nil {
			panic(abort{fmt.Errorf("failed to connect to %s: %w", s.name, err)})
		}
		s.conn = conn
		s.reader = bufio.NewReader(conn)
	}
	_ = s.conn.SetDeadline(time.Now().Add(requestTimeout)) // If this fails, so does the read.

	// The server can respond before it has read the body, and then stop reading.
	written := make(chan error, 1)
	go func() {
		_, err := io.WriteString(s.conn, head+body)
		written <- err
	}()

	resp, keepAlive = s.readResponse(method)
	resp.sent = head
	if !resp.succeeded() {
		_ = s.conn.SetWriteDeadline(time.Now()) // Stop the writer.
	}
	return resp, <-written == nil && keepAlive
}

func (s *server) readResponse(method string) (resp response, keepAlive bool) {
	r, err := http.ReadResponse(s.reader, &http.Request{Method: method})
	if err == nil && r.StatusCode == http.StatusContinue {
		r, err = http.ReadResponse(s.reader, &http.Request{Method: method})
	}
	if err != nil {
		return response{body: err.Error()}, false
	}
	defer r.Body.Close()

	var body strings.Builder
	if _, err := io.Copy(&body, r.Body); err != nil {
		return response{header: r.Header, body: err.Error()}, false
	}
	return response{status: r.StatusCode, header: r.Header, body: body.String()}, !r.Close
}

func (s *server) disconnect() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// mustSend sends a request that prepares or inspects the server. If it fails, the run stops.
func (s *server) mustSend(r request) response {
	resp := s.send(r)
	if !resp.succeeded() {
		panic(abort{fmt.Errorf("%s failed an ordinary request:\n%s", s.name, resp)})
	}
	return resp
}
