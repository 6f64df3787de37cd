package bucket

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// LifecycleDocument is the name of the document that stores the bucket's Lifecycle as JSON.
const LifecycleDocument = "lifecycle"

// MaxLifecycleRules is the maximum number of lifecycle rules per bucket.
const MaxLifecycleRules = 1000

// Lifecycle holds a bucket's lifecycle rules, in the form that `aws s3api
// get-bucket-lifecycle-configuration` prints. lifecycle_due.go evaluates them.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/intro-lifecycle-rules.html
type Lifecycle struct {
	XMLName struct{}        `json:"-" xml:"LifecycleConfiguration"`
	Rules   []LifecycleRule `xml:"Rule"`
	// MinimumSize determines whether objects under 128 KiB transition if the rule has no size
	// filter. Empty means AllClasses128K.
	MinimumSize string `json:"TransitionDefaultMinimumObjectSize,omitempty" xml:"-"`
}

// Values of Lifecycle.MinimumSize.
const (
	AllClasses128K = "all_storage_classes_128K" // Small objects never transition.
	// Small objects transition only to GLACIER and DEEP_ARCHIVE.
	VariesByClass = "varies_by_storage_class"
)

// Values of LifecycleRule.Status.
const (
	RuleEnabled  = "Enabled"
	RuleDisabled = "Disabled"
)

// LifecycleRule specifies actions and when they are due. Either Prefix or Filter selects the
// objects.
type LifecycleRule struct {
	ID string `json:",omitempty" xml:",omitempty"`
	// legacy form that predates Filter
	Prefix                         *string                   `json:",omitempty"`
	Filter                         *LifecycleFilter          `json:",omitempty"`
	Status                         string                    // RuleEnabled or RuleDisabled
	Expiration                     *LifecycleExpiration      `json:",omitempty"`
	Transitions                    []LifecycleTransition     `json:",omitempty" xml:"Transition"`
	NoncurrentVersionExpiration    *NoncurrentExpiration     `json:",omitempty"`
	NoncurrentVersionTransitions   []NoncurrentTransition    `json:",omitempty" xml:"NoncurrentVersionTransition"`
	AbortIncompleteMultipartUpload *AbortIncompleteMultipart `json:",omitempty"`
}

// LifecycleFilter selects objects. At most one field is set; an empty filter matches all objects.
type LifecycleFilter struct {
	Prefix                *string       `json:",omitempty"`
	Tag                   *policy.Tag   `json:",omitempty"`
	ObjectSizeGreaterThan *int64        `json:",omitempty"`
	ObjectSizeLessThan    *int64        `json:",omitempty"`
	And                   *LifecycleAnd `json:",omitempty"`
}

// LifecycleAnd matches objects that satisfy all of its fields.
type LifecycleAnd struct {
	Prefix                *string      `json:",omitempty"`
	Tags                  []policy.Tag `json:",omitempty" xml:"Tag"`
	ObjectSizeGreaterThan *int64       `json:",omitempty"`
	ObjectSizeLessThan    *int64       `json:",omitempty"`
}

// LifecycleExpiration specifies when current versions expire. Exactly one field is set.
type LifecycleExpiration struct {
	Days *int  `json:",omitempty"` // days since the last modification
	Date *Date `json:",omitempty"`
	// Remove delete markers that have no older versions.
	ExpiredObjectDeleteMarker *bool `json:",omitempty"`
}

// LifecycleTransition changes the storage class of current versions. Either Days or Date is set.
type LifecycleTransition struct {
	Days         *int  `json:",omitempty"`
	Date         *Date `json:",omitempty"`
	StorageClass string
}

// NoncurrentExpiration removes noncurrent versions.
type NoncurrentExpiration struct {
	NoncurrentDays int // days since the version became noncurrent
	// number of newest noncurrent versions to retain
	NewerNoncurrentVersions *int `json:",omitempty"`
}

// NoncurrentTransition changes the storage class of noncurrent versions.
type NoncurrentTransition struct {
	NoncurrentDays          int
	NewerNoncurrentVersions *int `json:",omitempty"`
	StorageClass            string
}

// AbortIncompleteMultipart aborts multipart uploads that were not completed in time.
type AbortIncompleteMultipart struct{ DaysAfterInitiation int }

// Date is an ISO 8601 timestamp. A date without a time means midnight UTC.
type Date struct{ time.Time }

// ParseDate parses an ISO 8601 date or timestamp.
func ParseDate(s string) (Date, error) {
	for _, layout := range []string{time.RFC3339, time.DateOnly, "2006-01-02T15:04:05"} {
		if t, err := time.Parse(layout, s); err == nil {
			return Date{t.UTC()}, nil
		}
	}
	return Date{}, errs.E("bucket.ParseDate", errs.Invalid, "a date must have the form 2027-01-31 or 2027-01-31T00:00:00Z")
}

// MarshalText implements encoding.TextMarshaler.
func (d Date) MarshalText() ([]byte, error) { return []byte(d.UTC().Format(time.RFC3339)), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Date) UnmarshalText(text []byte) (err error) {
	*d, err = ParseDate(string(text))
	return err
}

// MarshalJSON implements json.Marshaler. It overrides the method of the embedded time.Time.
func (d Date) MarshalJSON() ([]byte, error) { return json.Marshal(d.UTC().Format(time.RFC3339)) }

// UnmarshalJSON implements json.Unmarshaler.
func (d *Date) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return errs.As("bucket.Date", errs.Invalid, err)
	}
	return d.UnmarshalText([]byte(s))
}

// Document returns the stored form of the rules, or nil if there are none.
func (l *Lifecycle) Document() []byte {
	if l == nil || len(l.Rules) == 0 {
		return nil
	}
	b, _ := json.Marshal(l) // Marshaling these types cannot fail.
	return b
}

// Lifecycle returns the bucket's lifecycle rules, or nil if there are none.
func (c *Config) Lifecycle() *Lifecycle {
	if c == nil {
		return nil
	}
	return c.lifecycle
}

// lifecycleOf parses the lifecycle rules from documents. An unreadable document yields no rules, so
// it deletes nothing.
func lifecycleOf(documents map[string][]byte) *Lifecycle {
	d, ok := documents[LifecycleDocument]
	if !ok {
		return nil
	}
	l := new(Lifecycle)
	if json.Unmarshal(d, l) != nil || len(l.Rules) == 0 {
		return nil
	}
	return l
}

// Enabled reports whether any rule is enabled.
func (l *Lifecycle) Enabled() bool {
	return l != nil && slices.ContainsFunc(l.Rules, func(r LifecycleRule) bool { return r.Status == RuleEnabled })
}

// Prefix returns the longest common key prefix of the enabled rules.
func (l *Lifecycle) Prefix() string {
	common, some := "", false
	for r := range l.inForce() {
		p := r.Match().Prefix
		if !some {
			common, some = p, true
			continue
		}
		for !strings.HasPrefix(p, common) {
			common = common[:len(common)-1]
		}
	}
	return common
}
