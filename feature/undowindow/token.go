package undowindow

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/serverproof"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
)

const (
	tokenPoll  = 2 * time.Second // how often Token looks for new drives, which needs no I/O
	tokenWait  = 2 * time.Second // how long it waits for a drive
	tokenRetry = time.Minute     // how long it waits after a failed write
)

// Token is this process's token for proofs of access to the server; see package serverproof. It is safe
// for concurrent use.
type Token struct {
	value string
	paths func() []node.PathStatus
	log   *slog.Logger

	mu     sync.Mutex            // guards the field below
	copies map[string]*tokenCopy // by the drive's path
}

// tokenCopy is the state of the token's file on one drive.
type tokenCopy struct {
	drive   uint16
	writing bool
	stored  bool
	retryAt time.Time

	checking bool // The file is being examined, so a hung drive blocks at most one goroutine.
	exposed  bool // Other users could read the file when it was last examined.
}

// NewToken generates a token for a process with the given drives. Call Store and Run next.
func NewToken(paths func() []node.PathStatus, log *slog.Logger) *Token {
	return &Token{value: serverproof.NewToken(), paths: paths, log: log, copies: map[string]*tokenCopy{}}
}

// Verify implements admin.ServerProof.
func (t *Token) Verify(h http.Header) bool { return serverproof.Verify(h, t.value) }

// Drive implements admin.ServerProof. It prefers a drive that is in service.
func (t *Token) Drive() string {
	inService, others := t.candidates()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range slices.Concat(inService, others) {
		if c := t.copies[p.Path]; c != nil && c.stored {
			return p.Path
		}
	}
	return ""
}

// candidates returns the paths that hold a drive of this node and respond. It forgets the copies on all
// other paths, because their disks may be exchanged.
func (t *Token) candidates() (inService, others []node.PathStatus) {
	paths := t.paths()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range paths {
		switch {
		case p.Blocked || p.State == node.PathHung:
		case p.Open:
			inService = append(inService, p)
		case slices.Contains([]node.PathState{node.PathQuarantined, node.PathRetired, node.PathFaulty, node.PathFull}, p.State):
			others = append(others, p)
		default:
			if c := t.copies[p.Path]; c != nil && !c.writing {
				delete(t.copies, p.Path)
			}
		}
	}
	return inService, others
}

// Store writes the token to the drives in service that do not have it. It writes to the other drives
// only if no drive would have the token otherwise.
func (t *Token) Store(ctx context.Context) {
	inService, others := t.candidates()
	t.storeOn(ctx, inService)
	if t.Drive() == "" {
		t.storeOn(ctx, others)
	}
}

// Run stores the token on drives that are added or return, until ctx is done.
func (t *Token) Run(ctx context.Context) {
	for retry.Sleep(ctx, tick.Next(tokenPoll)) {
		t.Store(ctx)
	}
}

// Exposed returns the token's files that other users of the machine could read when they were last
// examined. Findings must not wait for a drive, so it examines them again in the background.
func (t *Token) Exposed() (files []string) {
	inService, others := t.candidates()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range slices.Concat(inService, others) {
		if c := t.copies[p.Path]; c != nil && c.stored && !c.checking {
			c.checking = true
			go t.check(p.Path, c)
		}
	}
	for dir, c := range t.copies {
		if c.exposed {
			files = append(files, filepath.Join(dir, serverproof.FileName))
		}
	}
	slices.Sort(files)
	return files
}

func (t *Token) check(dir string, c *tokenCopy) {
	exposed := serverproof.IsExposed(dir)
	t.mu.Lock()
	defer t.mu.Unlock()
	c.checking = false
	c.exposed = exposed
}

// storeOn writes to the drives concurrently. It abandons the writes that hang, of which there is at most
// one for each path.
func (t *Token) storeOn(ctx context.Context, paths []node.PathStatus) {
	done := make(chan struct{}, len(paths))
	started := 0
	for _, p := range paths {
		if c := t.claim(p); c != nil {
			started++
			go func() {
				t.write(p.Path, c)
				done <- struct{}{}
			}()
		}
	}
	if started == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, tokenWait)
	defer cancel()
	for range started {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// claim returns the copy that the caller must write, or nil if no write is due.
func (t *Token) claim(p node.PathStatus) *tokenCopy {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.copies[p.Path]; c != nil {
		isSettled := c.drive == p.Num && (c.stored || time.Now().Before(c.retryAt))
		if c.writing || isSettled {
			return nil
		}
	}
	c := &tokenCopy{drive: p.Num, writing: true}
	t.copies[p.Path] = c
	return c
}

func (t *Token) write(dir string, c *tokenCopy) {
	// A file in a directory that was emptied for a new drive would keep it from being formatted.
	_, err := os.Stat(filepath.Join(dir, disk.IdentityFile))
	if err == nil {
		err = serverproof.Write(dir, t.value)
	}
	if err != nil { // The doctor reports the drive's fault, and a refusal names a drive that works.
		t.log.Debug("failed to store the server token on a drive; will retry", "path", dir, "err", err)
	}
	exposed := err == nil && serverproof.IsExposed(dir)
	if exposed { // The file has just been made private, so it serves as a probe for the drive's other secrets.
		t.log.Warn("the file system of a drive cannot make files private, so other users of this machine may be able to read its keys and data; "+
			"restrict access with the ACL or the mount options", "path", dir)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	c.writing = false
	c.stored = err == nil
	c.exposed = exposed
	c.retryAt = time.Now().Add(tokenRetry)
}
