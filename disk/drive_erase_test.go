package disk

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

func testErasure() Erasure {
	return Erasure{
		Drive:        testIdentity(3).Drive,
		MetadataDirs: ssdOptions().MetadataDirs,
		IsSecret:     func(name string) bool { return strings.HasPrefix(name, "secret") },
	}
}

func TestErasureSurvivesAPowerCutAtEveryStep(t *testing.T) {
	for _, home := range []string{"d", testLocation} {
		fs := vfs.NewCrashableMem()
		var d *Drive
		if home == "d" {
			d = makeDrive(t, fs, testOptions())
		} else {
			d = makeSSDDrive(t, fs, ssdOptions())
		}
		mustClose(t, d)
		for _, name := range []string{"d/secret", home + "/secret-too", "d/other"} {
			check(t, vfsx.ReplaceFile(fs, name, []byte("x")))
		}

		states := crashAtEveryStep(newRand(t), fs, func(fs vfs.FS, start func()) {
			start()
			check(t, EraseSecrets(fs, "d", testErasure()))
		})
		for where, fs := range states {
			if Inspect(fs, "d").Identity.Retired == "" && !exists(fs, home+"/secret-too") {
				t.Errorf("%s: a file was deleted before the drive was retired", where)
			}
			check(t, EraseSecrets(fs, "d", testErasure()))
			database, err := fs.List(home + "/" + metaDir)
			check(t, err)
			if len(database) > 0 || exists(fs, "d/secret") || exists(fs, home+"/secret-too") {
				t.Errorf("%s: a secret file or the database files %q remain", where, database)
			}
			if !exists(fs, "d/other") || !exists(fs, "d/"+shardsDir) || Inspect(fs, "d").Identity.Released != ReleaseFinished {
				t.Errorf("%s: another file is missing, or the drive is not marked as released", where)
			}
		}
	}
}

func TestErasureLeavesDoubtfulDrivesUnchanged(t *testing.T) {
	for name, change := range map[string]func(*Identity){
		"another drive":   func(id *Identity) { id.Drive = NewID() },
		"quarantined":     func(id *Identity) { id.Hold = &Hold{Why: "test"} },
		"damaged records": func(id *Identity) { id.Damage = "test" },
		"lost records":    func(id *Identity) { id.Retired = "test" },
		"pinned databases": func(id *Identity) {
			id.OldDatabases = []string{"meta/retired-1-1"}
			id.setPinned(true)
		},
	} {
		fs := vfs.NewMem()
		mustClose(t, makeDrive(t, fs, testOptions()))
		id := Inspect(fs, "d").Identity
		change(id)
		check(t, writeIdentity(fs, "d", id))

		err := EraseSecrets(fs, "d", testErasure())
		database, _ := fs.List("d/" + metaDir)
		isRejected := errs.Is(err, errs.Precondition) || StatusOf(err) == WrongDrive
		if !isRejected || len(database) == 0 || Inspect(fs, "d").Identity.Released != "" {
			t.Errorf("%s: got the error %v and the database files %q; want a rejection", name, err, database)
		}
	}
}
