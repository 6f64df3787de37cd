package object

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

// listFolders returns the common prefixes of all pages of the bucket's root.
func (s *stack) listFolders(limit int) (folders []string) {
	s.t.Helper()
	options := ListOptions{Delimiter: "/", Limit: limit}
	for range MaxListKeys {
		page, err := s.List(s.t.Context(), "bkt", options)
		if err != nil {
			s.t.Fatal(err)
		}
		folders = append(folders, page.Prefixes...)
		if !page.Truncated {
			return folders
		}
		options.After = page.Next
	}
	s.t.Fatal("the listing does not end")
	return nil
}

func TestFoldersThatStartWithDeletedKeysCostNoFurtherScans(t *testing.T) {
	// In virtual time, a stall of the machine causes no hedged requests.
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Enabled)
		var want []string
		for i := range 60 {
			folder := fmt.Sprintf("%02d/", i)
			s.putDeleteMarkers(folder, 2)
			if i%3 != 0 {
				s.putEmpty(folder + "live")
				want = append(want, folder)
			}
		}
		s.putDeleteMarkers("zz/", 1)
		settleDecisions()

		var scans atomic.Int64
		count := func(*metadata.ScanReply) { scans.Add(1) }
		s.listed.Store(&count)
		if got := s.listFolders(MaxListKeys); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if drives := len(s.control.Layout().Drives()); scans.Load() > int64(drives) {
			t.Errorf("the listing scanned %d times, want at most one scan on each of %d drives", scans.Load(), drives)
		}
	})
}

// settleDecisions lets the confirmations of earlier writes reach the drives, in virtual time.
func settleDecisions() {
	<-time.After(time.Minute)
	synctest.Wait()
}

// A drive that passes over a deletion must not let another drive's outdated row prove a folder, and an
// outdated deletion must not hide one.
func TestFoldersIgnoreStaleDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Enabled)
		s.putEmpty("deleted/000000", "replaced/000000")
		s.putDeleteMarkers("revived/", 2)
		s.putDeleteMarkers("long/", 100) // A short page cannot pass over all of these.
		s.putDeleteMarkers("longer/", 100)
		s.putEmpty("longer/live")
		settleDecisions()

		drive := s.control.Layout().Drives()[0].Num
		s.down[drive].Store(true)
		s.putDeleteMarkers("deleted/", 1)
		s.putDeleteMarkers("replaced/", 1)
		s.putEmpty("replaced/live", "revived/000001")
		settleDecisions()
		s.down[drive].Store(false)

		want := []string{"longer/", "replaced/", "revived/"}
		for range coverSalts {
			for _, limit := range []int{1, 2, MaxListKeys} {
				if got := s.listFolders(limit); !slices.Equal(got, want) {
					t.Fatalf("with the limit %d, got %q, want %q", limit, got, want)
				}
			}
		}
	})
}
