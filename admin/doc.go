// Package admin serves everything under /-/, a path that no bucket can have: the health checks
// /-/live and /-/ready, the Prometheus metrics at /-/metrics, and the admin API under /-/admin/v1/.
//
// It provides the router, authorization and auditing, and the core routes, which routes.go lists.
// Features add their own routes through Config.Features. Package adminapi declares the JSON types
// of all routes. openapi.json describes the API, and docs/reference/admin-api.md is generated from
// the comments of the routes and JSON types.
//
// Health checks are public, as probes expect. Config.MetricsAllowed restricts their details and the
// metrics. Public responses name no bucket, key or account.
//
// An admin request must be signed (Signature Version 4, any region, service s3) by a principal that
// may perform the route's admin: action. The routes "may" and "usage/mine" accept any valid
// signature. The signature of a POST must cover its body. Responses are JSON. An error has the form
// {"error": {"kind", "message"}}, and means that nothing was changed.
//
// The package stays out of the data path. It waits for a drive no longer than sampleWait, or
// decisionTimeout before a decision, so that a hanging drive does not make the status unavailable.
package admin
