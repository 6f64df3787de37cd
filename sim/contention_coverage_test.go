package sim

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unracedOperations gives the reason for each operation that the clients of TestSimContention do not
// call. An operation that reads or changes a record belongs in the workload instead.
var unracedOperations = map[string][]string{
	"the jobs of the simulated processes call it while the clients race": {
		"AckEvents", "AckTestEvent", "BucketEpoch", "BucketsWithLifecycle", "BucketsWithNotifications", "ClearCompleted",
		"ClearPart", "DropParts", "EndRecode", "HeadBucket", "RecodePart", "ResumeDeletions", "Versioned"},
	"it reads no record of a key": {
		"CheckClock", "Close", "Draft", "DroppedEvents", "Flush", "FullQuotas", "ListBuckets", "ProfileOf", "Stats"},
	"it returns an estimate, which TestSim checks once the store is idle": {
		"KnownUsage", "LastUsageReport", "ListUsage", "QueryUsageReport", "QuotaSpace", "Usage"},
	"SetBucketConfig, which the clients call, runs the same fence":     {"FenceAfterChange"},
	"it reads a field that never changes after the upload has started": {"UploadConditions"},
	"Inspect, which the simulation calls, runs the same code":          {"InspectWithMarker"},
	"TestSimUndoWindow covers the UndoWindows":                         {"NewUndoWindows"},
	"TestSimViews and the tests of package object cover views":         {"CheckView", "NameView", "PartsAt", "ViewRange", "ViewedBucket"},
	"TestSimReplication covers the Replicator":                         {"NewReplicator"},
	"it acts on lost data, which the contention simulation never has":  {"NewLosses"},
	"the model has no imports, catalogs or point-in-time restores; only directed tests cover them": {
		"Activity.Page", "BeginImport", "EndImport", "HasReplicas", "ReadBack", "Rewind.Page", "SetCatalogState"},
}

// storeOperations returns the exported functions and methods of package object whose receiver or
// parameter is a *Store.
func storeOperations() (list []string) {
	for _, file := range must(filepath.Glob("../object/*.go")) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, d := range must(parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)).Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || !f.Name.IsExported() {
				continue
			}
			receiver := ""
			if f.Recv != nil {
				receiver = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "."
			}
			takesStore := slices.ContainsFunc(f.Type.Params.List, func(p *ast.Field) bool { return types.ExprString(p.Type) == "*Store" })
			if name := strings.TrimPrefix(receiver, "Store.") + f.Name.Name; receiver == "Store." || takesStore && token.IsExported(name) {
				list = append(list, name)
			}
		}
	}
	return list
}

// racedOperations returns the operations that the workload sends.
func racedOperations(t *testing.T) (list []string) {
	t.Helper()
	send := regexp.MustCompile(`(?s)\.send\("([\w.]+)",.*?\b(?:s|object)\.(\w+)\((?:ctx|object\.WithBasis)`)
	for _, file := range must(filepath.Glob("contention_*_test.go")) {
		for _, m := range send.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
			if list = append(list, m[1]); m[1] != m[2] {
				t.Errorf("%s: the request named %s calls %s", file, m[1], m[2])
			}
		}
	}
	return list
}

func TestContentionCoversEveryOperation(t *testing.T) {
	all, covered := storeOperations(), racedOperations(t)
	for _, names := range unracedOperations {
		for _, name := range names {
			if !slices.Contains(all, name) || slices.Contains(covered, name) {
				t.Errorf("remove %s from unracedOperations: it does not exist, or is covered", name)
			}
		}
		covered = append(covered, names...)
	}
	for _, name := range all {
		if !slices.Contains(covered, name) {
			t.Errorf("the contention simulation does not call object's %s: add it to drawOperations and to the model, "+
				"or give a reason in unracedOperations", name)
		}
	}
}
