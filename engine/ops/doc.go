// Package ops implements the operator actions behind the core admin routes: layout plans, node
// removal, drive replacement, control plane recovery, rotation of the cluster's trust, healing
// settings, and upgrade finalization.
//
// An action checks its preconditions and commits one change to the control plane. Package upkeep
// then moves the data in the background. Package admin parses, authorizes and audits the requests.
package ops
