package adminapi

import "time"

// NotifyTarget is an entry in the response of GET notify/targets. The delivery statistics cover the
// responding process since it started.
type NotifyTarget struct {
	Account   string     `json:"account"` // ID of the account whose buckets may use the target
	Name      string     `json:"name"`
	ARNs      []string   `json:"arns"` // the target's ARNs as a topic, a queue and a function
	URL       string     `json:"url"`
	HasToken  bool       `json:"has_token"`
	Created   time.Time  `json:"created"`
	Pending   int        `json:"pending"`
	Sent      uint64     `json:"sent"`
	Failed    uint64     `json:"failed"`    // failed delivery attempts
	Abandoned uint64     `json:"abandoned"` // events that were dropped without being delivered
	Error     string     `json:"error,omitempty"`
	Since     *time.Time `json:"failing_since,omitempty"`

	Type          string `json:"type"`      // webhook, kafka, nats or amqp
	Format        string `json:"format"`    // aws or minio
	MinIOARN      string `json:"minio_arn"` // the ARN for `mc event add`
	TLSCA         string `json:"tls_ca,omitempty"`
	TLSCert       string `json:"tls_cert,omitempty"`
	TLSSkipVerify bool   `json:"tls_skip_verify,omitempty"`

	Revision uint64 `json:"revision,omitempty"` // changes with every change of the target, including its secrets
}

// NotifyTargets is the response of GET notify/targets and of the routes that change targets.
type NotifyTargets struct {
	Targets []NotifyTarget `json:"targets"`
}

// NotifyTargetRequest is the body of POST notify/put, notify/remove and notify/test. Only
// notify/put uses the fields after Name.
type NotifyTargetRequest struct {
	// account ID or name; the default is the operator's account
	Account string `json:"account,omitempty"`
	Name    string `json:"name"`
	URL     string `json:"url,omitempty"`
	Token   string `json:"token,omitempty"` // a bearer token, a password, or NATS credentials
	// aws or minio; the default is the current format of the target, or that of the compatibility mode
	Format  string `json:"format,omitempty"`
	TLSCA   string `json:"tls_ca,omitempty"`   // certificate authorities of the target, in PEM format
	TLSCert string `json:"tls_cert,omitempty"` // client certificate, in PEM format
	// key of the client certificate, in PEM format; the audit log redacts fields with "secret" in their name
	TLSKey        string `json:"tls_secret_key,omitempty"`
	TLSSkipVerify bool   `json:"tls_skip_verify,omitempty"`
}
