package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// pop deletes the current version of "k", so that the newest older version becomes current.
func (c *cluster) pop(ctx context.Context, cl *Client) error {
	c.ids++
	apply := func(base *State, rows []Version) (*Change, error) {
		ch := &Change{NextSeq: base.NextSeq}
		if len(rows) > 0 {
			ch.Current, ch.Older, ch.Drop = &rows[0], base.Older-1, []uint64{rows[0].Seq}
		}
		return ch, nil
	}
	op := Operation{ID: c.ids, Query: Query{Below: ^uint64(0)}, Apply: apply}
	_, err := cl.Update(ctx, c.group("k"), addr("k"), op)
	return err
}

// listVersions returns the ETags of one page of versions, with a star for the latest.
func (c *cluster) listVersions(cl *Client, o ScanOptions) (list []string) {
	c.t.Helper()
	cover, err := c.layout.Cover(0)
	must(c.t, err)
	o.Bucket = 7
	page, err := cl.ScanVersions(c.t.Context(), cover, o)
	must(c.t, err)
	for _, it := range page.Items {
		if list = append(list, it.Version.ETag); it.Latest {
			list[len(list)-1] += "*"
		}
	}
	return list
}

func TestVersionThatBecomesCurrentIsNotOmitted(t *testing.T) {
	readers := map[string]func(*cluster, *Client) []string{
		"first page": func(c *cluster, cl *Client) []string { return c.listVersions(cl, ScanOptions{}) },
		"later page": func(c *cluster, cl *Client) []string {
			return c.listVersions(cl, ScanOptions{After: []byte("k"), AfterSeq: 3})
		},
		"older versions": func(c *cluster, cl *Client) (list []string) {
			s := c.read(cl, "k").State
			for below, more := s.Current.Seq, true; more; {
				page, again, err := cl.OlderVersions(c.t.Context(), c.group("k"), ReadOptions{}, new(addr("k")), s, below, 1)
				must(c.t, err)
				if more = again; len(page) > 0 {
					list, below = append(list, page[0].ETag), page[0].Seq
				}
			}
			if len(list) > 0 {
				list[0] += "*"
			}
			return list
		},
	}
	for name, read := range readers {
		for deleted, want := range map[int][]string{1: {"2*", "1"}, 2: {"1*"}, 3: nil} {
			// The drives learn that the deletion is chosen either before the rows are read, or after.
			for _, wait := range []time.Duration{time.Second, 0} {
				t.Run(fmt.Sprintf("%s, %d deleted, after %v", name, deleted, wait), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
						writer := NewClient(ClientConfig{Replicas: c, FlushAfter: 500 * time.Millisecond})
						for _, etag := range []string{"1", "2", "3"} {
							must(t, c.push(t.Context(), writer, "k", etag))
							synctest.Wait()
						}
						left := deleted
						reader := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, m any) {
							if _, ok := m.(*VersionsRequest); ok {
								for ; left > 0; left-- {
									must(t, c.pop(t.Context(), writer))
									synctest.Wait()
								}
								time.Sleep(wait)
							}
						}}})
						if got := read(c, reader); !slices.Equal(got, want) {
							t.Errorf("got %q, want %q", got, want)
						}
						must(t, errors.Join(reader.Close(t.Context()), writer.Close(t.Context())))
					})
				})
			}
		}
	}
}

func TestVersionsOfConstantlyWrittenKeyAreListed(t *testing.T) {
	for _, olderBuild := range []bool{false, true} {
		t.Run(fmt.Sprint("older build: ", olderBuild), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
				writer := NewClient(ClientConfig{Replicas: c, FlushAfter: time.Hour})
				want := []string{"5*", "4", "3", "2", "1"}
				for i := range want {
					must(t, c.push(t.Context(), writer, "k", fmt.Sprint(i+1)))
					synctest.Wait()
				}
				requests := 0
				reader := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, m any) {
					switch m := m.(type) {
					case *VersionsRequest: // It always finds a new, undecided state.
						requests++
						must(t, c.push(t.Context(), writer, "k", "temporary"))
						synctest.Wait()
						must(t, c.pop(t.Context(), writer))
						synctest.Wait()
					case *ReadRequest:
						if olderBuild {
							m.Query.Page = 0
						}
					}
				}}})
				if got := c.listVersions(reader, ScanOptions{}); !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				if !olderBuild && requests > len(c.drives) {
					t.Errorf("%d requests for version rows, want at most one per drive", requests)
				}
				must(t, errors.Join(reader.Close(t.Context()), writer.Close(t.Context())))
			})
		})
	}
}

// A member that is offline during a drop keeps the tombstone. After the key has been created again,
// that tombstone is an earlier state, although it has the higher State.Index.
func TestLeftoverTombstoneDoesNotHideVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
		cl := c.client()
		must(t, errors.Join(c.push(t.Context(), cl, "k", "a"), c.push(t.Context(), cl, "k", "b")))
		must(t, errors.Join(c.pop(t.Context(), cl), c.pop(t.Context(), cl)))
		time.Sleep(time.Second)
		g := c.group("k")
		tombstone := c.read(cl, "k").Ballot
		for _, drive := range g.Drives[1:] {
			header := Header{Drive: drive, Partition: g.Partition, Epoch: g.Epoch}
			must(t, c.drives[drive-1].Drop(t.Context(), &DropRequest{Header: header, Address: addr("k"), Ballot: tombstone}))
		}

		first := int(g.Drives[0]) - 1
		c.set(first, func(d *testDrive) { d.gone = true })
		must(t, errors.Join(c.push(t.Context(), cl, "k", "1"), c.push(t.Context(), cl, "k", "2")))
		time.Sleep(time.Second)
		c.set(first, func(d *testDrive) { d.gone = false })

		if got, want := c.listVersions(cl, ScanOptions{}), []string{"2*", "1"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		must(t, cl.Close(t.Context()))
	})
}
