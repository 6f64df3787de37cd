package integration

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/ostraka/ostraka/integration/harness"
)

// The credentials of the test brokers.
const (
	brokerUser     = "ostraka"
	brokerPassword = "broker-s3cret/pass word"
)

// brokerProcess is a message broker in its own process group. Its address and data persist across
// restarts.
type brokerProcess struct {
	t       *testing.T
	addr    string
	url     string // URL of a notification target for the broker
	command []string
	env     []string
	// prepare fails until the broker is ready, and then creates the stream or queue.
	prepare func() error
	// messages returns all messages that the broker has stored. Messages with the same key are in
	// the order in which they were stored.
	messages func() []string

	proc *harness.Process
	log  harness.Log
}

// findProgram returns the path of a program. Debian installs brokers outside a user's PATH.
func findProgram(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	lacking(t, names[0]+" is not installed")
	return ""
}

func saveFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file.conf")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func (b *brokerProcess) start() {
	b.t.Helper()
	cmd := exec.Command(b.command[0], b.command[1:]...)
	cmd.Env, cmd.WaitDelay, cmd.SysProcAttr = append(os.Environ(), b.env...), time.Second, &syscall.SysProcAttr{Setpgid: true}
	b.proc = supervise(b.t, cmd, &b.log)
	b.t.Cleanup(b.kill)
	waitForProcess(b.t, b.command[0], b.proc, &b.log, 3*time.Minute, 50*time.Millisecond, b.prepare)
}

// kill sends SIGKILL to the broker's processes.
func (b *brokerProcess) kill() {
	b.proc.Kill()
	b.proc = nil
}

// target creates a notification target for the broker in s, and returns its ARN.
func (b *brokerProcess) target(s *server) string {
	b.t.Helper()
	if !strings.Contains(b.url, "@") {
		return s.setTarget(b.t, "broker", b.url)
	}
	return s.setTarget(b.t, "broker", b.url, "--password-file", saveFile(b.t, brokerPassword+"\r\n"))
}

func (b *brokerProcess) accepts() error {
	conn, err := net.DialTimeout("tcp", b.addr, 10*time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// newNATS returns a NATS server with additional lines of configuration.
func newNATS(t *testing.T, config string) *brokerProcess {
	b := &brokerProcess{t: t, addr: freeAddress(t)}
	b.command = []string{findProgram(t, "nats-server", "/usr/sbin/nats-server"), "-c", saveFile(t, "listen: "+b.addr+"\n"+config)}
	b.prepare = b.accepts
	return b
}

// newJetStream returns a NATS server with a stream for the subject s3.events.
func newJetStream(t *testing.T) *brokerProcess {
	b := newNATS(t, fmt.Sprintf("jetstream {store_dir: %q}\nauthorization {user: %s, password: %q, timeout: 60}",
		t.TempDir(), brokerUser, brokerPassword))
	b.url = "nats://" + brokerUser + "@" + b.addr + "/s3.events?jetstream=true"
	use := func(f func(nats.JetStreamContext) error) error {
		conn, err := nats.Connect("nats://"+b.addr, nats.UserInfo(brokerUser, brokerPassword), nats.Timeout(time.Minute))
		if err != nil {
			return err
		}
		defer conn.Close()
		js, err := conn.JetStream(nats.MaxWait(time.Minute))
		if err != nil {
			return err
		}
		return f(js)
	}
	b.prepare = func() error {
		return use(func(js nats.JetStreamContext) error {
			_, err := js.AddStream(&nats.StreamConfig{Name: "events", Subjects: []string{"s3.events"}})
			return err
		})
	}
	b.messages = func() (list []string) {
		err := use(func(js nats.JetStreamContext) error {
			info, err := js.StreamInfo("events")
			for i := uint64(1); err == nil && i <= info.State.LastSeq; i++ {
				var m *nats.RawStreamMsg
				if m, err = js.GetMsg("events", i); err == nil {
					list = append(list, string(m.Data))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	return b
}

// kafkaProcess is the environment variable that turns the test binary into a Kafka broker. Its
// value is "PORT DIRECTORY".
const kafkaProcess = "KAFKA_PROCESS_OF_TESTS"

// serveKafka runs franz-go's implementation of a Kafka broker until the process is killed.
func serveKafka(setting string) error {
	text, dir, _ := strings.Cut(setting, " ")
	port, err := strconv.Atoi(text)
	if err != nil {
		return err
	}
	_, err = kfake.NewCluster(kfake.Ports(port), kfake.DataDir(dir), kfake.SyncWrites(), kfake.SeedTopics(4, "events"))
	if err != nil {
		return err
	}
	select {}
}

// newKafka returns a Kafka broker with the topic "events". Its messages are read with kcat. It has
// no authentication, because kcat needs a SASL handshake version that kfake does not offer.
func newKafka(t *testing.T) *brokerProcess {
	kcat := findProgram(t, "kcat")
	b := &brokerProcess{t: t, addr: freeAddress(t), command: []string{"/proc/self/exe"}}
	_, port, _ := net.SplitHostPort(b.addr)
	b.url, b.env, b.prepare = "kafka://"+b.addr+"/events", []string{kafkaProcess + "=" + port + " " + t.TempDir()}, b.accepts
	b.messages = func() (list []string) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, kcat, "-F", saveFile(t, ""), "-C", "-b", b.addr, "-t", "events", "-o", "beginning", "-e", "-m", "60",
			"-f", `%p\t%k\t%s\n`)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("kcat: %v\n%s", err, &stderr)
		}
		partitions := map[string]string{} // by record key
		for line := range strings.Lines(string(out)) {
			part := strings.SplitN(strings.TrimSpace(line), "\t", 3)
			if e := parseEvent(t, part[2]); e != nil {
				if want := e.Bucket.Name + "/" + e.Object.Key; part[1] != want || cmp.Or(partitions[want], part[0]) != part[0] {
					t.Fatalf("a record has the key %q in partition %s, want %q in partition %s", part[1], part[0], want, partitions[want])
				}
				partitions[part[1]] = part[0]
			}
			list = append(list, part[2])
		}
		return list
	}
	return b
}

// newRabbitMQ returns a RabbitMQ server with additional lines of configuration. The exchange s3
// routes the key "events" to a durable queue.
func newRabbitMQ(t *testing.T, config string) *brokerProcess {
	needLong(t, "RabbitMQ needs a lot of CPU time to start")
	// Debian's script in /usr/sbin switches to the system's user and directories.
	program := findProgram(t, "/usr/lib/rabbitmq/bin/rabbitmq-server", "rabbitmq-server")
	port := func(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
	epmd := &brokerProcess{t: t, addr: freeAddress(t)}
	epmd.command, epmd.prepare = []string{findProgram(t, "epmd"), "-address", "127.0.0.1", "-port", port(epmd.addr)}, epmd.accepts
	epmd.start()

	b, dir := &brokerProcess{t: t, addr: freeAddress(t), command: []string{program}}, t.TempDir()
	b.url = "amqp://" + brokerUser + "@" + b.addr + "?exchange=s3&routing-key=events"
	config = fmt.Sprintf("listeners.tcp.1 = %s\ndefault_user = %s\ndefault_pass = %s\n%s", b.addr, brokerUser, brokerPassword, config)
	b.env = []string{
		"HOME=" + dir, "RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir, "RABBITMQ_LOGS=-", "RABBITMQ_NODENAME=rabbit@localhost",
		"RABBITMQ_CONFIG_FILE=" + saveFile(t, config), "RABBITMQ_CONF_ENV_FILE=" + saveFile(t, ""),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + saveFile(t, "[rabbitmq_auth_mechanism_ssl]."), "RABBITMQ_DIST_PORT=" + port(freeAddress(t)),
		"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + port(epmd.addr), "ERL_CRASH_DUMP_SECONDS=0",
		"ERL_FLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
	}
	use := func(f func(*amqp.Channel) error) error {
		login := &amqp.PlainAuth{Username: brokerUser, Password: brokerPassword}
		conn, err := amqp.DialConfig("amqp://"+b.addr, amqp.Config{SASL: []amqp.Authentication{login}})
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		return f(ch)
	}
	b.prepare = func() error {
		return use(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("events", true, false, false, false, nil)
			return errors.Join(err, ch.ExchangeDeclare("s3", "direct", true, false, false, false, nil), ch.QueueBind("events", "events", "s3", false, nil))
		})
	}
	var consumed []string
	b.messages = func() []string {
		err := use(func(ch *amqp.Channel) error {
			for {
				m, ok, err := ch.Get("events", true)
				if !ok {
					return err
				}
				consumed = append(consumed, string(m.Body))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		return consumed
	}
	return b
}

// brokerCertificates creates the files of a certificate authority, and of a certificate that is
// valid both for a server at 127.0.0.1 and for the client brokerUser.
func brokerCertificates(t *testing.T) (ca, cert, key string) {
	t.Helper()
	var signer *ecdsa.PrivateKey
	issue := func(template, parent *x509.Certificate) (certFile, keyFile string) {
		private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		signer = cmp.Or(signer, private)
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, template, parent, private.Public(), signer)
		secret, err2 := x509.MarshalPKCS8PrivateKey(private)
		if err = errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		save := func(kind string, der []byte) string {
			return saveFile(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
		}
		return save("CERTIFICATE", der), save("PRIVATE KEY", secret)
	}
	root := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test CA"},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca, _ = issue(root, root)
	cert, key = issue(&x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: brokerUser},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, root)
	return ca, cert, key
}
