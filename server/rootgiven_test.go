package server

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// A root secret key that is too short must be accepted if the store may already be using it, and
// rejected if it is known to be new.
func TestShortSecretsInUseKeepWorking(t *testing.T) {
	s := opened(t, setRootKeys, t.TempDir())
	short := rootkeys.Keys{Access: "admin", Secret: "password"}
	for noted := false; !noted; {
		// Wait until the server has recorded the root keys that it was started with.
		changed := s.control.Changed()
		if _, noted = s.control.State().Document(givenCollection, "rootaccess"); noted {
			break
		}
		select {
		case <-changed:
		case <-time.After(20 * time.Second):
			t.Fatal("the start does not record the configured keys")
		}
	}
	if err := s.keys.Root.CheckGiven(short); err == nil {
		t.Error("a short secret may replace a long one")
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "ostraka given root keys\x00%s\x00admin\x00password", s.control.State().ClusterID[:]))
	d, err := s.control.PutDocument(t.Context(), cluster.Document{Collection: givenCollection, Key: short.Access, Value: fmt.Appendf(nil, "%x", digest)})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.keys.Root.CheckGiven(short); err != nil {
		t.Errorf("a short secret that is in use: %v", err)
	}
	if err := s.keys.Root.CheckGiven(rootkeys.Keys{Access: short.Access, Secret: "passw0rd"}); err == nil {
		t.Error("a short secret may replace another short secret")
	}
	for _, gone := range []cluster.Document{d, {Collection: givenCollection, Key: "rootaccess"}} {
		err := errs.E("", errs.Stale, "")
		for errs.Is(err, errs.Stale) { // The server may be encrypting the document concurrently.
			is, _ := s.control.State().Document(gone.Collection, gone.Key)
			err = s.control.DeleteDocument(t.Context(), gone.Collection, gone.Key, is.Revision)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := s.keys.Root.CheckGiven(short); err != nil {
		t.Errorf("a store from before keys were recorded: %v", err)
	}
}
