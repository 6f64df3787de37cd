package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// condition describes the network and the nodes during a measurement. The zero value adds no delay.
type condition struct {
	RoundTrip time.Duration // added between any two nodes
	// If SlowNode is set, round trips to slowNode take slowdown times as long, and its process runs
	// for only one in slowdown milliseconds.
	SlowNode bool
}

const (
	slowNode = nodes - 1 // Clients use the first node.
	slowdown = 10
)

func (c condition) String() string {
	s := fmt.Sprint(c.RoundTrip.Milliseconds(), " ms")
	if c.SlowNode {
		s += ", one slow node"
	}
	return s
}

// delay returns the time that a packet takes from one node to another.
func (c condition) delay(from, to int) time.Duration {
	if c.SlowNode && (from == slowNode || to == slowNode) {
		return slowdown * c.RoundTrip / 2
	}
	return c.RoundTrip / 2
}

// relay delays the IP packets between nodes, because many kernels are built without netem. Each pair
// of nodes is joined by two TUN devices, and the relay copies packets between them. Unlike a TCP
// proxy, it delays acknowledgments too. The traffic of clients still uses the bridge.
type relay struct {
	condition atomic.Pointer[condition]
	devices   []*os.File
	work      sync.WaitGroup
	buffers   sync.Pool // of *packet
	// bytes counts the IP packets by the lower of their ports, on which a server listens.
	bytes [1 << 16]atomic.Int64
}

type packet struct {
	due  time.Time
	size int
	data [65 << 10]byte // a TCP segment of up to 64 KiB, and its headers
}

func startRelay(n *network, initial condition) (*relay, error) {
	r := &relay{buffers: sync.Pool{New: func() any { return new(packet) }}}
	r.condition.Store(&initial)
	// A goroutine in sleepUntil keeps its scheduler slot, and must not delay the other links.
	runtime.GOMAXPROCS(2 * nodes * nodes)
	for a := range nodes {
		for b := range a {
			atA, errA := r.openDevice(n, a, b)
			atB, errB := r.openDevice(n, b, a)
			if err := errors.Join(errA, errB); err != nil {
				return nil, errors.Join(fmt.Errorf("cannot create a TUN device: %w", err), r.close())
			}
			r.work.Go(func() { r.forward(atA, atB, a, b) })
			r.work.Go(func() { r.forward(atB, atA, b, a) })
		}
	}
	return r, nil
}

// close removes the devices and their routes.
func (r *relay) close() (err error) {
	for _, d := range r.devices {
		err = errors.Join(err, d.Close())
	}
	r.work.Wait()
	return err
}

// forward copies packets until the device in is closed.
func (r *relay) forward(in, out *os.File, from, to int) {
	queue := make(chan *packet, 1024)
	defer close(queue)
	r.work.Go(func() {
		for p := range queue {
			sleepUntil(p.due)
			_, _ = out.Write(p.data[:p.size]) // TCP retransmits a lost packet.
			r.buffers.Put(p)
		}
	})
	for {
		p := r.buffers.Get().(*packet)
		size, err := in.Read(p.data[:])
		if err != nil {
			return
		}
		p.size = size
		r.count(p.data[virtioHeader:max(size, virtioHeader)])
		p.due = time.Now().Add(r.condition.Load().delay(from, to))
		queue <- p
	}
}

// virtioHeader is the size of the header that precedes each packet of a TUN device.
const virtioHeader = 10

// count counts an IPv4 packet. Both TCP and UDP headers start with the two ports.
func (r *relay) count(ip []byte) {
	if len(ip) == 0 || ip[0]>>4 != 4 {
		return
	}
	if header := int(ip[0]&0xf) * 4; len(ip) >= header+4 {
		port := min(binary.BigEndian.Uint16(ip[header:]), binary.BigEndian.Uint16(ip[header+2:]))
		r.bytes[port].Add(int64(len(ip)))
	}
}

// carried returns the bytes that the relay has copied from or to the ports.
func (r *relay) carried(ports portRange) (sum int64) {
	for port := ports.first; port <= ports.last; port++ {
		sum += r.bytes[port].Load()
	}
	return sum
}

// portRange is the ports on which the nodes of one cluster listen.
type portRange struct{ first, last uint16 }

// impose applies c to the network and to the cluster s until lift is called.
func (r *relay) impose(c condition, s *store) (lift func()) {
	r.condition.Store(&c)
	var lifted atomic.Bool
	var pausing sync.WaitGroup
	pausing.Go(func() {
		for c.SlowNode && !lifted.Load() {
			p := s.processes[slowNode]
			_ = p.Signal(syscall.SIGSTOP) // The load generator reports a process that has exited.
			sleepUntil(time.Now().Add((slowdown - 1) * time.Millisecond))
			_ = p.Signal(syscall.SIGCONT)
			sleepUntil(time.Now().Add(time.Millisecond))
		}
	})
	return func() {
		lifted.Store(true)
		pausing.Wait()
		r.condition.Store(&condition{})
	}
}
