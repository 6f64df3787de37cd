package adminapi

import "time"

// Remote describes another S3 store. It never contains the secret key.
type Remote struct {
	Name      string    `json:"name"`
	URL       string    `json:"url"`
	Region    string    `json:"region,omitempty"` // if empty, the region of each bucket is looked up
	AccessKey string    `json:"access_key"`
	HasCA     bool      `json:"has_ca"` // the remote is verified with its own CA certificates
	Created   time.Time `json:"created"`

	Proxy      string `json:"proxy,omitempty"`      // without the user name and password
	Addressing string `json:"addressing,omitempty"` // "path" or "virtual"; if empty, automatic

	Grants []RemoteGrant `json:"grants,omitempty"`

	Revision uint64 `json:"revision,omitempty"` // changes with every change of the remote, including its secrets
}

// RemoteGrant lists the buckets of a remote to which an account may replicate.
type RemoteGrant struct {
	Account     string   `json:"account"`
	AccountName string   `json:"account_name"`
	Buckets     []string `json:"buckets"` // names, and prefixes that are followed by *
	// Source, if set, is the only bucket of the account that may use the grant.
	Source string `json:"source,omitempty"`
	// Prefixes lists the key prefixes to which a grant with a Source is limited. If it is empty, the
	// grant covers all keys.
	Prefixes []string `json:"prefixes,omitempty"`
}

// RemoteGrantRequest is the body of POST remotes/grant and POST remotes/revoke.
type RemoteGrantRequest struct {
	Remote  string   `json:"remote"`
	Account string   `json:"account,omitempty"` // name or ID; if empty, the operator's account
	Buckets []string `json:"buckets,omitempty"` // names, and prefixes that are followed by *; if empty, all
}

// RemoteList is the response of the remotes routes.
type RemoteList struct {
	Remotes []Remote `json:"remotes"`
}

// RemoteRequest is the body of POST remotes/set.
type RemoteRequest struct {
	Name         string `json:"name"`
	URL          string `json:"url"`
	Region       string `json:"region,omitempty"`
	AccessKey    string `json:"access_key"`
	SecretKey    string `json:"secret_key"`
	SessionToken string `json:"session_token,omitempty"`
	CA           string `json:"ca,omitempty"` // PEM certificates that replace the system's trusted CAs

	Proxy      string `json:"proxy,omitempty"`      // in the syntax of HTTPS_PROXY
	Addressing string `json:"addressing,omitempty"` // "auto" (the default), "path" or "virtual"
}

// RemoteKeysRequest is the body of POST remotes/set-keys.
type RemoteKeysRequest struct {
	Name         string `json:"name"`
	AccessKey    string `json:"access_key"`
	SecretKey    string `json:"secret_key"`
	SessionToken string `json:"session_token,omitempty"`
}

// RemoteName is the body of POST remotes/remove and POST remotes/test.
type RemoteName struct {
	Name string `json:"name"`
}

// RemoteBucket is the response of GET remotes/bucket.
type RemoteBucket struct {
	Exists    bool `json:"exists"`
	Versioned bool `json:"versioned"`
	// HasObjects reports whether the bucket has current objects. It is omitted if the bucket cannot be listed.
	HasObjects *bool `json:"has_objects,omitempty"`
}

// KeyProblem describes a key that differs between two buckets or cannot be copied.
type KeyProblem struct {
	Key       string `json:"key"` // empty if the problem concerns the whole bucket
	VersionID string `json:"version_id,omitempty"`
	Problem   string `json:"problem"`
	// Unreadable means that the source's copy is damaged. It is used only within the server.
	Unreadable bool `json:"-"`
}

// CompareRequest is the body of POST compare. It requests one page of a comparison.
type CompareRequest struct {
	Remote       string   `json:"remote"`
	RemoteBucket string   `json:"remote_bucket"`
	Bucket       string   `json:"bucket"`
	Data         bool     `json:"data,omitempty"`       // also read and compare the data
	ExtraKeys    []string `json:"extra_keys,omitempty"` // keys that the remote serves but does not list
	After        string   `json:"after,omitempty"`      // `next` of the previous page
	// Exact compares everything, even if the remote's bucket is a replication destination of Bucket, or
	// if either bucket is unversioned.
	Exact bool `json:"exact,omitempty"`
	// Current compares only the current objects, and also counts the effects of version deletions and
	// lifecycle actions as differences.
	Current bool `json:"current,omitempty"`
}

// BucketPage is one page of a comparison, or of the dry run of an import.
type BucketPage struct {
	Versions int64        `json:"versions"` // versions and delete markers at the remote
	Bytes    int64        `json:"bytes"`
	Problems []KeyProblem `json:"problems"`
	Notes    []string     `json:"notes,omitempty"`
	Next     string       `json:"next,omitempty"` // empty on the last page

	// Replicated means that only what the bucket's replication rules select was compared.
	Replicated bool `json:"replicated,omitempty"`
	// ExcludedCount counts the keys that differ only by version deletions and lifecycle actions, which
	// are not replicated. Excluded lists up to 100 of them.
	ExcludedCount int64        `json:"excluded_count,omitempty"`
	Excluded      []KeyProblem `json:"excluded,omitempty"`
}
