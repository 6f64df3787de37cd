package declare

import (
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/policy"
)

// State is the content of a state file. A nil pointer or slice means that the field is not
// declared, and its current value is kept. An empty slice declares that there are no items.
type State struct {
	Operator Account   // The operator account, declared at the top level of the file.
	Accounts []Account // All other accounts.
	Remotes  []Remote
	// CompleteAsOf is the time of a complete export, and zero in other files. See complete.go.
	CompleteAsOf time.Time
}

// Account is an account and its contents.
type Account struct {
	Line      int    // Line number in the file, or 0. The same applies to the other types.
	Name      string // Empty for the operator account.
	Closed    *bool
	Alias     *string        // An empty string removes the alias.
	Quota     *bytesize.Size // Combined quota of all buckets; 0 removes it.
	RateLimit *RateLimit     // The zero value removes the limit.
	Limits    *Limits        // For the operator account, the defaults of all other accounts.
	Block     *Block         // Applies to all buckets.
	Passwords *Passwords
	Keys      []Key // Keys of the root user.
	Policies  []Policy
	Groups    []Group
	Users     []User
	Roles     []Role
	Providers []Provider
	Targets   []Target
	Buckets   []Bucket
}

// Document is a policy.
type Document struct {
	Line int
	// Text is JSON in which every scalar is a string. It can refer to accounts by name; see
	// document.go.
	Text string
}

// Inline is an inline policy.
type Inline struct {
	Name string
	Document
}

// Grants are the policies of a user, group or role.
type Grants struct {
	Attached []string // names or ARNs of managed policies
	Inline   []Inline
	Boundary *string // A name or ARN; an empty string removes the boundary.
}

// User is an IAM user.
type User struct {
	Line int
	Name string
	Path *string
	Tags []policy.Tag
	Grants
	Groups   []string
	Keys     []Key
	Disabled *bool

	RateLimit *RateLimit
}

// Group is a group of users.
type Group struct {
	Line int
	Name string
	Path *string
	Grants
	Disabled *bool
}

// Role is an IAM role.
type Role struct {
	Line        int
	Name        string
	Path        *string
	Tags        []policy.Tag
	Description *string
	MaxSession  *time.Duration
	Trust       *Document // Trust policy. Required unless the role exists.
	Grants
}

// Policy is a managed policy.
type Policy struct {
	Line        int
	Name        string
	Path        *string
	Tags        []policy.Tag
	Description *string
	Document    Document
}

// Provider is an OpenID Connect identity provider.
type Provider struct {
	Line        int
	URL         string // without https://
	Tags        []policy.Tag
	Clients     []string
	Thumbprints []string
}

// Key is an access key.
type Key struct {
	Line   int
	ID     string
	Secret Reference
	// Inactive is the declared status. If it is nil, an existing key keeps its status, and a new one is active.
	Inactive *bool
	// Service is set if the key is a service account. Its Source is not part of a state file.
	Service *iam.ServiceAccount
}

// Bucket is a bucket with its configuration.
type Bucket struct {
	Line       int
	Name       string
	Region     *string
	Tags       []policy.Tag
	Quota      *bytesize.Size // 0 removes the quota.
	RateLimit  *RateLimit
	Versioning *bucket.Versioning
	Ownership  *bucket.Ownership
	Block      *Block
	ACL        []Grant
	Policy     *Document // An empty Text removes the policy.
	CORS       bucket.CORS
	Lifecycle  []bucket.LifecycleRule

	TransitionMinimumSize *string // see bucket.Lifecycle.MinimumSize
	ABAC                  *bool
	Compression           *bool
	Iceberg               *bool
	UndoWindow            *int  // in days; 0 disables the window
	UndoWindowStrict      *bool // requires UndoWindow
	// MFADeleteDisabled and AccelerateSuspended declare the only status that these features can have.
	MFADeleteDisabled, AccelerateSuspended bool
	// Settings contains the declared settings of settings.go by field name, each as JSON in which
	// every scalar is a string. An empty value removes the setting.
	Settings map[string]string
}

// Block is the public access block of a bucket or an account.
type Block struct {
	None bool // None removes the block.
	bucket.PublicAccessBlock
}

// OwnAccount refers to the account that owns the bucket.
const OwnAccount = "{account}"

// Grant is an entry in an access control list.
type Grant struct {
	Account    string // An account name or OwnAccount; empty if the grantee is Group.
	Group      bucket.Group
	Permission bucket.Permission
}
