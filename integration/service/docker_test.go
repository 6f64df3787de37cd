//go:build linux

package service

import (
	"fmt"
	"strings"
	"testing"
)

func TestDocker(t *testing.T) {
	m := newMachine(t, 1, 2, 3, 4, 5, 6, 7)
	version := strings.TrimSpace(m.run("start Docker", `
		systemctl start docker
		basename /test/ostraka-*-compat-linux-amd64.image.tar -compat-linux-amd64.image.tar | cut -d - -f 2-`))

	for _, part := range []struct {
		name string
		tags []string // of the release's images that it needs
		run  func(m *machine, version string)
	}{
		{"Compose", []string{version}, runComposeFile},
		{"Disks", []string{version}, runContainerOnDisks},
		{"AddingADisk", []string{version}, addDisksToContainer},
		{"MinIO", []string{version + "-compat"}, convertMinIOVolume},
		{"Images", []string{version, version + "-compat"}, runReleaseImages},
		{"Dockerfile", []string{version + "-compat"}, buildDockerfile},
	} {
		m.subtest(part.name, func() {
			m.run("remove all containers, and load the images", `
				docker ps --all --quiet | xargs -r docker rm --force --volumes
				for tag in `+strings.Join(part.tags, " ")+`; do
					docker image inspect ostraka:$tag >/dev/null || docker load -i /test/ostraka-$tag-linux-amd64.image.tar
				done`)
			part.run(m, version)
		})
	}
}

const checkContainers = "/test/source/deploy/check-containers"

func runReleaseImages(m *machine, version string) {
	m.run("run both images", fmt.Sprintf("%s v%s ostraka:%[2]s ostraka:%[2]s-compat", checkContainers, version))
}

func buildDockerfile(m *machine, version string) {
	m.run("build the stand-ins for the base images", `
		tags=$(sed -n 's/^FROM \(docker.io[^ ]*\).*/--tag \1/p' /test/source/Dockerfile)
		docker build --build-arg VERSION=`+version+` $tags /test/stand-ins
		cp -r /test/source source
		cp /test/stand-ins/{debian-root,licenses} source/deploy/`)
	m.run("build both targets of the Dockerfile", `
		docker build -t built source
		docker build -t built:compat --target compat source`)
	m.run("run both built images", checkContainers+" v"+version+" built built:compat")
}

// composeUp replaces "docker compose up -d --wait". Under emulation, a start can take longer than the
// file's health check allows.
const composeUp = `
	docker compose up -d
	await_ready
	eventually prints '\(healthy\)' docker compose ps`

func runComposeFile(m *machine, version string) {
	m.run("start the Compose file", `
		cp /test/source/deploy/compose.yaml .
		echo VERSION=`+version+` >.env
		`+composeUp+`
		docker compose exec -T ostraka /ostraka admin keys /data/d1 >keys`)
	m.put("compose")
	m.run("recreate its container", `
		docker compose down
		`+composeUp)
	m.check()
	m.run("delete its volumes", "docker compose down --volumes")
}

func runContainerOnDisks(m *machine, version string) {
	create := `
		docker run -d --name ostraka --restart unless-stopped --stop-timeout 60 --ulimit nofile=65536 \
			-p 127.0.0.1:9000:9000 -p 127.0.0.1:9001:9001 -v ostraka-state:/state \
			-v /mnt/ostraka:/data:rslave ostraka:` + version
	const remove = `
		docker stop ostraka
		docker rm ostraka`
	m.run("start a container on four disks", `
		for n in 1 2 3 4; do
			add_disk $n /mnt/ostraka/d$n
			chown 10001 /mnt/ostraka/d$n
		done`+create+`
		await_ready
		docker exec ostraka ostraka admin keys /data/d1 >keys`)
	m.put("disks")
	m.try("a new container does not format the bare mount points", remove+`
		umount /mnt/ostraka/d{1..4}
		chown 10001 /mnt/ostraka/d{1..4}`+create+`
		eventually prints 'new-store' docker logs ostraka
		omits . find /mnt/ostraka -mindepth 2`)
	m.run("a new container uses the mounted disks", remove+`
		mount -a`+create+`
		await_ready`)
	m.check()

	m.run("fail a disk", "fail_disk 3")
	m.put("failing")
	m.run("the container restarts while the failed disk is mounted", `
		eventually prints 'Input/output error' stat /mnt/ostraka/d3
		docker restart ostraka
		await_ready`)
	m.run("replace the disk, without a restart", `
		umount "$(device 3)"
		add_disk 5 /mnt/ostraka/d3
		chown 10001 /mnt/ostraka/d3
		docker exec ostraka ostraka admin drive replace /data/d3 --server-drive /data/d1 --wait`)
	m.check()
}

// addDisksToContainer follows docs/getting-started/single-container.md.
func addDisksToContainer(m *machine, version string) {
	const run = `
		docker run -d --name ostraka --restart unless-stopped --stop-timeout 60 \
			-p 127.0.0.1:9000:9000 -p 127.0.0.1:9001:9001 -v /srv/ostraka:/data -v single-state:/state \
			-e OSTRAKA_ROOT_ACCESS_KEY=admin -e OSTRAKA_ROOT_SECRET_KEY=change-this-secret `
	m.run("start a container with one drive", `
		install -d -o 10001 -g 10001 /srv/ostraka
		echo export AWS_ACCESS_KEY_ID=admin AWS_SECRET_ACCESS_KEY=change-this-secret >keys`+
		run+`ostraka:`+version+` server /data --buckets uploads
		await_ready
		docker exec ostraka ostraka health`)
	m.put("single")

	m.run("recreate it with two more disks", `
		add_disk 6 /mnt/disks/d2
		add_disk 7 /mnt/disks/d3
		chown 10001 /mnt/disks/d{2,3}
		docker stop ostraka
		docker rm ostraka`+
		run+`-v /mnt/disks:/disks:rslave ostraka:`+version+` server /data /disks/d2 /disks/d3
		await_ready`)
	m.run("add the drives, and start the printed plan", `
		docker exec ostraka ostraka admin drive add /disks/d2
		docker exec ostraka ostraka admin drive add /disks/d3 | tee output
		docker exec ostraka $(grep -o 'ostraka admin layout apply .*--profile 2+1' output) --wait
		docker exec ostraka ostraka admin heal status --wait`)
	m.check()
}

func convertMinIOVolume(m *machine, version string) {
	// The data is in the anonymous volume that MinIO's image declares.
	m.run("start a stand-in for MinIO's image, with the real MinIO", `
		tar -C /test/minio -c . | docker import --change 'ENTRYPOINT ["/usr/bin/minio"]' --change 'VOLUME /data' - minio/minio
		cat >compose.yaml <<-END
			services:
			  minio:
			    image: minio/minio
			    command: server /data --console-address :9001
			    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: change-me-please, MINIO_UPDATE: "off"}
			    ports: ["127.0.0.1:9000:9000"]
		END
		echo export AWS_ACCESS_KEY_ID=admin AWS_SECRET_ACCESS_KEY=change-me-please >keys
		docker compose up -d
		eventually curl --fail --silent http://127.0.0.1:9000/minio/health/cluster`)
	m.put("minio")

	m.run("change the image, which converts the volume", `
		sed -i 's|minio/minio|ostraka:`+version+`-compat|' compose.yaml
		docker compose up -d
		await_ready
		prints 'converted the MinIO volume' docker compose logs
		docker compose exec -T minio cat /data/.ostraka/conversion-report.txt`)
	m.check()
	m.put("ostraka")
	m.run("recreate the container", `
		docker compose up -d --force-recreate
		await_ready`)
	m.check()
}
