package gossip

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Limits of the tags, in bytes.
const (
	maxName    = 48
	maxZone    = 48
	maxAddress = 64
	maxBuild   = 32
	maxTags    = 512 // total, as encoded by serf
	maxDrives  = 1024
)

const tagsVersion = "1"

// Versions is a range of versions that a process supports.
type Versions struct{ Oldest, Newest uint32 }

// Tags is the metadata that a process announces about itself.
type Tags struct {
	Cluster [16]byte
	Node    [16]byte
	Name    string // human-readable; may be empty
	Zone    string // may be empty
	Gateway bool   // The process serves S3.
	Storage bool   // The process has drives.
	Address string // host:port for other nodes
	S3      string // host:port for clients and operators

	// Drives lists the numbers of the open drives in ascending order, and is empty if none is open.
	// If the list does not fit in the tags, peers see nil and only DriveCount.
	Drives     []uint16
	DriveCount int // set by decoding only
	// FullDrives lists the drives that are out of service because their disks are full. If the list
	// does not fit in the tags, peers see nil.
	FullDrives []uint16

	Protocol Versions // node-to-node protocol
	Format   Versions // on-disk format
	Layout   uint64   // number of the process's current layout
	Trust    uint64   // number of the process's current trust state
	// Build is the program version, truncated to 32 bytes. It is empty if it does not fit in the
	// tags.
	Build string

	Began time.Time // process start time with millisecond precision; set by Start
}

// encode returns the tags in serf's format. If a value is too long, the error is of kind Invalid.
func (t *Tags) encode() (map[string]string, error) {
	const op = "gossip.Tags"
	for _, x := range []struct {
		what, text string
		limit      int
	}{{"name", t.Name, maxName}, {"zone", t.Zone, maxZone}, {"node address", t.Address, maxAddress}, {"S3 address", t.S3, maxAddress}} {
		if len(x.text) > x.limit {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the %s %q is longer than %d bytes", x.what, x.text, x.limit))
		}
	}
	if t.Node == [16]byte{} || t.Cluster == [16]byte{} {
		return nil, errs.E(op, errs.Invalid, "a node needs a cluster ID and a node ID to take part in gossip")
	}
	roles := ""
	if t.Gateway {
		roles += "g"
	}
	if t.Storage {
		roles += "n"
	}
	m := map[string]string{
		"v": tagsVersion,
		"c": encodeID(t.Cluster),
		"i": encodeID(t.Node),
		"n": t.Name,
		"z": t.Zone,
		"r": roles,
		"a": t.Address,
		"s": t.S3,
		"p": t.Protocol.String(),
		"f": t.Format.String(),
		"l": strconv.FormatUint(t.Layout, 36),
		"t": strconv.FormatUint(t.Trust, 36),
		"b": strconv.FormatInt(t.Began.UnixMilli(), 36),
	}
	if m["w"] = t.Build; len(t.Build) > maxBuild {
		m["w"] = t.Build[:maxBuild]
	}
	maps.DeleteFunc(m, func(_, v string) bool { return v == "" })
	m["d"] = encodeDrives(t.Drives)
	if len(t.FullDrives) > 0 {
		m["u"] = encodeDrives(t.FullDrives)
	}
	if encodedSize(m) > maxTags {
		delete(m, "w")
	}
	if encodedSize(m) > maxTags {
		m["d"] = "*" + strconv.Itoa(len(t.Drives))
	}
	if encodedSize(m) > maxTags {
		delete(m, "u")
	}
	return m, nil
}

// encodedSize returns an upper bound on the size of serf's encoding, which is a magic byte and a
// msgpack map of short strings.
func encodedSize(m map[string]string) int {
	n := 1 + 3
	for k, v := range m {
		n += 1 + len(k) + 3 + len(v)
	}
	return n
}

// decode parses the output of encode. The error is of kind Denied for valid tags from another
// cluster, and Invalid for any other bad input.
func decode(m map[string]string, cluster [16]byte) (t Tags, err error) {
	const op = "gossip.decode"
	if m["v"] != tagsVersion {
		return Tags{}, errs.E(op, errs.Invalid, "the gossip announcement is not from a compatible Ostraka node")
	}
	var bad bool
	check := func(ok bool) { bad = bad || !ok }
	number := func(key string) uint64 {
		n, err := strconv.ParseUint(m[key], 36, 63)
		check(err == nil)
		return n
	}
	text := func(key string, limit int) string {
		check(len(m[key]) <= limit && printable(m[key]))
		return m[key]
	}
	t.Cluster, t.Node = decodeID(m["c"]), decodeID(m["i"])
	check(t.Cluster != [16]byte{} && t.Node != [16]byte{})
	t.Name, t.Zone = text("n", maxName), text("z", maxZone)
	t.Address, t.S3 = text("a", maxAddress), text("s", maxAddress)
	t.Gateway, t.Storage = strings.Contains(m["r"], "g"), strings.Contains(m["r"], "n")
	for key, v := range map[string]*Versions{"p": &t.Protocol, "f": &t.Format} {
		var ok bool
		*v, ok = parseVersions(m[key])
		check(ok)
	}
	t.Layout, t.Trust = number("l"), number("t")
	t.Build = text("w", maxBuild)
	t.Began = time.UnixMilli(int64(number("b")))
	if count, ok := strings.CutPrefix(m["d"], "*"); ok {
		n, err := strconv.ParseUint(count, 10, 16)
		check(err == nil)
		t.DriveCount = int(n)
	} else {
		var ok bool
		t.Drives, ok = decodeDrives(m["d"])
		t.DriveCount = len(t.Drives)
		check(ok)
	}
	if list := m["u"]; list != "" {
		var ok bool
		t.FullDrives, ok = decodeDrives(list)
		check(ok)
	}
	if bad {
		return Tags{}, errs.E(op, errs.Invalid, "cannot parse a node's gossip announcement")
	}
	if t.Cluster != cluster {
		return Tags{}, errs.E(op, errs.Denied, "the member belongs to a different cluster")
	}
	return t, nil
}

// printable reports whether s has only printable characters. It keeps untrusted tags from injecting
// control characters into a terminal or log.
func printable(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return !strconv.IsPrint(c) || c == '\uFFFD' })
}

func encodeID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// decodeID returns the zero ID if s is malformed.
func decodeID(s string) (id [16]byte) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil || len(b) != len(id) {
		return id
	}
	return [16]byte(b)
}

// String formats the range as it appears in the tags.
func (v Versions) String() string { return fmt.Sprintf("%d-%d", v.Oldest, v.Newest) }

func parseVersions(s string) (v Versions, ok bool) {
	a, b, found := strings.Cut(s, "-")
	oldest, err1 := strconv.ParseUint(a, 10, 32)
	newest, err2 := strconv.ParseUint(b, 10, 32)
	return Versions{uint32(oldest), uint32(newest)}, found && err1 == nil && err2 == nil && oldest <= newest
}

// encodeDrives formats drive numbers as comma-separated ranges in base 36.
func encodeDrives(nums []uint16) string {
	nums = slices.Clone(nums)
	slices.Sort(nums)
	nums = slices.Compact(nums)
	var b []byte
	for i := 0; i < len(nums); {
		j := i
		for j+1 < len(nums) && nums[j+1] == nums[j]+1 {
			j++
		}
		if len(b) > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(nums[i]), 36)
		if j > i {
			b = append(b, '-')
			b = strconv.AppendUint(b, uint64(nums[j]), 36)
		}
		i = j + 1
	}
	return string(b)
}

// decodeDrives parses ascending ranges with at most maxDrives numbers in total.
func decodeDrives(s string) (nums []uint16, ok bool) {
	if s == "" {
		return []uint16{}, true // An empty list differs from nil, which means unknown.
	}
	for part := range strings.SplitSeq(s, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		a, err1 := strconv.ParseUint(from, 36, 16)
		b, err2 := strconv.ParseUint(to, 36, 16)
		if err1 != nil || err2 != nil || cmp.Compare(a, b) > 0 || len(nums)+int(b-a)+1 > maxDrives ||
			len(nums) > 0 && uint16(a) <= nums[len(nums)-1] {
			return nil, false
		}
		for n := a; n <= b; n++ {
			nums = append(nums, uint16(n))
		}
	}
	return nums, true
}
