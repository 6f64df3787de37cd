package integration

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// failoverGuide runs the commands of the failover guide for two sites.
type failoverGuide struct {
	t    *testing.T
	a, b *replicationSite
}

func (g failoverGuide) commands(from, to string) string {
	return commandsOf(g.t, "docs/guides/failover.md", from, to)
}

// run runs commands, and checks the exit code of the last one.
func (g failoverGuide) run(exit int, commands string) string {
	g.t.Helper()
	setup := fmt.Sprintf("export PATH=$PWD/bin:$PATH OSTRAKA_ACCESS_KEY=%s OSTRAKA_SECRET_KEY=%s MC_HOST_a=http://%[1]s:%[2]s@%s; A=%s; B=%s\n",
		accessKey, secretKey, g.a.server.addr, g.a.url, g.b.url)
	setup += fmt.Sprintf("cp '%s' a-credentials; cp '%s' b-credentials\n",
		credentialsFile(g.t, accessKey, secretKey), credentialsFile(g.t, g.b.key, g.b.secret))
	if exit != 0 {
		setup += "set +e\n"
	}
	return follow(g.t, fmt.Sprintf("%s%stest $? = %d\n", setup, commands, exit))
}

func TestOneWayFailoverGuideAsWritten(t *testing.T) {
	t.Parallel()
	a, b := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	g := failoverGuide{t, a, b}
	a.bucket("photos", true, false)
	b.bucket("photos", true, false)
	g.run(0, `ostraka admin --endpoint "$A" remote set b "$B" --credentials-file b-credentials
		ostraka admin --endpoint "$A" replication add photos b/photos --delete-markers`+"\n")
	a.put("photos", "old", "written at A")
	g.run(0, g.commands("Failover", "Reversing one-way replication"))
	b.put("photos", "new", "written at B")
	b.tag("photos", "old", "", map[string]string{"changed": "at B"})
	g.run(0, g.commands("Reversing one-way replication", "Rebuilding a lost site")+g.commands("Failback", "Failover to a mirror"))
	wantSameVersions(t, b.contents("photos", true, true), a.contents("photos", true, true))
}

// TestMirrorFailoverGuideAsWritten fails over while site A has changes that site B lacks.
func TestMirrorFailoverGuideAsWritten(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mc"); err != nil {
		lacking(t, "mc is not installed")
	}
	for name, versioned := range map[string]bool{"unversioned source": false, "unversioned MinIO": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var b *replicationSite
			a, deletes := ostrakaSite(t, start(t, 1)), "--deletes"
			if versioned {
				b, deletes = minioSite(t, startMinIO(t)), "--delete-markers"
			} else {
				b = ostrakaSite(t, start(t, 1))
			}
			g := failoverGuide{t, a, b}
			a.bucket("photos", versioned, false)
			b.bucket("photos", !versioned, false)
			a.server.adminExit(0, "remote", "set", "b", b.url, "--credentials-file", credentialsFile(t, b.key, b.secret))
			a.server.adminExit(0, "replication", "add", "photos", "b/photos", deletes)
			for _, key := range []string{"unchanged", "newer-at-a", "newer-at-b"} {
				a.put("photos", key, "first")
			}
			a.awaitReplication("photos")

			t.Log("a planned failover keeps the rule while the sites differ")
			planned := g.commands("Failover to a mirror", "Finding unreplicated changes")
			b.put("photos", "newer-at-b", "other")
			g.run(3, planned)
			b.put("photos", "newer-at-b", "first")
			g.run(0, planned)

			t.Log("only the changed keys are listed")
			a.put("photos", "newer-at-a", "at A!")
			a.put("photos", "only-at-a", "at A!")
			b.put("photos", "newer-at-b", "at B!")
			a.server.adminExit(0, "replication", "add", "photos", "b/photos", deletes)
			out := g.run(3, g.commands("Finding unreplicated changes", "Failback from a mirror"))
			if wantText(t, out, "newer-at-a", "only-at-a", "newer-at-b"); strings.Contains(out, "photos/unchanged") {
				t.Errorf("an unchanged key is listed:\n%s", out)
			}

			t.Log("the bucket is not emptied unless the copy is complete")
			failback := g.commands("Failback from a mirror", "")
			if !versioned {
				failback = strings.Replace(failback, " --delete-markers", "", 1)
			}
			save, _, _ := strings.Cut(failback, `ostraka admin --endpoint "$A" replication wait`)
			empty, _, _ := strings.Cut(failback[len(save):], `ostraka admin --endpoint "$A" import finish`)
			g.run(0, save)
			a.awaitReplication("photos")
			a.remove("photos-saved", "only-at-a", "")
			g.run(3, empty)
			a.wantData("photos", "only-at-a", "", "at A!")

			if !versioned { // The wait has noticed the missing copy, so the rule still exists.
				a.server.adminExit(0, "replication", "remove", "photos", "--force")
			}
			g.run(0, "mc rb --force a/photos-saved\n"+failback)
			a.wantData("photos-saved", "newer-at-a", "", "at A!")
			a.wantData("photos-saved", "only-at-a", "", "at A!")
			a.wantData("photos", "newer-at-b", "", "at B!")
			a.put("photos", "after", "the failback")
			a.awaitReplication("photos")
			b.wantData("photos", "unchanged", "", "first")
			wantSameVersions(t, b.contents("photos", false, false), a.contents("photos", false, false))
		})
	}
}
