package alerts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

// deployment holds the doctor's facts about a deployment, to which a test adds a trouble.
type deployment struct{ doctor.Facts }

// healthyServer returns a standalone server with four drives.
func healthyServer() *deployment {
	d := &deployment{}
	d.Reports = []doctor.Report{{}}
	for num := range uint16(4) {
		d.Drives = append(d.Drives, doctor.Drive{Number: num + 1, Path: fmt.Sprint("/mnt/d", num+1)})
	}
	return d
}

// healthyCluster returns three nodes with two drives each.
func healthyCluster() *deployment {
	d := &deployment{}
	for i := range uint16(3) {
		node := doctor.Node{Name: fmt.Sprint("n", i+1)}
		d.Reports = append(d.Reports, doctor.Report{Node: node.Name})
		d.Drives = append(d.Drives, doctor.Drive{Number: 2*i + 1, Node: node, Path: "/mnt/d1"}, doctor.Drive{Number: 2*i + 2, Node: node, Path: "/mnt/d2"})
	}
	return d
}

func (d *deployment) isCluster() bool { return len(d.Drives) == 6 }

// report adds findings that only the last process can detect.
func (d *deployment) report(findings ...doctor.Finding) {
	last := &d.Reports[len(d.Reports)-1]
	last.Findings = append(last.Findings, findings...)
}

func (d *deployment) stopNode(name string) {
	d.Reports = slices.DeleteFunc(d.Reports, func(r doctor.Report) bool { return r.Node == name })
	for _, drive := range d.Drives {
		if drive.Node.Name == name {
			drive.Node.Offline = "its state is failed"
			d.Offline = append(d.Offline, drive)
		}
	}
	d.report(doctor.Warn(doctor.SettingsUnconfirmed, "a node has not confirmed a change")...)
}

var troubleStart = time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)

// messagesFor returns the message about a deployment's trouble, and the one after its end.
func messagesFor(d *deployment) (raised, resolved adminapi.AlertMessage) {
	s := &state{}
	at := troubleStart
	var last delivery
	next := func(facts *doctor.Facts) (m adminapi.AlertMessage) {
		diagnosis := doctor.Diagnose(facts)
		o := observation{findings: diagnosis.Findings, locations: diagnosis.Locations, elapsed: checkEvery}
		o.uptimes = map[string]time.Duration{"": day}
		o.retired = func(uint16) bool { return false }
		for range 2 * flapWindow / checkEvery {
			o.at = at
			s.observe(o)
			at = at.Add(checkEvery)
		}
		m, last.Marks = s.compare(last, at)
		m.Deployment = "nas"
		m.HealthURL = "https://console.example.net/store"
		return m
	}
	raised = next(&d.Facts)
	return raised, next(&doctor.Facts{})
}

// loseQuorum fails the only drive of a server, or two nodes of a cluster.
func loseQuorum(d *deployment) {
	if d.isCluster() {
		d.stopNode("n2")
		d.stopNode("n3")
	} else {
		d.Drives = d.Drives[:1]
		d.Offline = d.Drives
	}
	d.NoLeader = "no quorum"
	d.NotReady = "too few drives"
	d.Removal = doctor.RemovalLossy
	d.Unreadable = true
	d.Unwritable = true
	d.NoUploads = true
	d.NoQuorum = true
}

func TestTitlesOfTheLikeliestTroubles(t *testing.T) {
	for _, c := range []struct {
		name            string
		cause           func(*deployment)
		server, cluster string
	}{{
		name:    "a drive fails",
		cause:   func(d *deployment) { d.Offline = d.Drives[2:3] },
		server:  "drive 3 at /mnt/d3 is offline",
		cluster: "drive 3 at /mnt/d1 on node n2 is offline",
	}, {
		name:    "too many drives fail",
		cause:   loseQuorum,
		server:  "drive 1 at /mnt/d1 is offline, and all requests fail",
		cluster: "nodes n2, n3 are offline, and all requests fail",
	}, {
		name: "a machine fails",
		cause: func(d *deployment) {
			if d.isCluster() {
				d.stopNode("n2")
			} else {
				d.report(doctor.RepeatedCrashes(3))
			}
		},
		server:  "the server has crashed or was killed 3 times in a row",
		cluster: "node n2 (drives 3, 4) is offline",
	}, {
		name:    "a disk has errors",
		cause:   func(d *deployment) { d.FailingDrives = d.Drives[1:2] },
		server:  "drive 2 at /mnt/d2 is online, but failing",
		cluster: "drive 2 at /mnt/d2 on node n1 is online, but failing",
	}, {
		name:    "a disk is almost full",
		cause:   func(d *deployment) { d.Space = []doctor.Space{{Drive: d.Drives[0], Total: 100, Free: 3}} },
		server:  "there is little free space on drive 1 at /mnt/d1",
		cluster: "there is little free space on drive 1 at /mnt/d1 on node n1",
	}, {
		name: "the disks are full",
		cause: func(d *deployment) {
			for _, drive := range d.Drives {
				d.Full = append(d.Full, drive.Number)
			}
			d.Unwritable = true
			d.NoUploads = true
			d.report(doctor.Warn(doctor.RecoveryFileOutdated, "no space left on device")...)
		},
		server:  "there is no free space on drives 1, 2, 3, 4, and uploads fail",
		cluster: "there is no free space on drives 1, 2, 3, 4, 5, 6, and uploads fail",
	}, {
		name:    "objects are damaged",
		cause:   func(d *deployment) { d.Lost.Count = 2 },
		server:  "some versions of 2 objects cannot be read, because too few intact shards remain",
		cluster: "some versions of 2 objects cannot be read, because too few intact shards remain",
	}, {
		name: "a replica is unreachable",
		cause: func(d *deployment) {
			d.FailingDestinations = 2
			d.FailingRemotes = []string{"offsite"}
			d.Reports[0].Stalls = []doctor.Stall{{Kind: doctor.ReplicationWork, Remote: "offsite", Minutes: 6}}
		},
		server:  "replication to remote offsite fails",
		cluster: "replication to remote offsite fails",
	}, {
		name:    "the certificate has expired",
		cause:   func(d *deployment) { d.report(doctor.Expiry(doctor.HTTPSFiles, troubleStart, troubleStart)...) },
		server:  "the HTTPS certificate expired on 2027-01-02 12:00 UTC",
		cluster: "the HTTPS certificate expired on 2027-01-02 12:00 UTC (on n3)",
	}, {
		name:    "the backup disk is missing",
		cause:   func(d *deployment) { d.report(doctor.Warn(doctor.BackupFailing, "no such directory")...) },
		server:  "automatic backups of the configuration are failing",
		cluster: "automatic backups of the configuration are failing (on n3)",
	}} {
		for d, want := range map[*deployment]string{healthyServer(): c.server, healthyCluster(): c.cluster} {
			c.cause(d)
			raised, resolved := messagesFor(d)
			if got := title(&raised); got != "nas: "+want {
				t.Errorf("%s: got the title %q, want %q", c.name, got, "nas: "+want)
			}
			text := body(&raised, mailLimit, nil)
			if !strings.Contains(text, "It began at 2027-01-02 12:00 UTC") || regexp.MustCompile(`(?i)leader|control plane`).MatchString(text) {
				t.Errorf("%s: got %q, want the start, and no mention of a leader or a control plane", c.name, text)
			}
			for _, drive := range raised.Findings[0].Drives {
				if at := d.Drives[drive-1]; !strings.Contains(text, at.Path) && !(d.isCluster() && strings.Contains(text, at.Node.Name)) {
					t.Errorf("%s: %q names neither the path nor the node of drive %d", c.name, text, drive)
				}
			}

			list, _ := bodyParts(&resolved, mailLimit, nil)
			text = title(&resolved) + "\n" + list
			if resolved.Kind != adminapi.AlertCleared || regexp.MustCompile(`\b(is|are|fails?|cannot|the problem)\b`).MatchString(text) {
				t.Errorf("%s: after its end, got %q, want the past tense and a topic", c.name, text)
			}
			t.Logf("%s\n%s", title(&raised), title(&resolved))
		}
	}
}

func TestMessagesAboutADeadOnlyDisk(t *testing.T) {
	d := healthyServer()
	loseQuorum(d)
	d.report(doctor.Memory(256 << 20)...)
	raised, resolved := messagesFor(d)
	for m, want := range map[*adminapi.AlertMessage]string{
		&raised: `nas: drive 1 at /mnt/d1 is offline, and all requests fail (+1 more)
New: Drive 1 at /mnt/d1 is offline, and all requests fail. Some data may be unrecoverable without drive 1. It began at 2027-01-02 12:00 UTC.
New: The process has only 256 MiB of memory, so the kernel may kill it under load. It began at 2027-01-02 12:00 UTC.

Run "ostraka doctor" for the details and the next step.
Health page: https://console.example.net/store
Codes: TOO_MANY_OFFLINE (error), MEMORY_LOW (warning)`,
		&resolved: `nas: resolved: the outage of too many drives (drive 1 at /mnt/d1) (+1 more)
Resolved: the outage of too many drives (drive 1 at /mnt/d1) lasted from 2027-01-02 12:00 UTC to 2027-01-02 13:59 UTC.
Resolved: the shortage of memory lasted from 2027-01-02 12:00 UTC to 2027-01-02 13:59 UTC.

Nothing needs attention.
Health page: https://console.example.net/store
Codes: TOO_MANY_OFFLINE (ended), MEMORY_LOW (ended)`,
	} {
		if got := title(m) + "\n" + body(m, mailLimit, nil); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	}
	if first := raised.Findings[0]; first.Code != doctor.NoLeader || first.FollowsFrom != doctor.TooManyOffline || len(resolved.Resolved) != 3 {
		t.Errorf("the webhook gets %+v, and then %+v; want NO_LEADER in both", raised.Findings, resolved.Resolved)
	}
}

func TestTitleStatesTheWorstProblem(t *testing.T) {
	m := &adminapi.AlertMessage{Deployment: "nas", Kind: adminapi.AlertReminder, Findings: []adminapi.FindingRecord{
		{Severity: doctor.Warning, Summary: "A warning.", New: true},
		{Severity: doctor.Error, Summary: "An error that has stopped.", AbsentSince: &troubleStart},
		{Severity: doctor.Error, Summary: "MinIO's error. More about it.", Nodes: []string{"n1", "n2"}},
	}}
	if got, want := title(m), "nas: reminder: MinIO's error (on n1, n2) (+1 more)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
