//go:build linux || darwin

package simulation

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
)

// To the server, two years of downtime look like a clock that is ahead.
func TestLifecycleRulesWaitForTheConfirmationOfAJump(t *testing.T) {
	const rules = `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>` +
		`<Expiration><Days>365</Days></Expiration></Rule></LifecycleConfiguration>`
	simulateCluster(t, func(l *liveness) []func() {
		l.clustered = false
		restartAfter := func(downtime time.Duration) {
			l.powerOff(l.machines[0])
			time.Sleep(downtime)
			l.machines[0].off = false
			l.start(l.machines...)
			time.Sleep(70 * time.Minute) // Rules are applied an hour after a start.
		}
		expect := func(wantHeld bool) {
			restartAfter(24 * time.Hour) // The next run starts within a day.
			_, _, err := l.request(l.machines[0], http.MethodHead, plainBucket+"/old", nil)
			_, text := l.consult()
			expired := err != nil && strings.HasPrefix(err.Error(), "404")
			if err != nil && !expired || expired == wantHeld || strings.Contains(text, doctor.ClockJumped) != wantHeld {
				l.failf("want a held lifecycle time: %v; a read returns %v, and the doctor prints %s", wantHeld, err, text)
			}
		}
		create := func() {
			l.createShape(simShape{nodes: 1, drives: 1, data: 1})
			l.put(plainBucket+"?lifecycle", []byte(rules))
			l.put(plainBucket+"/old", []byte("data"))
			time.Sleep(time.Minute)
			restartAfter(2 * 365 * 24 * time.Hour)
			expect(true)
		}
		confirm := func() {
			l.mustRun("clock", "confirm-jump", "--yes")
			expect(false)
		}
		return []func(){create, confirm}
	})
}
