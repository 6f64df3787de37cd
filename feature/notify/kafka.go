package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ostraka/ostraka/upkeep/notify"
)

var validTopic = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

// kafkaSession produces to one topic. A record's key is BUCKET/KEY, which selects its partition.
type kafkaSession struct {
	client *kgo.Client
	// dialErr is the last failure to connect. The client reports only a timeout if it cannot reach
	// the leader of a partition.
	dialErr atomic.Pointer[error]
	closing sync.Once
}

func configureKafka(s Settings, u *brokerURL, config *tls.Config) (connector, error) {
	if !validTopic.MatchString(u.path) {
		return nil, invalid("a Kafka URL must end in a topic name of letters, digits, '.', '_' and '-', as in kafka://HOST:9092/TOPIC")
	}
	mechanism := u.option("sasl", "plain", "scram-sha-256", "scram-sha-512")
	codecs := map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, compressed := codecs[u.option("compression", "none", "gzip", "snappy", "lz4", "zstd")]
	if !compressed {
		codec = kgo.NoCompression()
	}
	discover := u.flag("discover", false)
	options := []kgo.Opt{
		kgo.ClientID("ostraka"), kgo.DisableClientMetrics(),
		kgo.DefaultProduceTopic(u.path), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		// Only one event per key is in flight, so order does not need an idempotent producer, which
		// could not abandon a batch at its deadline.
		kgo.DisableIdempotentWrite(),
		kgo.RecordDeliveryTimeout(deliveryTimeout - 2*time.Second), kgo.MetadataMinAge(250 * time.Millisecond),
	}
	login := scram.Auth{User: u.user, Pass: string(s.Token)}
	switch {
	case u.user == "" && (s.Token != "" || mechanism != ""):
		return nil, invalid("SASL authentication requires a user name, as in kafka://USER@HOST:9092/TOPIC")
	case u.user == "":
	case mechanism == "scram-sha-256":
		options = append(options, kgo.SASL(login.AsSha256Mechanism()))
	case mechanism == "scram-sha-512":
		options = append(options, kgo.SASL(login.AsSha512Mechanism()))
	default:
		options = append(options, kgo.SASL(plain.Auth{User: login.User, Pass: login.Pass}.AsMechanism()))
	}
	// Each client has one seed broker, because it would wait for a seed that hangs.
	return connectFirst(u.hosts, func(ctx context.Context, sockets *sockets, seed string) (_ session, err error) {
		k := new(kafkaSession)
		dial := func(ctx context.Context, _, address string) (conn net.Conn, err error) {
			if discover || isListedHost(ctx, u.hosts, address) {
				conn, err = sockets.dial(ctx, address)
			} else {
				err = fmt.Errorf("the Kafka cluster advertises the broker %s, which is not in the target's URL; add that broker to the URL, or set the URL option discover=true", address)
			}
			if err != nil {
				k.dialErr.Store(new(err)) // Store a copy, because returning writes to err.
			} else if config != nil {
				conn = tls.Client(conn, tlsFor(config, address))
			}
			return conn, err
		}
		// NewClient writes to the list of codecs, so clients must not share that option.
		own := []kgo.Opt{kgo.SeedBrokers(seed), kgo.Dialer(dial), kgo.ProducerBatchCompression(codec)}
		if k.client, err = kgo.NewClient(slices.Concat(options, own)...); err != nil {
			return nil, err
		}
		if err := k.client.Ping(ctx); err != nil { // Unlike producing, this reports why a login fails.
			k.close()
			return nil, err
		}
		return k, nil
	}), nil
}

// nextSeedAfter is how long a seed broker may take to respond before the next one is tried too.
const nextSeedAfter = 500 * time.Millisecond

// connectFirst returns a connector that uses the first host to respond. It starts with one host, and
// adds another whenever an attempt fails or is late. connect must return when its context is done.
func connectFirst(hosts []string, connect func(ctx context.Context, s *sockets, host string) (session, error)) connector {
	type outcome struct {
		session session
		err     error
	}
	return func(ctx context.Context, s *sockets) (first session, _ error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		outcomes, running, untried := make(chan outcome), 0, hosts
		var failures []string
		for more := true; more || running > 0; more = first == nil && len(untried) > 0 {
			var late <-chan time.Time
			if more {
				host := untried[0]
				untried, running, late = untried[1:], running+1, time.After(nextSeedAfter)
				go func() {
					c, err := connect(ctx, s, host)
					outcomes <- outcome{c, err}
				}()
			}
			select {
			case <-late:
			case o := <-outcomes:
				switch running--; {
				case o.err == nil && first == nil:
					first = o.session
					cancel()
				case o.err == nil:
					o.session.close()
				case !slices.Contains(failures, o.err.Error()):
					failures = append(failures, o.err.Error())
				}
			}
		}
		if first == nil {
			return nil, errors.New(strings.Join(failures, "; "))
		}
		return first, nil
	}
}

// isListedHost reports whether address is on one of the listed hosts, by name or by IP address. Like
// the target of a redirect, any other address was not chosen by the operator.
func isListedHost(ctx context.Context, listed []string, address string) bool {
	hostOf := func(address string) string {
		host, _, _ := net.SplitHostPort(address)
		return host
	}
	host := hostOf(address)
	if slices.ContainsFunc(listed, func(l string) bool { return strings.EqualFold(hostOf(l), host) }) {
		return true
	}
	var allowed []string
	for _, l := range listed {
		ips, _ := net.DefaultResolver.LookupHost(ctx, hostOf(l)) // A host that does not resolve allows nothing.
		allowed = append(allowed, ips...)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	return err == nil && !slices.ContainsFunc(ips, func(ip string) bool { return !slices.Contains(allowed, ip) })
}

func (k *kafkaSession) publish(ctx context.Context, batch []notify.Message) []error {
	defer context.AfterFunc(ctx, k.close)() // Closing the client fails all buffered records.
	results := k.produce(ctx, batch)
	k.isolateRefused(ctx, batch, results)
	return results
}

// isolateRefused sends the rejected messages again in ever smaller groups, and updates their
// results. Kafka applies its size limit to all records of a partition in a request together, and
// rejects all of them if one is invalid. A rejection therefore counts only if the message was sent
// alone.
func (k *kafkaSession) isolateRefused(ctx context.Context, batch []notify.Message, results []error) {
	var refused []int
	for i, err := range results {
		if errors.Is(err, notify.ErrRefused) {
			refused = append(refused, i)
		}
	}
	if len(batch) == 1 || len(refused) == 0 {
		return
	}
	for half := range slices.Chunk(refused, (len(refused)+1)/2) {
		if ctx.Err() != nil {
			return
		}
		part := make([]notify.Message, len(half))
		for j, i := range half {
			part[j] = batch[i]
		}
		again := k.produce(ctx, part)
		k.isolateRefused(ctx, part, again)
		for j, i := range half {
			results[i] = again[j]
		}
	}
}

func (k *kafkaSession) produce(ctx context.Context, batch []notify.Message) []error {
	results := make([]error, len(batch))
	var produced sync.WaitGroup
	for i, m := range batch {
		record := &kgo.Record{Value: m.Body}
		if m.Key != "" {
			record.Key = []byte(m.Key)
		}
		produced.Add(1)
		k.client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			results[i] = err
			produced.Done()
		})
	}
	produced.Wait()
	dialErr := k.dialErr.Swap(nil)
	for i, err := range results {
		switch {
		case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge), errors.Is(err, kerr.InvalidRecord):
			results[i] = fmt.Errorf("%w: %w", notify.ErrRefused, err)
		case err != nil && dialErr != nil:
			results[i] = *dialErr
		}
	}
	return results
}

func (k *kafkaSession) close() { k.closing.Do(k.client.Close) }
