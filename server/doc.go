// Package server runs a store: it opens the drives, joins the cluster if there is one, and serves
// S3 and the admin API until it is stopped. Any Go program can run one; see Start.
//
// The package owns the listeners, the connections between the components, and the order of startup
// and shutdown, which is the reverse of startup. It does not read the environment, exit the process,
// or print anything other than logs. New behavior belongs in another package, usually a feature.
//
// Read it in this order:
//
//	options.go, settings.go      the configuration, for Go programs and for the command
//	server.go                    Server: listeners, startup and shutdown
//	wire.go                      construction of the components, from the drives up
//	control.go, cluster.go       opening the control plane, standalone or in a cluster
//	peers.go                     the differences between a standalone server and a cluster member
//	modules.go                   the list of feature modules
//	handlers.go                  construction of the handlers for S3, IAM and the admin API
//	readiness.go, findings.go    the components' health, for probes and for the doctor
//
// Most other files connect the component that they are named after. The subpackage frontend handles
// requests during startup and shutdown. Tests that need a whole server are in this package, whichever
// component they test. docs/internals/architecture.md lists the components.
package server
