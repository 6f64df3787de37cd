//go:build linux

package service

import (
	"fmt"
	"strings"
	"testing"
)

// install installs a package from /test, and starts the service with an XFS disk at each directory.
func (m *machine) install(deb string, dirs ...string) {
	m.t.Helper()
	m.run("install "+deb, "dpkg -i /test/"+deb)
	m.run("prepare the disks", fmt.Sprintf(`
		number=0
		for dir in %s; do
			add_disk $((++number)) $dir
			chown ostraka $dir
		done
		configure 'drives: [%s]' 'shutdown-delay: 0s'`, strings.Join(dirs, " "), strings.Join(dirs, ", ")))
	m.run("start the service", `
		systemctl enable --now ostraka
		ostraka admin keys `+dirs[0]+` >keys`)
}

var usualDisks = []string{"/mnt/d1", "/mnt/d2", "/mnt/d3", "/mnt/d4"}

func TestInstallAndRemove(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4)
	m.run("install the package", `
		apt-get install -y /test/ostraka.deb
		prints '^inactive' systemctl is-active ostraka
		systemctl enable --now ostraka`)
	m.run("use the default drives", `
		sudo ostraka admin keys /var/lib/ostraka/d1 >keys
		client put trial 8
		sudo ostraka admin info`)

	m.run("switch to real disks, with a declared state", `
		for n in 1 2 3 4; do
			add_disk $n /mnt/d$n
			chown ostraka /mnt/d$n
		done
		echo 'buckets: {first: {}}' >/etc/ostraka/state.yaml
		configure 'drives: ["/mnt/d{1...4}"]' 'new-store: true' 'apply: /etc/ostraka/state.yaml' 'audit-log: /var/log/ostraka/audit.log'
		systemctl daemon-reload && systemctl restart ostraka
		sed -i /^new-store/d /etc/ostraka/ostraka.yaml
		ostraka admin keys /mnt/d1 >keys
		await_ready`)
	m.put("real")
	m.try("a healthy start logs no problem", `
		sudo ostraka doctor
		prints 'serves S3' service_log
		omits NOT_READY service_log
		test "$(service_log --priority warning | grep -v 'because --new-store is set')" = ''`)
	m.try("the sandbox protects the system", `
		for dir in /etc /usr /home; do
			prints Read-only nsenter --mount --target "$(service_property MainPID)" touch $dir/file
		done`)
	m.try("the journal has the priorities", `
		echo 'no-such-setting: 1' >>/etc/ostraka/ostraka.yaml
		systemctl reload ostraka
		eventually prints no-such-setting journalctl -u ostraka -p warning
		omits 'level=INFO|<[0-7]>' journalctl -u ostraka -p warning`)

	m.run("systemd restarts a killed server", `
		sed -i /^no-such-setting/d /etc/ostraka/ostraka.yaml
		pid=$(service_property MainPID)
		kill -KILL $pid
		await_restart $pid
		await_ready`)
	m.run("remove the package", `
		apt-get remove -y ostraka
		if pgrep -x ostraka; then false; fi
		test ! -e /usr/bin/ostraka
		test ! -L /etc/systemd/system/multi-user.target.wants/ostraka.service
		grep /mnt/d /etc/ostraka/ostraka.yaml`)
	m.run("install it again", `
		apt-get install -y /test/ostraka.deb
		systemctl enable --now ostraka
		await_ready`)
	m.check()
	m.run("purge the package", `
		dpkg -P ostraka
		test ! -e /etc/ostraka/ostraka.yaml
		id ostraka
		/test/ostraka admin keys /mnt/d1 | cmp - keys`)
}

// allOnline checks that the service can write to all four drives.
const allOnline = `
	await_ready
	prints '"drives_online": ?4' ostraka admin info --json`

func TestUpgrade(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4)
	m.install("previous.deb", "/mnt/d1", "/home/d2", "/usr/local/d3", "/var/lib/ostraka/d4")
	m.put("previous")

	m.run("replace only the binary, and keep the previous unit", `
		install /test/ostraka /usr/bin/
		configure 'cache-size: 0'
		systemctl daemon-reload && systemctl restart ostraka
		runs /test/ostraka`+allOnline)
	m.put("source")
	m.run("the previous unit permits reads from the page cache", `
		for _ in 1 2 3 4; do client check source; done
		test "$(service_property NRestarts)" = 0`)
	m.try("all drives have stayed online", allOnline)
	m.run("roll the binary back", `
		install /test/ostraka-previous /usr/bin/ostraka
		systemctl daemon-reload && systemctl restart ostraka`+allOnline)

	m.run("upgrade the package", `
		pid=$(service_property MainPID)
		apt-get install -y /test/ostraka.deb
		await_restart $pid`+allOnline+`
		runs /test/ostraka`)
	m.put("package")
	m.run("roll the package back", `
		apt-get install -y --allow-downgrades /test/previous.deb
		runs /test/ostraka-previous`+allOnline)
	m.check()

	m.run("upgrade again, and finalize", `
		pid=$(service_property MainPID)
		apt-get install -y /test/ostraka.deb
		await_restart $pid
		await_ready
		sudo ostraka admin cluster finalize`)
	m.check()
}

func TestRollingUpgrade(t *testing.T) {
	m := newMachine(t)
	m.run("install the previous release", "apt-get install -y /test/previous.deb")
	m.run("create a cluster of the service and two other nodes", `
		cat >start-node <<-'END'
			mkdir -p /srv/n$1/d{1,2}
			systemd-run --collect --unit node$1 /test/ostraka-previous server --name n$1 --address 127.0.0.$1:9000 \
				--node-address 127.0.0.$1:7000 --cluster-secret-file /root/secret --shutdown-delay 0s "${@:2}" /srv/n$1/d{1,2}
		END
		bash start-node 2 --expect 3 --profile 4+2
		eventually test -s secret
		bash start-node 3 --join 127.0.0.2:7000
		install -o ostraka -g ostraka -m 600 secret /var/lib/ostraka/secret
		configure 'drives: ["/var/lib/ostraka/d{1...2}"]' 'name: n1' 'node-address: 127.0.0.1:7000' \
			'join: ["127.0.0.2:7000"]' 'cluster-secret-file: /var/lib/ostraka/secret' 'shutdown-delay: 0s'
		systemctl daemon-reload && systemctl enable --now --no-block ostraka
		for n in 1 2 3; do await_ready 127.0.0.$n:9000; done
		ostraka admin keys /var/lib/ostraka/d1 >keys`)
	m.put("previous")

	m.run("the upgrade skips the restart while another node is down", `
		systemctl stop node3
		pid=$(service_property MainPID)
		prints 'NOT restarted' apt-get install -y /test/ostraka.deb
		needrestart -l -r a 2>&1 | tee output
		grep -A 1 'restarts being deferred' output | grep 'restart ostraka.service'
		test "$(service_property MainPID)" = $pid`)
	m.put("degraded")
	m.run("the package reserves and restarts a node that the cluster can spare", `
		bash start-node 3
		ostraka admin node can-stop n1 --wait --timeout 5m
		pid=$(service_property MainPID)
		runs /test/ostraka-previous
		omits 'ostraka: ' apt-get install -y --reinstall /test/ostraka.deb
		prints 'reserved a node' journalctl -u ostraka -u node2 -u node3
		await_restart $pid
		await_ready
		runs /test/ostraka`)

	m.run("the doctor reports a skipped restart", `
		systemctl stop node3
		apt-get install -y /test/next.deb 2>&1 | tee output
		grep 'NOT restarted' output
		eventually prints RESTART_PENDING ostraka doctor`)
	m.run("the printed command restarts the node", `
		bash start-node 3
		pid=$(service_property MainPID)
		eval "$(sed -n 's/.*safe, run: //p' output | tr -d '\r')"
		test "$(service_property MainPID)" != $pid
		await_ready`)
	m.check()
}
