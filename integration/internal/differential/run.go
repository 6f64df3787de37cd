// Package differential sends the same seeded sequence of S3 requests to a real MinIO and to Ostraka's
// MinIO compatibility mode, and reports where they differ.
//
// Each request is a plain one with up to two named variations, and is sent by the root user, by a
// limited user or anonymously. The comparison covers the responses and, after a write, the versions,
// data, headers, tags and public access of the keys. If the state of a key differs, the key is erased
// on both servers, so that one difference causes no others and the run can continue.
//
// accepted.go has the only list of accepted differences. judge.go has the conditions that apply to
// all of them, so that none can allow more access than MinIO gives, or a wrong result.
package differential

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// Config describes a run. Both servers must be new, and have the users that Users returns.
type Config struct {
	MinIO, Ostraka         string // host and port
	RootUser, RootPassword string
	Seed                   uint64
	Steps                  int // a step is one request, or a short sequence such as a multipart upload
}

// A comparison is the state of a run.
type comparison struct {
	minio, ostraka *server
	report         *Report

	bytes  *rand.ChaCha8
	random *rand.Rand

	recent      []place        // the keys that were written last
	uses        map[string]int // by operation and variation
	largeUpload map[*server]map[string]string
}

// An abort is the panic that stops a run if a server cannot be reached, prepared or inspected.
type abort struct{ error }

// steps lists the kinds of steps, with their relative frequencies.
var steps = []struct {
	weight int
	run    func(*comparison)
}{
	{20, (*comparison).fill},
	{50, (*comparison).putObject},
	{70, (*comparison).getObject},
	{36, (*comparison).copyObject},
	{15, (*comparison).deleteObject},
	{12, (*comparison).deleteObjects},
	{12, (*comparison).objectTagging},
	{12, (*comparison).objectDetails},
	{9, (*comparison).postObject},
	{20, (*comparison).multipartUpload},
	{30, (*comparison).listObjects},
	{1, (*comparison).listLargeBucket},
	{2, (*comparison).toggleVersioning},
	{8, (*comparison).readBucket},
	{5, (*comparison).configureBucket},
	{4, (*comparison).createBucket},
}

// Run compares the servers. If it fails, the report covers the steps up to the failure.
func Run(config Config) (report *Report, err error) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], config.Seed)
	source := rand.NewChaCha8(seed)
	c := &comparison{
		minio:       &server{name: "MinIO", address: config.MinIO, config: &config, states: map[place]keyState{}},
		ostraka:     &server{name: "Ostraka", address: config.Ostraka, config: &config, states: map[place]keyState{}},
		report:      newReport(config.Seed),
		bytes:       source,
		random:      rand.New(source),
		uses:        map[string]int{},
		largeUpload: map[*server]map[string]string{},
	}
	defer c.minio.disconnect()
	defer c.ostraka.disconnect()

	report = c.report
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case abort:
			err = fmt.Errorf("seed %d, step %d: %w", config.Seed, report.Steps, cause.error)
		default:
			panic(cause)
		}
	}()

	var weighted []func(*comparison)
	for _, step := range steps {
		weighted = append(weighted, slices.Repeat([]func(*comparison){step.run}, step.weight)...)
	}

	c.setUp()
	for range config.Steps {
		report.Steps++
		pick(c, weighted...)(c)
	}
	return report, nil
}

func (c *comparison) servers() []*server { return []*server{c.minio, c.ostraka} }

// compare sends a call to both servers, reports its differences, and makes the keys equal again.
func (c *comparison) compare(call call) (minio, ostraka observation) {
	j := judge{
		list:            acceptedDifferences,
		observe:         c.minio.observe,
		expectedEntries: c.minio.expectedEntries,
		expectedPart:    c.minio.expectedPart,
	}
	v := j.decide(exchange{call: call, minio: c.minio.observe(call), ostraka: c.ostraka.observe(call)})
	c.report.add(v)
	e := v.exchange

	maps.Copy(c.minio.states, e.minio.states)
	maps.Copy(c.ostraka.states, e.ostraka.states)
	for _, p := range call.writes {
		const maxVersions = 6
		theirs := c.minio.states[p.stored()]
		ours := c.ostraka.states[p.stored()]

		// If only one server has served the request, an old version can differ unnoticed.
		mayDiffer := !maps.Equal(theirs.facts, ours.facts) || e.minio.succeeded() != e.ostraka.succeeded()
		switch {
		case mayDiffer || len(ours.versionIDs) > maxVersions:
			c.minio.erase(p)
			c.ostraka.erase(p)
			c.recent = slices.DeleteFunc(c.recent, func(other place) bool { return other == p })
		case ours.etag != "":
			c.recent = append(c.recent[max(0, len(c.recent)-25):], p)
		}
	}
	return e.minio, e.ostraka
}

func pick[T any](c *comparison, values ...T) T { return values[c.random.IntN(len(values))] }

func (c *comparison) chance(probability float64) bool { return c.random.Float64() < probability }

// pickPlace returns a key. With the given probability, it is one that was written recently.
func (c *comparison) pickPlace(existing float64) place {
	if len(c.recent) > 0 && c.chance(existing) {
		return pick(c, c.recent...)
	}
	if c.chance(0.6) {
		return place{pick(c, buckets...), pick(c, plainKeys...)}
	}
	return place{pick(c, buckets...), pick(c, oddKeys...).key}
}

// pickData returns the data for an object. A folder marker usually has none.
func (c *comparison) pickData(p place) string {
	if strings.HasSuffix(p.key, "/") && c.chance(0.9) {
		return ""
	}
	return c.randomData(pick(c, 0, 0, 1, 1, 10, 10, 10, 10, 300, 300, 300, 8192, 140000))
}

func (c *comparison) randomData(size int) string {
	data := make([]byte, size)
	_, _ = c.bytes.Read(data) // ChaCha8 does not fail.
	return string(data)
}

// vary picks the caller of a call, and up to two of the variations.
func (c *comparison) vary(call call, groups ...[]variation) call {
	if c.chance(0.25) {
		_, users := Users()
		call.plain.user = pick(c, append(users, anonymous, anonymous)...)
	}
	return c.varyRequest(call, groups...)
}

// varyRequest is like vary, but keeps the caller.
func (c *comparison) varyRequest(call call, groups ...[]variation) call {
	call.choices = slices.Concat(groups...)
	call.versionIndex = c.random.IntN(4)
	count := pick(c, 0, 1, 1, 1, 1, 2)
	if call.plain.user != root {
		count = pick(c, 0, 1)
	}

	for range count {
		v := c.pickVariation(call)
		// An irregular signature covers only plain requests.
		conflicts := func(other variation) bool {
			return other.family() == v.family() || other.family() == "signature" || v.family() == "signature"
		}
		if !slices.ContainsFunc(call.variations, conflicts) {
			call.variations = append(call.variations, v)
			c.uses[call.operation+" "+v.name]++
		}
	}
	return call
}

// pickVariation prefers the variations that the operation has had least, so that a short run has
// most of them.
func (c *comparison) pickVariation(call call) variation {
	best := pick(c, call.choices...)
	for range 7 {
		if v := pick(c, call.choices...); c.uses[call.operation+" "+v.name] < c.uses[call.operation+" "+best.name] {
			best = v
		}
	}
	return best
}
