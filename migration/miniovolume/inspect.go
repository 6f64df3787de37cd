package miniovolume

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// smallVersion is the size up to which Ostraka stores a version without shard files.
const smallVersion = 64 << 10

// maxStrayNotes limits the findings about ignored entries.
const maxStrayNotes = 100

// Inventory describes the size of a volume.
type Inventory struct {
	Buckets []string
	// Parity is the number of parity shards for MinIO's STANDARD class, unless a variable overrides it.
	Parity          int
	Versions, Bytes int64   // as clients see them, including delete markers
	StoredBytes     int64   // after compression, without parity
	Parts           int64   // of the versions above 64 KiB
	Allocated       []int64 // bytes of the objects' files, for each of Volume.Drives
}

// FindingKind classifies a Finding.
type FindingKind int

// The kinds of findings.
const (
	Unsupported       FindingKind = iota // an item or feature that only a live import can copy
	UnreadableObject                     // a key, a version or a directory
	UnreadableSetting                    // a bucket, its settings, an identity or the server's settings
	Restriction                          // a stored setting that restricts access; Key is "SUBSYSTEM KEY"
	UnknownField                         // a field of an identity or of a bucket's settings that MinIO does not have
	Note                                 // a difference that is no obstacle
	Loss                                 // something that is not imported, but is no obstacle
)

// Finding is something that an import of the volume would lose.
type Finding struct {
	Kind              FindingKind
	Bucket, Key, Text string
}

// inspection is the state of one Inspect call.
type inspection struct {
	*Volume
	Inventory
	found     func(Finding)
	allocated []int64 // by position
	err       error   // a failure that is not the fault of an item
	strays    int     // the number of ignored entries
}

// Inspect reads the settings, the identities and the metadata of all objects, and calls found for each
// finding. It reads no object data, so it does not detect damaged blocks.
func (v *Volume) Inspect(ctx context.Context, found func(Finding)) (*Inventory, error) {
	in := &inspection{Volume: v, found: found, allocated: make([]int64, len(v.top.roots))}
	in.report(UnreadableSetting, systemDir, "pool.bin", in.checkPools(ctx))
	in.report(UnreadableSetting, systemDir, "config/config.json", in.checkSettings(ctx))
	if _, err := v.exportIdentities(ctx, func(key string, err error) { in.report(UnreadableSetting, Identities, key, err) }); err != nil {
		return nil, err
	}
	in.checkIdentities(ctx)
	for range v.Walk(ctx, systemDir+"/multipart", "") {
		found(Finding{Kind: Loss, Text: "incomplete multipart uploads are not converted"})
		break
	}
	var err error
	in.Inventory.Buckets, err = v.listBuckets(ctx, func(name, reason string) { in.noteStray(name, "", reason) })
	in.report(UnreadableSetting, "", "", err)
	for _, name := range in.Inventory.Buckets {
		in.inspectBucket(ctx, name)
	}
	if v.isSilo.Load() {
		found(Finding{Kind: Note, Text: "Silo has used the volume, so s3:DeleteObject does not imply s3:DeleteObjectVersion in the converted policies"})
	}
	if more := in.strays - maxStrayNotes; more > 0 {
		found(Finding{Kind: Note, Text: fmt.Sprintf("%d more stray entries were ignored", more)})
	}
	for _, d := range v.Drives {
		in.Allocated = append(in.Allocated, 0)
		if d.Err == nil {
			in.Allocated[len(in.Allocated)-1] = in.allocated[d.position]
		}
	}
	return &in.Inventory, cmp.Or(ctx.Err(), in.err)
}

// noteStray reports an entry that is ignored.
func (in *inspection) noteStray(bucket, key, reason string) {
	in.strays++
	if in.strays <= maxStrayNotes {
		in.found(Finding{Kind: Note, Bucket: bucket, Key: key, Text: "ignored, because " + reason})
	}
}

// report turns an error into a finding. kind applies if the item is unreadable.
func (in *inspection) report(kind FindingKind, bucket, key string, err error) {
	switch {
	case errs.Is(err, errs.Unsupported):
		in.found(Finding{Unsupported, bucket, key, explain(err)})
	case errs.Is(err, errs.Corrupt):
		in.found(Finding{kind, bucket, key, explain(err)})
	default:
		in.err = cmp.Or(in.err, err)
	}
}

func (in *inspection) inspectBucket(ctx context.Context, name string) {
	if !object.WellFormedBucketName(name) {
		in.report(Unsupported, name, "", unsupported("the bucket's name does not follow the naming rules of S3"))
	}
	if object.IsViewName(name) {
		in.report(Unsupported, name, "", unsupported("the bucket's name is reserved for a view of a bucket"))
	}
	b, err := in.OpenBucket(ctx, name)
	if err == nil {
		if document, _ := b.Document(ctx, "versioning", ""); hasVersioningExclusions(document) {
			in.found(Finding{Kind: Note, Bucket: name, Text: "the prefixes and folders that MinIO excludes from versioning are now versioned too"})
		}
		in.checkBucketFields(ctx, name)
		_, err = in.BucketQuota(ctx, name)
	}
	in.report(UnreadableSetting, name, "", err)
	for item := range in.walkWithStrays(ctx, name, "", func(key, reason string) { in.noteStray(name, key, reason) }) {
		in.report(UnreadableObject, name, item.Key, item.Err)
		for i, bytes := range item.allocated {
			in.allocated[i] += bytes
		}
		for i := range item.Versions {
			v := &item.Versions[i]
			in.Versions, in.Bytes = in.Versions+1, in.Bytes+v.Size
			if x, err := locate(v); err == nil {
				if in.StoredBytes += x.storedSize; v.Size > smallVersion {
					in.Parts += int64(len(x.parts))
				}
				in.report(UnreadableObject, name, item.Key, in.inspectVersion(x, v.PartCount() > 0))
			}
		}
	}
}

func hasVersioningExclusions(document []byte) bool {
	var config struct {
		ExcludedPrefixes []struct{}
		ExcludeFolders   bool
	}
	return xml.Unmarshal(document, &config) == nil && (len(config.ExcludedPrefixes) > 0 || config.ExcludeFolders)
}

// inspectVersion adds the allocated size of a version's files, and checks that it has enough of them.
func (in *inspection) inspectVersion(x *located, multipart bool) error {
	_, failure := x.attributes()
	for _, p := range x.parts {
		present, failures := 0, slices.Clone(in.top.failures[x.first:][:in.SetSize])
		for n, root := range in.top.roots[x.first:][:in.SetSize] {
			if name, offset := x.shardFile(n, p); offset > 0 || p.storedSize == 0 {
				present++
			} else if root != nil {
				info, err := root.Stat(name)
				if failures[n] = err; err == nil {
					present++
					in.allocated[x.first+n] += allocatedSize(info)
				}
			}
		}
		switch {
		case failure != nil:
		case multipart && p.size > object.MaxPutSize:
			failure = unsupported("it has a part that is larger than 5 GiB")
		case present < x.dataShards:
			failure = unreadable(fmt.Sprintf("only %d of the %d required shards of part %d of version %s exist",
				present, x.dataShards, p.number, versionID(x.id)), failures...)
		}
	}
	return failure
}

// checkPools detects pools whose drives were not passed to Open.
func (in *inspection) checkPools(ctx context.Context) error {
	data, err := in.readSystemFile(ctx, systemDir, "pool.bin")
	d := &decoder{rest: data[min(len(data), 4):]}
	for field := range d.fields() {
		if field == "pls" {
			if next(d, msgp.ReadArrayHeaderBytes) > 1 {
				return errSeveralPools
			}
			break
		}
	}
	return err
}

// checkSettings examines the stored server settings, and sets the parity.
func (in *inspection) checkSettings(ctx context.Context) error {
	in.Parity = min(in.SetSize/2, 4)
	data, err := in.readSystemFile(ctx, systemDir, "config/config.json")
	if data == nil {
		return err
	}
	var subsystems map[string]map[string][]struct{ Key, Value string } // The inner keys name targets.
	if err := decodeJSON(data, &subsystems); err != nil {
		return err
	}
	for _, subsystem := range slices.Sorted(maps.Keys(subsystems)) {
		for _, target := range slices.Sorted(maps.Keys(subsystems[subsystem])) {
			values := map[string]string{}
			for _, pair := range subsystems[subsystem][target] {
				values[pair.Key] = pair.Value
			}
			in.checkSubsystem(subsystem, target, values)
		}
	}
	return nil
}

// checkSubsystem examines the settings of one subsystem. Values that may hold secrets are not reported.
func (in *inspection) checkSubsystem(name, target string, values map[string]string) {
	isOff := func(key string) bool {
		return slices.Contains([]string{"off", "false", "disabled", "0", "f"}, strings.ToLower(values[key]))
	}
	restricts := func(key, text string) {
		in.found(Finding{Kind: Restriction, Key: name + " " + key, Text: name + " " + key + text})
	}
	ignores := func(key, variable string) {
		text := fmt.Sprintf("MinIO's setting %s %s=%.100q is not converted: set %s instead", name, key, values[key], variable)
		in.found(Finding{Kind: Loss, Text: text})
	}
	switch {
	case name == "site" && values["region"] != "":
		ignores("region", "MINIO_SITE_REGION")
	case name == "region" && values["name"] != "":
		ignores("name", "MINIO_SITE_REGION")
	case name == "api":
		if expiry := values["stale_uploads_expiry"]; expiry != "" && expiry != "24h" {
			ignores("stale_uploads_expiry", "MINIO_API_STALE_UPLOADS_EXPIRY")
		}
		if isOff("root_access") {
			restricts("root_access", "=off")
		}
		if origins := values["cors_allow_origin"]; origins != "" && !slices.Contains(strings.Split(origins, ","), "*") {
			restricts("cors_allow_origin", fmt.Sprintf("=%.200q", origins))
		}
	case name == "storage_class":
		if n, err := strconv.Atoi(strings.TrimPrefix(values["standard"], "EC:")); err == nil && n >= 0 && n <= in.SetSize/2 {
			in.Parity = n
		}
	case isOff("enable"):
	case (name == "policy_plugin" || name == "policy_opa") && values["url"] != "":
		restricts("url", ", which decides on every request")
	case name == "identity_ldap" && values["server_addr"] != "":
		restricts("server_addr", ", which disables MinIO's own users")
	case name == "etcd" && values["endpoints"] != "":
		in.found(Finding{Kind: Unsupported, Text: "the identities are stored in etcd"})
	case name == "identity_openid" && values["config_url"] != "", name == "identity_plugin" && values["url"] != "",
		name == "compression" && values["enable"] == "on",
		(strings.HasPrefix(name, "notify_") || strings.HasPrefix(name, "audit_")) && (target != "_" || values["enable"] == "on"):
		in.found(Finding{Kind: Loss, Text: fmt.Sprintf("MinIO's setting %.100q is not converted", strings.TrimSuffix(name+":"+target, ":_"))})
	}
}
