// Package lint checks the project rules that general linters do not cover: which packages may
// import which, and which modules must never be linked. Its test applies the rules to the source
// tree, and `make lint` runs that test.
//
// The rules apply to the import graph that `go list` prints. Further tests of this package check the
// manual, and limit the growth of the types in package server.
package lint

import (
	"fmt"
	"sort"
	"strings"
)

// Module is the path of this module.
const Module = "github.com/ostraka/ostraka"

// Package is the output of `go list -json` for one package.
type Package struct {
	ImportPath   string
	Standard     bool
	Imports      []string
	TestImports  []string
	XTestImports []string
	Module       *struct{ Path string }
}

// Rule is one row of the import table. A package may import the packages that belong to its own row
// or to a row listed in May, and any external package that is not in Forbidden. If May is not
// empty, the package's tests may also import the packages of every earlier row.
type Rule struct {
	Dir    string   // path within the module; a subpackage may have its own row
	May    []string // Dir values of the other rows that this row may import
	Reason string
}

// Table defines the layering of the module. A row may import only earlier rows.
var Table = []Rule{
	{Dir: "internal", May: nil, Reason: "the lowest layer: utilities, and rules on plain values"},
	{Dir: "internal/doctor", May: []string{"internal"}, Reason: "a pure function from facts to advice; gathering the facts belongs to higher layers"},
	{Dir: "crypt", May: []string{"internal"}, Reason: "encryption primitives and key types; key storage and authorization belong to higher layers"},
	{Dir: "erasure", May: []string{"internal"}, Reason: "converts between byte streams and shards, independent of drives and networks"},
	{Dir: "placement", May: []string{"internal", "erasure"}, Reason: "pure functions that compute where data belongs, without I/O"},
	{Dir: "policy", May: []string{"internal"}, Reason: "the policy language only; storing and enforcing policies belong to higher layers"},
	{Dir: "bucket", May: []string{"internal", "placement", "policy"}, Reason: "the shared bucket type; storing and enforcing its configuration belong to higher layers"},
	{Dir: "metadata", May: []string{"internal", "erasure", "placement"}, Reason: "the register protocol must be testable in simulation, without HTTP, S3 or files"},
	{Dir: "disk", May: []string{"internal", "erasure", "placement", "metadata"}, Reason: "manages a single drive, independent of all others"},
	{Dir: "internal/shardtest", May: []string{"erasure", "disk"}, Reason: "lets tests damage stored shards, as a failing disk would"},
	{Dir: "node", May: []string{"internal", "erasure", "placement", "metadata", "disk"}, Reason: "provides access to local and remote drives, but makes no decisions about data"},
	{Dir: "node/probe", May: []string{"internal", "erasure", "placement", "metadata", "disk", "node"},
		Reason: "locates shards and classifies the responses of drives; the decisions belong to its callers"},
	{Dir: "cluster", May: []string{"internal", "erasure", "placement", "bucket", "metadata", "disk", "node"}, Reason: "membership and configuration, never object data"},
	{Dir: "cluster/docstore", May: []string{"internal", "crypt", "cluster"}, Reason: "typed collections; the features that declare them belong to higher layers"},
	{Dir: "object", May: []string{"internal", "erasure", "placement", "bucket", "metadata", "disk", "node",
		"cluster", "node/probe"},
		Reason: "the object data path, without HTTP; garbage collection and healing belong to higher layers"},
	{Dir: "object/compress", May: []string{"internal", "metadata", "object"}, Reason: "compresses object data as a layer on top of the object data path"},
	{Dir: "object/sse", May: []string{"internal", "crypt", "metadata", "object"}, Reason: "encrypts object data as a layer on top of the object data path"},
	{Dir: "object/transforms", May: []string{"internal", "crypt", "bucket", "metadata", "object", "object/compress", "object/sse"},
		Reason: "chooses and reverses compression and encryption for all readers and writers of client bytes"},
	{Dir: "upkeep", May: []string{"internal", "erasure", "placement", "bucket", "metadata", "disk", "node",
		"cluster", "object", "object/sse", "node/probe", "internal/shardtest"},
		Reason: "background jobs, which are never part of the request path"},
	{Dir: "replication/replicate", May: []string{"internal", "placement", "bucket", "metadata", "node", "object", "upkeep"},
		Reason: "the background job that decides which changes to replicate; the HTTP transport belongs to a higher layer"},
	{Dir: "auth", May: []string{"internal", "policy", "bucket"}, Reason: "authentication and authorization, independent of storage"},
	{Dir: "s3api/s3access", May: []string{"bucket", "metadata", "object", "auth"},
		Reason: "describes S3 actions for authorization, so that all interfaces give policies the same condition keys"},
	{Dir: "keys/kms", May: []string{"internal", "crypt", "auth"}, Reason: "clients for external KMS servers, with AWS request signing; the use of keys belongs to higher layers"},
	{Dir: "auth/iam/directory/directorytest", Reason: "starts a real LDAP directory for tests, and contains no product code"},
	{Dir: "auth/iam", May: []string{"internal", "crypt", "placement", "policy", "bucket", "cluster",
		"cluster/docstore", "auth"},
		Reason: "accounts and access decisions; the control plane stores their documents"},
	{Dir: "s3api", May: []string{"internal", "crypt", "policy", "erasure", "placement", "bucket", "metadata",
		"cluster", "object", "object/compress", "object/sse", "object/transforms", "auth", "s3api/s3access"},
		Reason: "the S3 HTTP protocol, independent of drives and repair"},
	{Dir: "declare", May: []string{"internal", "policy", "bucket", "object", "auth", "auth/iam"},
		Reason: "applies changes through the IAM and S3 APIs like a client, so that no validation is duplicated"},
	{Dir: "admin/adminapi", May: []string{"internal", "placement", "disk", "node", "declare"},
		Reason: "the JSON types of the admin API, without handlers"},
	{Dir: "admin", May: []string{"admin/adminapi", "declare", "internal", "internal/doctor", "policy", "erasure", "placement", "bucket",
		"metadata", "disk", "node", "cluster", "object", "upkeep", "auth", "auth/iam", "s3api", "s3api/s3access"},
		Reason: "the admin API, which reports on all layers and is not imported by any of them"},
	{Dir: "admin/client", May: []string{"internal", "auth", "admin/adminapi"}, Reason: "the Go client of the admin API; it also builds for macOS and Windows, so it imports no server"},
	{Dir: "console", May: []string{"internal"}, Reason: "serves the web console, whose pages fetch their data through the APIs"},
	{Dir: "engine", May: []string{"internal", "erasure", "placement", "bucket", "metadata", "disk", "node", "cluster", "object", "upkeep",
		"replication/replicate"},
		Reason: "the storage engine without HTTP, shared by the server and the simulation"},
	{Dir: "engine/machine", May: []string{"internal", "disk", "node"},
		Reason: "inspects the local machine before any cluster is known"},
	{Dir: "engine/resources", May: []string{"internal", "internal/doctor", "engine/machine"},
		Reason: "divides the memory and the open files of a process; the components enforce their shares"},
	{Dir: "engine/controlplane", May: []string{"internal", "erasure", "placement", "bucket", "cluster", "object", "engine"},
		Reason: "the control plane inside a process, independent of the transport"},
	{Dir: "engine/peer",
		May: []string{"internal", "internal/doctor", "placement", "disk", "node", "cluster", "upkeep", "auth/iam", "admin", "admin/adminapi",
			"engine", "engine/machine", "engine/controlplane"},
		Reason: "cluster membership and transport; keys and features reach it through handlers"},
	{Dir: "engine/metadirs",
		May: []string{"internal", "erasure", "placement", "disk", "node", "cluster", "admin/adminapi", "engine", "engine/machine",
			"engine/resources", "engine/controlplane", "engine/peer"},
		Reason: "checks metadata directories, and moves the metadata of a stopped server"},
	{Dir: "engine/ops",
		May: []string{"internal", "internal/doctor", "placement", "disk", "node", "metadata", "cluster", "cluster/docstore", "upkeep", "admin",
			"admin/adminapi", "engine", "engine/machine", "engine/controlplane", "engine/peer"},
		Reason: "operator actions on drives, nodes and layouts, independent of features"},
	{Dir: "engine/barrier", May: []string{"internal", "internal/doctor", "policy", "bucket", "cluster", "auth", "auth/iam", "declare", "admin", "admin/adminapi"},
		Reason: "raises an old store to the oldest supported cluster version, before the engine and the features exist"},
	{Dir: "feature", May: featureImports(), Reason: "the contract of feature modules, and the small features"},
	{Dir: "keys", May: featureImports("feature", "keys/kms", "engine/peer"), Reason: "stores and rotates root keys and encryption keys"},
	{Dir: "recovery/backup", May: featureImports("keys"), Reason: "the format of configuration backups and recovery files"},
	{Dir: "feature/backup", May: featureImports("feature", "keys", "recovery/backup"), Reason: "writes and restores configuration backups"},
	{Dir: "replication", May: featureImports("feature", "replication/replicate"), Reason: "bucket replication: its rules, status and transport"},
	{Dir: "migration", May: featureImports("feature"), Reason: "imports, the conversion of MinIO volumes, and MinIO mode"},
	{Dir: "iceberg", May: featureImports("feature"), Reason: "the Iceberg REST catalog"},
	{Dir: "declare/statefile", May: featureImports(), Reason: "watches and applies the file of --apply"},
	{Dir: "declare/dryrun", May: featureImports("feature", "replication", "iceberg"),
		Reason: "connects the features to a private copy of the control plane"},
	{Dir: "recovery", May: featureImports("feature", "feature/backup", "keys", "keys/kms", "recovery/backup", "replication"),
		Reason: "repairs and salvages the drives of a stopped server"},
	{Dir: "server", May: serverImports("console"), Reason: "the only place where components are wired into a running server"},
	{Dir: "sim", May: serverImports("server"), Reason: "assembles a complete cluster for simulation tests; no package imports it"},
	{Dir: "cmd", May: serverImports("server", "admin/client"), Reason: "the command line: flags, commands and printing"},
	{Dir: "integration", May: []string{"internal/shardtest", "auth/iam/directory/directorytest"},
		Reason: "tests the real binary as a black box, so it must see only what a user sees"},
}

// featureImports returns the rows that every feature may import, and the further ones.
func featureImports(further ...string) []string {
	return append([]string{"internal", "internal/doctor", "crypt", "policy", "erasure", "placement", "bucket", "metadata",
		"disk", "node", "cluster", "cluster/docstore", "object", "object/compress", "object/sse", "object/transforms",
		"upkeep", "auth", "auth/iam", "s3api", "s3api/s3access", "declare", "admin", "admin/adminapi", "engine", "engine/machine",
		"engine/controlplane", "engine/barrier"}, further...)
}

// serverImports returns the rows that make up a server, and the further ones.
func serverImports(further ...string) []string {
	rows := featureImports("engine/resources", "engine/metadirs", "engine/peer", "engine/ops",
		"feature", "feature/backup", "keys", "keys/kms", "recovery",
		"recovery/backup", "replication", "replication/replicate", "migration", "iceberg", "declare/statefile", "declare/dryrun")
	return append(rows, further...)
}

// Forbidden lists the modules that must not be linked, even in tests, by path prefix and with the
// reason.
var Forbidden = []struct{ Prefix, Reason string }{
	{"github.com/minio/minio", "AGPL (minio-go is another module, and Apache)"},
	{"github.com/minio/pkg", "AGPL"},
	{"github.com/minio/mc", "AGPL"},
	{"github.com/minio/madmin-go", "AGPL"},
	{"github.com/minio/kes", "AGPL"},
	{"github.com/minio/console", "AGPL"},
}

// Check returns a sorted list with one line per violation. It skips the test variants that `go list
// -test` reports as "path [path.test]", because they repeat the package's own imports.
func Check(pkgs []Package) []string {
	rules, tests := map[string]map[string]bool{}, map[string]map[string]bool{}
	reasons := map[string]string{}
	var earlier []string
	for _, r := range Table {
		rules[r.Dir], tests[r.Dir] = map[string]bool{r.Dir: true}, map[string]bool{r.Dir: true}
		reasons[r.Dir] = r.Reason
		for _, m := range r.May {
			rules[r.Dir][m] = true
		}
		for _, e := range earlier {
			tests[r.Dir][e] = rules[r.Dir][e] || len(r.May) > 0 && r.Dir != "integration"
		}
		earlier = append(earlier, r.Dir)
	}
	var bad []string
	imports := func(p Package, dir, what string, list []string, may map[string]bool) {
		for _, imp := range list {
			if why := forbidden(imp); why != "" {
				bad = append(bad, fmt.Sprintf("%s%s imports %s, which must not be linked: %s", p.ImportPath, what, imp, why))
			}
			if to, ours := within(imp); ours && !may[to] {
				bad = append(bad, fmt.Sprintf("%s%s imports %s; %s may not import %s: %s", p.ImportPath, what, imp, dir, to, reasons[dir]))
			}
		}
	}
	for _, p := range pkgs {
		if p.Standard || strings.Contains(p.ImportPath, " ") {
			continue
		}
		if why := forbidden(p.ImportPath); why != "" {
			bad = append(bad, fmt.Sprintf("%s is linked and must not be: %s", p.ImportPath, why))
		}
		dir, ours := within(p.ImportPath)
		if !ours {
			continue
		}
		may, known := rules[dir]
		if !known {
			bad = append(bad, fmt.Sprintf("%s has no row in the import table of internal/devtools/lint", p.ImportPath))
			continue
		}
		imports(p, dir, "", p.Imports, may)
		imports(p, dir, " (test)", p.TestImports, tests[dir])
		imports(p, dir, " (test)", p.XTestImports, tests[dir])
	}
	sort.Strings(bad)
	return bad
}

// within returns the row that a package of this module belongs to.
func within(path string) (dir string, ours bool) {
	rest, ok := strings.CutPrefix(path, Module+"/")
	if !ok {
		return "", false
	}
	dir, _, _ = strings.Cut(rest, "/")
	for _, r := range Table { // Prefer the most specific row, since a subpackage may have its own.
		if len(r.Dir) > len(dir) && strings.HasPrefix(rest+"/", r.Dir+"/") {
			dir = r.Dir
		}
	}
	return dir, true
}

func forbidden(path string) string {
	for _, f := range Forbidden {
		if rest, ok := strings.CutPrefix(path, f.Prefix); ok && (rest == "" || rest[0] == '/') {
			return f.Reason
		}
	}
	return ""
}
