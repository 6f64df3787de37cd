package integration

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/notification"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/twmb/franz-go/pkg/kfake"
)

var brokerLoad = flag.Duration("broker-load", time.Minute, "duration of each load in TestBrokerBacklogStaysFlat")

// testBrokers creates each type of broker that stores messages.
var testBrokers = map[string]func(*testing.T) *brokerProcess{
	"kafka":     newKafka,
	"jetstream": newJetStream,
	"rabbitmq":  func(t *testing.T) *brokerProcess { return newRabbitMQ(t, "") },
}

// eventSubject is the "s3" element of an event.
type eventSubject struct {
	Bucket struct{ Name string }
	Object struct{ Key, ETag, Sequencer string }
}

// parseEvent returns the subject of a message, or nil for a test event.
func parseEvent(t *testing.T, message string) *eventSubject {
	t.Helper()
	var m struct{ Records []struct{ S3 eventSubject } }
	if err := json.Unmarshal([]byte(message), &m); err != nil {
		t.Fatalf("%v: %s", err, message)
	}
	if len(m.Records) == 0 {
		return nil
	}
	return &m.Records[0].S3
}

// setTarget runs `ostraka admin notify set` and returns the target's queue ARN.
func (s *server) setTarget(t *testing.T, name, url string, args ...string) string {
	t.Helper()
	out, stderr, err := s.ostraka(append([]string{"admin", "notify", "set", name, url, "--json"}, args...)...)
	var list struct {
		Targets []struct {
			Name string
			ARNs []string
		}
	}
	if err = errors.Join(err, json.Unmarshal([]byte(out), &list)); err != nil {
		t.Fatalf("failed to set the target %s: %v\n%s%s", url, err, out, stderr)
	}
	for _, target := range list.Targets {
		if target.Name == name {
			return target.ARNs[1]
		}
	}
	t.Fatalf("the target %s is not listed: %s", name, out)
	return ""
}

// bucketWithTarget creates a bucket that sends its creation events to the target with the given ARN.
func (s *server) bucketWithTarget(t *testing.T, name, arn string) string {
	t.Helper()
	rule := notification.QueueConfig{Queue: arn, Config: notification.Config{Events: []notification.EventType{notification.ObjectCreatedAll}}}
	config := notification.Configuration{QueueConfigs: []notification.QueueConfig{rule}}
	if err := minioGoClient(t, s.addr, accessKey, secretKey).SetBucketNotification(t.Context(), s.bucket(t, name), config); err != nil {
		t.Fatal(err)
	}
	return name
}

// Every acknowledged write has its event, in order for each key, although the broker is down at
// first, and the broker and the server are each killed under load.
func TestBrokerAndServerKilledUnderLoad(t *testing.T) {
	t.Parallel()
	for name, create := range testBrokers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, s := create(t), start(t, 4)
			bucket := s.bucketWithTarget(t, "events", b.target(s))
			client := minioGoClient(t, s.addr, accessKey, secretKey)

			var mu sync.Mutex
			acknowledged := map[string]bool{} // key and ETag
			var attempts atomic.Int64
			// load writes until disturb has returned and at least 100 writes were acknowledged both before
			// and after it. It pauses if disturb takes long, to limit the test's CPU time.
			load := func(disturb func()) {
				ctx, stop := context.WithCancel(t.Context())
				var writers sync.WaitGroup
				defer writers.Wait()
				defer stop()
				var budget, done atomic.Int64
				for range 8 {
					writers.Go(func() {
						for tick := time.Tick(time.Millisecond); ctx.Err() == nil; <-tick {
							if done.Load() >= budget.Load() {
								continue
							}
							n := attempts.Add(1)
							key, body := fmt.Sprint("key", n/8), fmt.Sprint(n) // 8 concurrent writes per key
							info, err := client.PutObject(ctx, bucket, key, strings.NewReader(body), int64(len(body)), minio.PutObjectOptions{})
							if err == nil {
								mu.Lock()
								acknowledged[key+" "+info.ETag] = true
								mu.Unlock()
								done.Add(1)
							}
						}
					})
				}
				for _, step := range []func(){disturb, stop} {
					goal := done.Load() + 100
					budget.Store(goal + 200)
					poll(t, 2*time.Minute, time.Millisecond, "writes to succeed", func() error {
						if done.Load() < goal {
							return fmt.Errorf("%d of %d writes were acknowledged", done.Load(), goal)
						}
						return nil
					})
					step()
				}
			}
			var messages []string
			awaitEvents := func() {
				poll(t, 3*time.Minute, 500*time.Millisecond, "every acknowledged write to have its event", func() error {
					messages = b.messages()
					missing := maps.Clone(acknowledged)
					for _, m := range messages {
						if e := parseEvent(t, m); e != nil {
							delete(missing, e.Object.Key+" "+e.Object.ETag)
						}
					}
					if len(missing) > 0 {
						status, _, _ := s.ostraka("admin", "notify", "status")
						return fmt.Errorf("%d of %d events are missing:\n%s", len(missing), len(acknowledged), status)
					}
					return nil
				})
			}
			load(b.start)
			awaitEvents() // Delivery is now running, so the next failures interrupt it.
			load(func() { b.kill(); b.start() })
			awaitEvents()
			load(func() { s.kill(); s.start() })
			awaitEvents()

			seen, newest := map[string]bool{}, map[string]string{}
			for _, m := range messages {
				if strings.Contains(m, "s3cret") || strings.Contains(m, secretKey) {
					t.Fatalf("a message contains a secret: %s", m)
				}
				e := parseEvent(t, m)
				if e == nil || seen[e.Object.Key+e.Object.Sequencer] {
					continue
				}
				if e.Object.Sequencer < newest[e.Object.Key] {
					t.Errorf("the event %s of %s arrived after %s", e.Object.Sequencer, e.Object.Key, newest[e.Object.Key])
				}
				seen[e.Object.Key+e.Object.Sequencer], newest[e.Object.Key] = true, e.Object.Sequencer
			}
			t.Logf("%d acknowledged writes, %d events, %d messages", len(acknowledged), len(seen), len(messages))
			s.stop(time.Minute)
			checkSecretIsHidden(t, s, "s3cret")
		})
	}
}

// checkSecretIsHidden fails the test if the log or a drive of a stopped server contains secret.
func checkSecretIsHidden(t *testing.T, s *server, secret string) {
	t.Helper()
	if strings.Contains(s.log.String(), secret) {
		t.Error("the server's log contains the secret")
	}
	err := filepath.WalkDir(s.dirs[0], func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s contains the secret", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// checkTarget sets a target and sends it a test event. If failure is not empty, the test event must
// fail with a message that contains it.
func (s *server) checkTarget(t *testing.T, failure, url, secret string, args ...string) {
	t.Helper()
	if secret != "" {
		args = append(slices.Clip(args), "--token-file", saveFile(t, secret))
	}
	s.setTarget(t, "broker", url, args...)
	// A handshake can time out on an overloaded machine.
	poll(t, time.Minute, time.Second, "the expected result for "+url, func() error {
		_, stderr, err := s.ostraka("admin", "notify", "test", "broker")
		if secret != "" && strings.Contains(stderr, secret) {
			t.Fatalf("the error contains the secret: %s", stderr)
		}
		if (err == nil) != (failure == "") || !strings.Contains(stderr, failure) {
			return fmt.Errorf("got %v and %q, want the failure %q", err, stderr, failure)
		}
		return nil
	})
}

func TestKafkaAuthentication(t *testing.T) {
	t.Parallel()
	ca, cert, key := brokerCertificates(t)
	pair, err := tls.LoadX509KeyPair(cert, key)
	authority, err2 := os.ReadFile(ca)
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	config.ClientCAs.AppendCertsFromPEM(authority)
	cluster, err := kfake.NewCluster(kfake.SeedTopics(3, "events"), kfake.TLS(config), kfake.EnableSASL(),
		kfake.Superuser("PLAIN", "p", brokerPassword), kfake.Superuser("SCRAM-SHA-256", "a", brokerPassword),
		kfake.Superuser("SCRAM-SHA-512", "b", brokerPassword))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s, at := start(t, 1, "--audit-log", "-"), "@"+cluster.ListenAddrs()[0]+"/events"
	mutual := []string{"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-file", ca}
	s.checkTarget(t, "", "kafka+tls://p"+at, brokerPassword, mutual...)
	s.checkTarget(t, "", "kafka+tls://a"+at+"?sasl=scram-sha-256&compression=zstd", brokerPassword, mutual...)
	s.checkTarget(t, "", "kafka+tls://b"+at+"?sasl=scram-sha-512", brokerPassword, append(mutual[:4:4], "--tls-skip-verify")...)
	s.checkTarget(t, "did not acknowledge", "kafka+tls://p"+at, "wrong-password", mutual...)
	s.checkTarget(t, "unknown authority", "kafka+tls://p"+at, brokerPassword, mutual[:4]...)
	s.stop(time.Minute)
	private, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	checkSecretIsHidden(t, s, "s3cret")
	checkSecretIsHidden(t, s, strings.Split(string(private), "\n")[2])
}

// A Kafka cluster cannot redirect the server to a host that the operator did not choose.
func TestKafkaAdvertisedBrokersNeedDiscover(t *testing.T) {
	t.Parallel()
	var listeners atomic.Int32
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "events"), kfake.ListenFn(func(network, _ string) (net.Listener, error) {
		return net.Listen(network, fmt.Sprintf("127.0.0.%d:0", listeners.Add(1)))
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	if err := cluster.MoveTopicPartition("events", 0, 1); err != nil {
		t.Fatal(err)
	}
	s, hosts := start(t, 1), cluster.ListenAddrs()
	s.checkTarget(t, hosts[1]+", which is not in the target's URL", "kafka://"+hosts[0]+"/events", "")
	s.checkTarget(t, "", "kafka://"+hosts[0]+"/events?discover=true", "")
	s.checkTarget(t, "", "kafka://"+strings.Join(hosts, ",")+"/events", "")
}

// natsJWT returns the public key of subject, and a JWT about it that issuer has signed.
func natsJWT(t *testing.T, issuer, subject nkeys.KeyPair, claims string) (public, jwt string) {
	t.Helper()
	from, err := issuer.PublicKey()
	public, err2 := subject.PublicKey()
	encode := base64.RawURLEncoding.EncodeToString
	jwt = encode([]byte(`{"typ":"JWT","alg":"ed25519-nkey"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":%q,"sub":%q,"nats":{"version":2,%s}}`, from, public, claims))
	signature, err3 := issuer.Sign([]byte(jwt))
	if err = errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	return public, jwt + "." + encode(signature)
}

func TestNATSAuthentication(t *testing.T) {
	t.Parallel()
	ca, cert, key := brokerCertificates(t)
	operator, err1 := nkeys.CreateOperator(nkeys.AlgEd25519)
	account, err2 := nkeys.CreateAccount(nkeys.AlgEd25519)
	user, err3 := nkeys.CreateUser(nkeys.AlgEd25519)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	seed, err := user.Seed()
	if err != nil {
		t.Fatal(err)
	}
	const unlimited = `"subs":-1,"data":-1,"payload":-1`
	_, operatorJWT := natsJWT(t, operator, operator, `"type":"operator"`)
	accountKey, accountJWT := natsJWT(t, operator, account, `"type":"account","limits":{"conn":-1,`+unlimited+`}`)
	userKey, userJWT := natsJWT(t, account, user, `"type":"user",`+unlimited)
	credentials := fmt.Sprintf("-----BEGIN NATS USER JWT-----\r\n%s\r\n------END NATS USER JWT------\r\n\r\n"+
		"-----BEGIN USER NKEY SEED-----\r\n%s\r\n------END USER NKEY SEED------\r\n", userJWT, seed)
	serve := func(format string, args ...any) string {
		b := newNATS(t, fmt.Sprintf(format, args...))
		b.start()
		return b.addr
	}
	s := start(t, 1)

	addr := serve("authorization {token: %q}\ntls {cert_file: %q, key_file: %q, ca_file: %q, verify: true}", brokerPassword, cert, key, ca)
	mutual := []string{"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-file", ca}
	s.checkTarget(t, "", "nats+tls://"+freeAddress(t)+","+addr+"/s3", brokerPassword, mutual...)
	s.checkTarget(t, "Authorization Violation", "nats+tls://"+addr+"/s3", "wrong-token", mutual...)
	s.checkTarget(t, "unknown authority", "nats+tls://"+addr+"/s3", brokerPassword, mutual[:4]...)

	addr = serve("operator: %q\nresolver: MEMORY\nresolver_preload {%s: %q}", saveFile(t, operatorJWT), accountKey, accountJWT)
	s.checkTarget(t, "", "nats://"+addr+"/s3", credentials)

	addr = serve("authorization {users: [{nkey: %s, permissions: {publish: s3}}]}", userKey)
	s.checkTarget(t, "Permissions Violation", "nats://"+addr+"/forbidden", string(seed))
	s.checkTarget(t, "no JetStream stream", "nats://"+addr+"/s3?jetstream=true", string(seed))
	s.checkTarget(t, "", "nats://"+addr+"/s3", string(seed))
}

func TestAMQPAuthenticationAndRouting(t *testing.T) {
	t.Parallel()
	ca, cert, key := brokerCertificates(t)
	secure := freeAddress(t)
	b := newRabbitMQ(t, fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.cacertfile = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\n"+
		"ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = false\nssl_cert_login_from = common_name\n"+
		"auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL\n", secure, ca, cert, key))
	b.start()
	s, plain := start(t, 1), "amqp://"+brokerUser+"@"+b.addr
	s.checkTarget(t, "", "amqps://"+brokerUser+"@"+secure+"/%2F?routing-key=events", brokerPassword, "--tls-ca-file", ca)
	s.checkTarget(t, "", "amqps://"+secure+"?routing-key=events", "", "--tls-ca-file", ca, "--tls-cert-file", cert, "--tls-key-file", key)
	s.checkTarget(t, "unknown authority", "amqps://"+brokerUser+"@"+secure+"?routing-key=events", brokerPassword)
	s.checkTarget(t, "username or password", b.url, "wrong-password")
	s.checkTarget(t, "no queue is bound", plain+"?exchange=s3&routing-key=other", brokerPassword)
	s.checkTarget(t, "no exchange 'new'", plain+"?exchange=new", brokerPassword)
	s.checkTarget(t, "", plain+"?exchange=new&exchange-type=fanout&mandatory=false", brokerPassword)
	if got := b.messages(); len(got) != 2 {
		t.Errorf("the queue has the messages %q, want two test events", got)
	}
}

// A declared target works, survives an export, and can be pruned.
func TestDeclaredBrokerTarget(t *testing.T) {
	t.Parallel()
	b := newNATS(t, fmt.Sprintf("authorization {token: %q, timeout: 60}", brokerPassword))
	b.start()
	conn, err := nats.Connect("nats://"+b.addr, nats.Token(brokerPassword), nats.Timeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	subscription, err := conn.SubscribeSync("s3")
	if err = errors.Join(err, conn.FlushTimeout(time.Minute)); err != nil {
		t.Fatal(err)
	}
	s := start(t, 1)
	admin := func(want string, args ...string) string {
		t.Helper()
		out, stderr, err := s.ostraka(append([]string{"admin"}, args...)...)
		if err != nil || !strings.Contains(out, want) || strings.Contains(out+stderr, brokerPassword) {
			t.Fatalf("%q: %v, want %q and no secret in:\n%s%s", args, err, want, out, stderr)
		}
		return out
	}
	file := saveFile(t, fmt.Sprintf(`notification-targets:
  jobs: {url: "nats://%s/s3", format: minio, secret: "file:%s"}
buckets:
  photos:
    notifications:
      QueueConfigurations: [{Id: all, QueueArn: "arn:minio:sqs::jobs:nats", Events: ["s3:ObjectCreated:*"]}]
`, b.addr, saveFile(t, brokerPassword)))
	admin("notification target jobs: create", "apply", file, "--dry-run")
	admin("no notification targets", "notify", "status")
	admin("notification target jobs: create", "apply", file)
	s.setTarget(t, "hook", "http://"+freeAddress(t)+"/?key=hunter2")
	exported := admin("secret: env:SECRET_jobs_TARGET", "export")
	if strings.Contains(exported, "hunter2") {
		t.Errorf("the export contains the query string of a webhook:\n%s", exported)
	}
	admin(`"changes": []`, "apply", file, "--json")
	admin(`"changes": []`, "apply", saveFile(t, exported), "--json")
	if _, _, err := s.ostraka("admin", "apply", saveFile(t, strings.Replace(exported, b.addr, freeAddress(t), 1))); err == nil {
		t.Error("a target kept its secret although its URL changed")
	}

	client := minioGoClient(t, s.addr, accessKey, secretKey)
	if _, err := client.PutObject(t.Context(), "photos", "cat", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	m, err := subscription.NextMsg(2 * time.Minute)
	if want := `{"EventName":"s3:ObjectCreated:Put","Key":"photos/cat",`; err != nil || !strings.HasPrefix(string(m.Data), want) {
		t.Fatalf("got %v and %+v, want a message that starts with %s", err, m, want)
	}
	admin("notification target jobs: remove", "apply", saveFile(t, "notification-targets: []"), "--prune", "--yes")
	poll(t, time.Minute, 100*time.Millisecond, "the removed target's connection to close", func() error {
		if n := connectionsTo(t, b.addr); n > 1 { // The test has one connection.
			return fmt.Errorf("%d connections are open", n)
		}
		return nil
	})
}

// connectionsTo returns the number of established IPv4 connections to a loopback address.
func connectionsTo(t *testing.T, address string) int {
	t.Helper()
	table, err := os.ReadFile("/proc/self/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(table), fmt.Sprintf(" 0100007F:%04X 01 ", netip.MustParseAddrPort(address).Port()))
}

// TestBrokerBacklogStaysFlat is a benchmark. It writes 4 KiB objects at full speed, first without
// and then with a target, and checks that delivery keeps up.
func TestBrokerBacklogStaysFlat(t *testing.T) {
	needLong(t, "a benchmark that needs an idle machine")
	for _, name := range slices.Sorted(maps.Keys(testBrokers)) {
		t.Run(name, func(t *testing.T) {
			b := testBrokers[name](t)
			b.start()
			without, _ := measurePutRate(t, nil)
			with, backlog := measurePutRate(t, b)
			t.Logf("%.0f PUT/s without the target, %.0f PUT/s with it; backlog each second: %v", without, with, backlog)
			// Events wait for up to one polling interval, so a flat backlog is a fraction of a second's writes.
			last := slices.Sorted(slices.Values(backlog[len(backlog)*2/3:]))
			if median := last[len(last)/2]; float64(median) > with {
				t.Errorf("the backlog grew to %d events, which is more than the writes of one second", median)
			}
		})
	}
}

// measurePutRate loads a new server, whose bucket has the target b unless that is nil. It returns
// the rate of PUTs, and the number of undelivered events after each second.
func measurePutRate(t *testing.T, b *brokerProcess) (rate float64, backlog []int) {
	s, bucket := start(t, 4), "load"
	defer s.kill()
	if b == nil {
		s.bucket(t, bucket)
	} else {
		s.bucketWithTarget(t, bucket, b.target(s))
	}
	const clients = 32
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var puts atomic.Int64
	body, began := bytes.Repeat([]byte{1}, 4<<10), time.Now()
	for w := range clients {
		client := minioGoClient(t, s.addr, accessKey, secretKey)
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				options := minio.PutObjectOptions{DisableContentSha256: true}
				if _, err := client.PutObject(ctx, bucket, fmt.Sprint(w, "/", i), bytes.NewReader(body), int64(len(body)), options); err == nil {
					puts.Add(1)
				} else if ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for tick := time.Tick(time.Second); time.Since(began) < *brokerLoad; {
		<-tick
		sent, err := s.metric("ostraka_notifications_sent_total")
		if err != nil {
			t.Fatal(err)
		}
		backlog = append(backlog, int(puts.Load())-int(sent))
	}
	return float64(puts.Load()) / time.Since(began).Seconds(), backlog
}
