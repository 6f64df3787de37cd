//go:build linux

package service

import (
	"fmt"
	"strings"
	"testing"
)

func TestPowerCut(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4)
	m.install("ostraka.deb", usualDisks...)
	m.run("save the configuration", "sync --file-system /etc")

	if err := m.send("client put cut 10000"); err != nil {
		t.Fatal(err)
	}
	for range 40 {
		line, err := m.output.ReadString('\n')
		if err != nil || !strings.HasPrefix(line, "cut/") {
			t.Fatalf("the upload failed: %q, %v", line, err)
		}
		m.acknowledged = append(m.acknowledged, strings.TrimSpace(line))
	}
	m.cutPower()

	m.boot(1, 2, 3, 4)
	m.run("the service starts with all drives", allOnline)
	m.check()
	m.run("the store is healthy", "eventually ostraka doctor")
}

func TestFailedDisk(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4, 5)
	m.install("ostraka.deb", "/mnt/d1", "/home/d2", "/mnt/d3", "/var/lib/ostraka/d4")
	m.put("healthy")

	m.run("fail a disk", "fail_disk 3")
	m.put("failing")
	m.run("the server reports the drive", `
		eventually prints 'Input/output error' stat /mnt/d3
		eventually prints DRIVE_OFFLINE ostraka doctor
		prints /mnt/d3 journalctl -u ostraka -p warning`)
	m.run("the service starts while the failed disk is mounted", `
		systemctl daemon-reload && timeout 300 systemctl restart ostraka
		await_ready`)
	m.put("degraded")

	m.try("unmount the disk", "sudo umount /mnt/d3")
	m.run("replace the disk, without a restart", `
		if grep ' /mnt/d3 ' /proc/mounts; then umount --no-canonicalize --internal-only /mnt/d3; fi
		pid=$(service_property MainPID)
		add_disk 5 /mnt/d3
		chown ostraka /mnt/d3
		systemctl daemon-reload
		sudo ostraka admin drive replace /mnt/d3 --wait
		eventually ostraka doctor
		test "$(service_property MainPID)" = $pid`)

	// The sandbox has its own mounts for these two directories.
	for _, disk := range []struct{ number, dir string }{{"2", "/home/d2"}, {"4", "/var/lib/ostraka/d4"}} {
		m.run("the service starts with a failed disk at "+disk.dir, fmt.Sprintf(`
			systemctl stop ostraka
			xfs_io -x -c 'shutdown -f' %[1]s
			prints 'Input/output error' stat %[1]s
			systemctl daemon-reload && timeout 300 systemctl start ostraka
			await_ready
			systemctl stop ostraka
			umount "$(device %[2]s)"
			mount %[1]s`, disk.dir, disk.number))
	}

	m.run("shorten the wait for a disk", `sed -i '\| /mnt/d1 |s/nofail/&,x-systemd.device-timeout=10/' /etc/fstab`)
	m.reboot(2, 4, 5)
	m.run("the machine boots without a disk", `
		await_ready
		eventually prints DRIVE_OFFLINE ostraka doctor
		omits . ls -A /mnt/d1`)
	m.put("missing")
	m.check()
}

func TestMissingOnlyDisk(t *testing.T) {
	m := newMachine(t, 1)
	m.install("ostraka.deb", "/mnt/d1")
	m.put("before")

	m.run("the server waits for its disk, and sends an alert", `
		systemd-run --property StandardError=file:/root/alerts /test/client alerts
		configure 'alert-url: ["ntfy+http://127.0.0.1:8080/topic"]'
		systemctl stop ostraka
		umount /mnt/d1
		chmod 700 /mnt/d1
		sed -i /^UUID=/d /etc/fstab
		systemctl daemon-reload && systemctl start --no-block ostraka
		eventually grep '/mnt/d1 is missing' alerts
		prints '^activating' systemctl is-active ostraka
		test "$(service_property NRestarts)" = 0`)
	m.run("the waiting server does not block an upgrade", `
		pid=$(service_property MainPID)
		timeout 300 apt-get install -y /test/next.deb
		await_restart $pid
		prints '^activating' systemctl is-active ostraka`)
	m.run("the server continues when the disk is mounted", `
		omits . ls -A /mnt/d1
		mount "$(device 1)" /mnt/d1
		await_ready`)
	m.check()
}

func TestMemoryLimits(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4)
	m.install("ostraka.deb", usualDisks...)
	for _, mebibytes := range []int{256, 512} {
		m.subtest(fmt.Sprint(mebibytes), func() {
			// dd drops the program from the page cache, so that its pages count against the limit too.
			m.run("limit the memory", fmt.Sprintf(`
				systemctl stop ostraka
				systemctl set-property ostraka MemoryMax=%dM MemorySwapMax=0
				sync /usr/bin/ostraka
				dd if=/usr/bin/ostraka iflag=nocache count=0
				systemctl start ostraka
				await_ready
				test "$(cat /sys/fs/cgroup/system.slice/ostraka.service/memory.max)" = %d`, mebibytes, mebibytes<<20))

			prefix := fmt.Sprint("limit", mebibytes)
			m.t.Log(m.run("run the concurrent requests", "client load "+prefix+" >acknowledged"))
			m.acknowledged = strings.Fields(m.run("list the acknowledged objects", "cat acknowledged"))
			m.checkPrefix(prefix)
			m.t.Log(m.run("the server was not killed", `
				test "$(service_property NRestarts)" = 0
				cd /sys/fs/cgroup/system.slice/ostraka.service
				grep . memory.peak memory.events
				grep -qx 'oom_kill 0' memory.events
				grep VmHWM /proc/"$(service_property MainPID)"/status`))
		})
	}
}
