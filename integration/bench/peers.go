package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/integration/harness"
)

// A peer is another S3 server that Ostraka is compared with.
type peer struct {
	name    string
	program string // The peer is measured if this program is on PATH.
	// single starts one node, and cluster starts one for each drive. cluster is nil if the peer has no comparable mode.
	single, cluster func(ctx context.Context, b *testbed) (*store, error)
}

var peers = []peer{
	{minioName, "minio", singleMinIO, minioCluster},
	{"SeaweedFS", "weed", singleSeaweedFS, nil}, // It applies erasure coding only to full volumes.
	{"Garage", "garage", singleGarage, garageCluster},
	{versityName, "versitygw", singleVersityGW, nil}, // It is a gateway to one file system.
}

func ostrakaPeer(name, binary string) peer {
	return peer{name: name, program: binary,
		single: func(ctx context.Context, b *testbed) (*store, error) {
			return b.startStandalone(ctx, b.driveCount(), "--profile", b.profile())
		},
		cluster: func(ctx context.Context, b *testbed) (*store, error) {
			return b.cluster(ctx, b.driveCount(), b.profile(), false)
		}}
}

// startPeer starts a process that logs to a file in the testbed's directory.
func (b *testbed) startPeer(node int, env []string, program string, args ...string) (*harness.Process, error) {
	log, err := os.OpenFile(filepath.Join(b.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := b.memory.confine(b.network.command(node, program, args...))
	cmd.Dir = b.dir
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = append(append(os.Environ(), "HOME="+b.dir), env...)
	p, err := harness.Start(cmd)
	if err != nil {
		return nil, err
	}
	b.peers = append(b.peers, p)
	return p, nil
}

// untilServing waits until the store accepts objects. If it does not, the error includes its log.
func (b *testbed) untilServing(ctx context.Context, s *store) error {
	err := until(ctx, "the server to accept objects", func(ctx context.Context) error {
		load := b.load(ctx, s, []string{"--ops", "put", "--sizes", "1", "--max-ops", "1", "--clients", "1"})
		load.Stderr = nil
		return load.Run()
	})
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(b.dir, "log")) // The timeout is reported in any case.
		return fmt.Errorf("%w\n%s", err, log[max(0, len(log)-2000):])
	}
	return nil
}

// MINIO_CI_CD lets MinIO use directories on the root file system. SSE-S3 needs the key.
var minioEnv = []string{"MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey,
	"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_CI_CD=on",
	"MINIO_KMS_SECRET_KEY=benchmark:" + base64.StdEncoding.EncodeToString([]byte(secretKey[:32]))}

func (b *testbed) startMinIO(node int, address string, drives ...string) (*harness.Process, error) {
	args := []string{"server", "--quiet", "--address", address}
	if b.certificates != "" {
		args = append(args, "--certs-dir", b.certificates)
	}
	return b.startPeer(node, minioEnv, "minio", append(args, drives...)...)
}

func singleMinIO(ctx context.Context, b *testbed) (*store, error) {
	at, err := harness.FreeAddresses(1)
	if err != nil {
		return nil, err
	}
	drives := "d1"
	if n := b.driveCount(); n > 1 {
		drives = fmt.Sprintf("d{1...%d}", n)
	}
	p, err := b.startMinIO(0, at[0], filepath.Join(b.dir, "alone", drives))
	if err != nil {
		return nil, err
	}
	s := &store{endpoint: b.url(at[0]), processes: []*harness.Process{p}}
	return s, b.untilServing(ctx, s)
}

func minioCluster(ctx context.Context, b *testbed) (*store, error) {
	at, err := b.network.addresses(b.driveCount(), 1)
	if err != nil {
		return nil, err
	}
	var drives []string
	for i := range at {
		at[i][0] = strings.Replace(at[i][0], "127.0.0.1", isolatedHost, 1)
		drives = append(drives, b.url(at[i][0])+filepath.Join(b.dir, fmt.Sprint("d", i)))
	}
	s := &store{endpoint: b.url(at[0][0])}
	for i := range at {
		p, err := b.startMinIO(i, at[i][0], drives...)
		if err != nil {
			return nil, err
		}
		s.processes = append(s.processes, p)
		s.nodes = append(s.nodes, b.url(at[i][0]))
	}
	return s, b.untilServing(ctx, s)
}

func singleSeaweedFS(ctx context.Context, b *testbed) (*store, error) {
	ports := []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"}
	at, err := harness.FreeAddresses(len(ports))
	if err != nil {
		return nil, err
	}
	config := filepath.Join(b.dir, "s3.json")
	identities := fmt.Sprintf(`{"identities": [{"name": "admin", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKey, secretKey)
	if err := os.WriteFile(config, []byte(identities), 0o600); err != nil {
		return nil, err
	}
	args := []string{"server", "-dir=" + b.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=1024", "-volume.max=100", "-s3", "-s3.port.iceberg=0", "-s3.config=" + config}
	for i, name := range ports {
		_, port, _ := net.SplitHostPort(at[i]) // The addresses are valid.
		args = append(args, "-"+name+"="+port)
	}
	p, err := b.startPeer(0, nil, "weed", args...)
	if err != nil {
		return nil, err
	}
	s := &store{endpoint: "http://" + at[0], processes: []*harness.Process{p}}
	return s, b.untilServing(ctx, s)
}

func singleVersityGW(ctx context.Context, b *testbed) (*store, error) {
	at, err := harness.FreeAddresses(1)
	if err != nil {
		return nil, err
	}
	data := filepath.Join(b.dir, "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		return nil, err
	}
	// By default, it logs every request and closes the connection afterwards.
	args := []string{"--port", at[0], "--access", accessKey, "--secret", secretKey, "--quiet", "--keep-alive", "posix", data}
	p, err := b.startPeer(0, nil, "versitygw", args...)
	if err != nil {
		return nil, err
	}
	s := &store{endpoint: "http://" + at[0], processes: []*harness.Process{p}}
	return s, b.untilServing(ctx, s)
}

const garageConfig = `metadata_dir = "%[1]s/meta"
data_dir = "%[1]s/data"
metadata_fsync = true
data_fsync = true
replication_factor = %[2]d
rpc_bind_addr = "%[3]s"
rpc_public_addr = "%[3]s"
rpc_secret = "%[4]s"

[s3_api]
s3_region = "us-east-1"
api_bind_addr = "%[5]s"
`

func singleGarage(ctx context.Context, b *testbed) (*store, error) { return garage(1)(ctx, b) }

func garageCluster(ctx context.Context, b *testbed) (*store, error) {
	return garage(b.driveCount())(ctx, b)
}

// garage returns the function that starts n Garage nodes. A cluster keeps three copies, so that it
// survives the loss of two nodes without losing data, as the profile 2+2 does.
func garage(n int) func(context.Context, *testbed) (*store, error) {
	return func(ctx context.Context, b *testbed) (*store, error) {
		at, err := b.network.addresses(n, 2) // S3 and RPC
		if err != nil {
			return nil, err
		}
		configOf := func(i int) string { return filepath.Join(b.dir, strconv.Itoa(i)+".toml") }
		run := func(node int, args ...string) (out []byte, err error) {
			err = until(ctx, "garage "+args[0], func(ctx context.Context) error {
				out, err = exec.CommandContext(ctx, "garage", append([]string{"-c", configOf(node)}, args...)...).Output()
				return err
			})
			return out, err
		}
		s := &store{endpoint: "http://" + at[0][0]}
		var setup [][]string
		for i := range n {
			config := fmt.Sprintf(garageConfig, filepath.Join(b.dir, strconv.Itoa(i)), min(n, 3), at[i][1], secretKey, at[i][0])
			if err := os.WriteFile(configOf(i), []byte(config), 0o600); err != nil {
				return nil, err
			}
			p, err := b.startPeer(i, []string{"RUST_LOG=error"}, "garage", "-c", configOf(i), "server")
			if err != nil {
				return nil, err
			}
			s.processes = append(s.processes, p)
			out, err := run(i, "node", "id", "--quiet")
			if err != nil {
				return nil, err
			}
			node := strings.TrimSpace(string(out)) // ID@ADDRESS
			if i > 0 {
				setup = append(setup, []string{"node", "connect", node})
			}
			id, _, _ := strings.Cut(node, "@")
			setup = append(setup, []string{"layout", "assign", "--zone", fmt.Sprint("z", i), "--capacity", "100G", id})
		}
		setup = append(setup, []string{"layout", "apply", "--version", "1"},
			[]string{"key", "import", "--yes", accessKey, secretKey}, []string{"key", "allow", "--create-bucket", accessKey})
		for _, args := range setup {
			if _, err := run(0, args...); err != nil {
				return nil, err
			}
		}
		return s, b.untilServing(ctx, s)
	}
}
