package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/notify"
)

func notificationRule() []byte {
	n := bucket.Notification{Rules: []bucket.NotificationRule{{ID: "all", Target: "sim",
		Events: []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:Delete", "s3:LifecycleExpiration:Delete"}}}}
	return n.Encode()
}

// eventLog is the state of the notification target. Injected store faults do not affect it.
type eventLog struct {
	down bool
	// keyed by version ID; created holds the key and size, and removed the event name
	created, removed map[string]string
}

// Target implements notify.Targets.
func (f *features) Target(arn, _ string) (string, notify.Target, error) { return arn, f, nil }

// Send implements notify.Target. A removal event is checked as soon as it arrives, while the
// version's lock may still be active.
func (f *features) Send(_ context.Context, message []byte) error {
	var m struct {
		Records []struct {
			EventName string
			S3        struct {
				Object struct {
					Key, VersionID string
					Size           int
				}
			}
		}
	}
	if err := json.Unmarshal(message, &m); err != nil {
		f.w.failf("notifications: malformed message %s: %v", message, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.events.down {
		f.counts["delivery failed"]++
		return errors.New("the target is down")
	}
	for _, r := range m.Records {
		o := r.S3.Object
		f.w.tracef("features: event %s %+v", r.EventName, o)
		if r.EventName == "ObjectCreated:Put" {
			key, _ := url.QueryUnescape(o.Key)
			f.events.created[o.VersionID] = fmt.Sprint(key, " ", o.Size)
			continue
		}
		f.events.removed[o.VersionID] = r.EventName
		f.counts[r.EventName]++
		if v := f.version(o.VersionID); v != nil {
			f.checkRemoval(v)
		}
	}
	return nil
}

// checkEvents checks that every creation and removal produced an event, and that there are no other
// events. listed is the final listing.
func (f *features) checkEvents(listed map[string]*object.Info) {
	missing := func() string {
		f.mu.Lock()
		defer f.mu.Unlock()
		ids := slices.Concat(slices.Collect(maps.Keys(listed)), slices.Collect(maps.Keys(f.events.created)))
		for _, v := range f.versions {
			ids = append(ids, v.id)
		}
		for _, id := range ids {
			if f.events.created[id] == "" {
				return "the creation of version " + id
			}
			if listed[id] == nil && f.events.removed[id] == "" {
				return "the removal of version " + id
			}
		}
		return ""
	}
	if !eventually(func() bool { return missing() == "" }) {
		f.w.failf("notifications: no event reports %s", missing())
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, got := range f.events.created {
		if v := f.version(id); !f.attempts[got] || v != nil && got != fmt.Sprint(v.key, " ", len(v.body)) {
			f.w.failf("notifications: an event reports version %s as %q, which no client wrote", id, got)
		}
	}
	for id, event := range f.events.removed {
		if listed[id] != nil {
			f.w.failf("notifications: version %s exists, but was reported as %s", id, event)
		}
	}
}

// eventDrive is a linked drive that also exposes the event index and the recent replication marks,
// which only the drive's own process can read.
type eventDrive struct {
	linked
	local *disk.Drive
	w     *world
}

func (d eventDrive) HeardEvents() []metadata.EventHint { return d.local.HeardEvents() }

func (d eventDrive) RecentBacklog() []metadata.Address { return d.local.RecentBacklog() }

func (d eventDrive) Events(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error) {
	return d.local.Events(ctx, after, limit)
}
