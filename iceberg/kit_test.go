package iceberg

import (
	"fmt"
	"strings"
	"testing"
)

// This file replays the requests and server-side assertions of CatalogTests and ViewCatalogTests, which
// make up Apache Iceberg's REST compatibility kit. The name of each scenario lists the tests that it covers.

func viewVersion(dialect string, schema int) string {
	return fmt.Sprintf(`{"version-id":1,"timestamp-ms":1,"schema-id":%d,"summary":{},"default-namespace":["a"],`+
		`"representations":[{"type":"sql","sql":"select 1","dialect":%q}]}`, schema, dialect)
}

func createView(namespace, name, more string) string {
	return fmt.Sprintf(`POST namespaces/%s/views {"name":%q,"schema":%s,"view-version":%s%s}`, namespace, name, kitSchema(""), viewVersion("trino", 5), more)
}

func kitSchema(more string) string {
	return `{"type":"struct","schema-id":5,"fields":[{"id":3,"name":"id","type":"int","required":true,"doc":"unique ID"},` +
		`{"id":4,"name":"data","type":"string","required":true}` + more + `]}`
}

// step is a request with its status. Each check is PATH=VALUE, or PATH^PREFIX, as for field.
type step struct {
	request string
	status  int
	checks  []string
}

func succeeds(request string, checks ...string) step { return step{request, 200, checks} }

func fails(request string, status int, typ, prefix string) step {
	return step{request, status, []string{"error/type=" + typ + "Exception", "error/message^" + prefix}}
}

func TestCompatibilityKit(t *testing.T) {
	const (
		loadV       = "GET namespaces/a/views/v"
		unsorted    = `{"action":"add-sort-order","sort-order":{"order-id":0,"fields":[]}},{"action":"set-default-sort-order","sort-order-id":-1}`
		assertNew   = `{"type":"assert-create"}`
		bucketField = `{"source-id":1,"field-id":1000,"name":"id_bucket","transform":"bucket[16]"}`
		dataField   = `{"source-id":2,"field-id":1001,"name":"data","transform":"identity"}`
	)
	commit := func(name, requirement string, updates ...string) string {
		return strings.Replace(commitTo("a", name, strings.Join(updates, ",")), "[]", "["+requirement+"]", 1)
	}
	update := func(updates ...string) string { return commit("t", "", updates...) }
	updateView := func(updates ...string) string {
		return strings.Replace(commit("v", "", updates...), "tables", "views", 1)
	}
	schema := func(more string) string {
		fresh := strings.NewReplacer(`"id":3,"name":"id"`, `"id":1,"name":"id"`, `"id":4`, `"id":2`).Replace(kitSchema(more))
		return `{"action":"add-schema","schema":` + fresh + `},{"action":"set-current-schema","schema-id":-1}`
	}
	column := func(typ string) string { return `,{"id":3,"name":"c","type":"` + typ + `","required":false}` }
	spec := func(fields string) string {
		return `{"action":"add-spec","spec":{"spec-id":9,"fields":[` + fields + `]}},{"action":"set-default-spec","spec-id":-1}`
	}
	sortField := func(source int) string {
		return fmt.Sprintf(`{"source-id":%d,"transform":"identity","direction":"asc","null-order":"nulls-first"}`, source)
	}
	order := func(source int) string {
		return `{"action":"add-sort-order","sort-order":{"order-id":9,"fields":[` + sortField(source) + `]}},{"action":"set-default-sort-order","sort-order-id":-1}`
	}
	version := func(dialect string, schema int) string {
		return `{"action":"add-view-version","view-version":` + viewVersion(dialect, schema) + `},{"action":"set-current-view-version","view-version-id":-1}`
	}
	create := func(name, columns, more string) string {
		return `POST namespaces/a/tables {"name":"` + name + `","schema":` + kitSchema(columns) + more + `}`
	}
	outdated := func(typ, member, phrase string) step {
		return fails(commit("t", `{"type":"assert-`+typ+`",`+member+`}`), 409, "CommitFailed", "Requirement failed: "+phrase)
	}
	renameView := func(name, namespace, to string) string {
		return strings.Replace(renameTable("a", name, namespace, to), "tables", "views", 1)
	}
	register := func(route, name, file string) string {
		return `POST namespaces/a/` + route + ` {"name":"` + name + `","metadata-location":"` + file + `"}`
	}
	for name, steps := range map[string][]step{
		"CreateNamespace, Existing, WithProperties, Set, Update and RemoveNamespaceProperties, DropNamespace": {
			succeeds(`POST namespaces {"namespace":["n"],"properties":{"p":"1","q":"1"}}`, "properties/p=1"),
			fails(createNamespace("n"), 409, "AlreadyExists", "Namespace already exists"),
			succeeds(`POST namespaces/n/properties {"updates":{"p":"2","r":"3"},"removals":["q"]}`),
			succeeds("GET namespaces/n", "properties/p=2", "properties/q=null", "properties/r=3"), {"DELETE namespaces/n", 204, nil}, {"HEAD namespaces/n", 404, nil},
		},
		"LoadNamespaceMetadata, NamespaceDoesNotExist, DropNonexistentNamespace, ListNonExistingNamespace, tableCreationWithoutNamespace": {
			fails("GET namespaces/n", 404, "NoSuchNamespace", "Namespace does not exist: n"),
			fails(`POST namespaces/n/properties {"removals":["a"]}`, 404, "NoSuchNamespace", "Namespace does not exist: n"),
			fails("DELETE namespaces/n", 404, "NoSuchNamespace", ""), {"GET namespaces?parent=n", 404, []string{"error/message=Namespace does not exist: n"}},
			fails(createTable("n", "t", "x"), 404, "NoSuchNamespace", "Namespace does not exist: n"),
		},
		"ListNamespaces, ListNestedNamespaces, DropNonEmptyNamespace, DropNamespaceWithNestedNamespace, dropNonEmptyNamespace": {
			succeeds(`POST namespaces {"namespace":["b","c"]}`), succeeds("GET namespaces", `namespaces=[["a"],["b"]]`),
			succeeds("GET namespaces?parent=b", `namespaces=[["b","c"]]`), fails("DELETE namespaces/b", 409, "NamespaceNotEmpty", "Namespace b is not empty"),
			{"DELETE namespaces/a/tables/t", 204, nil}, fails("DELETE namespaces/a", 409, "NamespaceNotEmpty", "Namespace a is not empty"),
			{"DELETE namespaces/a/views/v", 204, nil}, {"DELETE namespaces/a", 204, nil},
		},
		"NamespaceWithSlash, NamespaceWithDot, TableNameWithSlash, TableNameWithDot": {
			succeeds(createNamespace("n/e.w")), succeeds(createTable("n%2Fe.w", "t/a.b", "x")), succeeds("GET namespaces/n%2Fe.w/tables/t%2Fa.b"),
			succeeds("GET namespaces/n%2Fe.w/tables", `identifiers=[{"name":"t/a.b","namespace":["n/e.w"]}]`),
		},
		"BasicCreateTable, ThatAlreadyExists, CompleteCreateTable, LoadTable, createTableInUniqueLocation": {
			succeeds(loadT, "metadata/schemas/0/fields/1/id=2", "metadata/schemas/0/fields/0/doc=unique ID", "metadata/partition-specs/0/fields=[]",
				"metadata/default-sort-order-id=0", "metadata/properties/write.parquet.compression-codec=zstd", "metadata/location^s3://lake/a/t-"),
			fails(create("t", "", ""), 409, "AlreadyExists", "Table already exists: a.t"),
			succeeds(create("u", "", `,"location":"s3://lake/x","properties":{"user":"someone","write.parquet.compression-codec":"gzip"},`+
				`"partition-spec":{"fields":[{"source-id":3,"name":"b","transform":"bucket[16]"}]},"write-order":{"fields":[`+sortField(4)+`]}`),
				"metadata/location=s3://lake/x", "metadata/properties/user=someone", "metadata/properties/write.parquet.compression-codec=gzip",
				"metadata/partition-specs/0/fields/0/source-id=1", "metadata/sort-orders/0/fields/0/source-id=2", "metadata/default-sort-order-id=1"),
		},
		"CreateTableWithDefaultColumnValue, WithVariantColumn, CreateV2TableWithVariantColumnFails, AddVariantColumnToExistingTable": {
			succeeds(create("u", `,{"id":9,"name":"d","type":"int","required":true,"initial-default":12,"write-default":10},`+
				`{"id":8,"name":"v","type":"variant","required":false}`, `,"properties":{"format-version":"3"}`), "metadata/schemas/0/fields/2/initial-default=12"),
			fails(update(schema(column("variant"))), 400, "BadRequest", "the type variant is not supported until v3"),
			fails(create("w", `,{"id":8,"name":"v","type":"variant","required":false}`, ""), 400, "BadRequest", "the type variant is not supported until v3"),
			succeeds(commit("u", "", schema(column("variant"))), "metadata/current-schema-id=1"),
		},
		"LoadMissingTable, WithNonExistingNamespace, LoadMetadataTable, DropMissingTable, loadView and loadTableThatAlreadyExistsAs": {
			fails("GET namespaces/a/tables/u", 404, "NoSuchTable", "Table does not exist: a.u"),
			fails("GET namespaces/n/tables/u", 404, "NoSuchTable", "Table does not exist: n.u"),
			fails("GET namespaces/a%1Ft/tables/files", 404, "NoSuchTable", ""), fails("DELETE namespaces/a/tables/u", 404, "NoSuchTable", ""),
			fails("GET namespaces/n/views/v", 404, "NoSuchView", "View does not exist: n.v"),
			fails("GET namespaces/a/views/t", 404, "NoSuchView", "View does not exist"), fails("GET namespaces/a/tables/v", 404, "NoSuchTable", "Table does not exist"),
		},
		"LoadTableWithMissingMetadataFile": {{"remove $TABLE", 0, nil}, fails(loadT, 404, "NotFound", "Failed to open input stream for file: $TABLE")},
		"RenameTable with its errors, renameTableTargetAlreadyExistsAsView, dropAfterRenameDoesntCorruptTable, DropTableWithPurge": {
			fails(renameTable("a", "x", "a", "y"), 404, "NoSuchTable", "Table does not exist"),
			fails(renameTable("a", "t", "n", "y"), 404, "NoSuchNamespace", "Namespace does not exist: n"),
			fails(renameTable("a", "t", "a", "v"), 409, "AlreadyExists", "Cannot rename a.t to a.v. View already exists"),
			{renameTable("a", "t", "a", "u"), 204, nil}, succeeds(create("t", "", "")),
			fails(renameTable("a", "t", "a", "u"), 409, "AlreadyExists", "Cannot rename a.t to a.u. Table already exists"),
			{"DELETE namespaces/a/tables/u?purgeRequested=true", 204, nil}, {"HEAD namespaces/a/tables/u", 404, nil}, succeeds(loadT),
		},
		"ListTables, listViews, listViewsAndTables": {
			succeeds("GET namespaces/a/tables", "identifiers/#=1", "identifiers/0/name=t"), succeeds("GET namespaces/b/tables", "identifiers=[]"),
			succeeds("GET namespaces/a/views", "identifiers/#=1", "identifiers/0/name=v"),
		},
		"UUIDValidation, the Conflict tests of schemas, specs and replace transactions, ConcurrentCreate": {
			outdated("table-uuid", `"uuid":"x"`, "UUID does not match"), outdated("current-schema-id", `"current-schema-id":7`, "current schema changed"),
			outdated("last-assigned-field-id", `"last-assigned-field-id":7`, "last assigned field id changed"),
			outdated("default-spec-id", `"default-spec-id":7`, "default partition spec changed"),
			outdated("last-assigned-partition-id", `"last-assigned-partition-id":7`, "last assigned partition id changed"),
			outdated("default-sort-order-id", `"default-sort-order-id":7`, "default sort order changed"),
			outdated("ref-snapshot-id", `"ref":"main","snapshot-id":7`, "branch or tag main is missing"),
			fails(commit("t", assertNew, schema(""), addSnapshot(1)), 409, "CommitFailed", "Requirement failed: table already exists"),
		},
		"UpdateTableSchema, Spec and SortOrder, ThenRevert, ServerSideRetry, RemoveUnusedSpec, RemoveUnusedSchemas": {
			succeeds(update(schema(column("long"))), "metadata/current-schema-id=1", "metadata/last-column-id=3"),
			succeeds(update(schema("")), "metadata/current-schema-id=0", "metadata/last-column-id=3"),
			succeeds(update(spec(bucketField)), "metadata/default-spec-id=1"), succeeds(update(spec(bucketField+","+dataField)), "metadata/default-spec-id=2"),
			succeeds(update(spec(bucketField)), "metadata/default-spec-id=1", "metadata/last-partition-id=1001"),
			succeeds(update(order(1)), "metadata/default-sort-order-id=1"), succeeds(update(order(2)), "metadata/default-sort-order-id=2"),
			succeeds(update(order(1)), "metadata/default-sort-order-id=1"),
			succeeds(update(`{"action":"remove-partition-specs","spec-ids":[0,2]},{"action":"remove-schemas","schema-ids":[1]}`),
				"metadata/partition-specs/#=1", "metadata/schemas/#=1"),
		},
		"Append, ConcurrentAppend, UpdateTransaction, ReplaceTransaction, ReplaceTableKeepsSnapshotLog": {
			succeeds(update(addSnapshot(1)), "metadata/current-snapshot-id=1", "metadata/metadata-log/#=1"),
			outdated("ref-snapshot-id", `"ref":"main","snapshot-id":null`, "branch main was created concurrently"),
			outdated("ref-snapshot-id", `"ref":"main","snapshot-id":7`, "branch main has changed"),
			succeeds(update(`{"action":"remove-snapshot-ref","ref-name":"main"}`, schema(column("long")), spec(bucketField), order(3), setLocation("x"), addSnapshot(2)),
				"metadata/snapshots/#=2", "metadata/snapshot-log/#=2", "metadata/metadata-log/#=2", "metadata/location=s3://lake/x"),
		},
		"ConcurrentReplaceTransactions, and those for Schema, PartitionSpec and SortOrder, replaceTableTransaction": {
			succeeds(update(addSnapshot(1))), succeeds(update(schema(column("long")), spec(bucketField), order(1), addSnapshot(2))),
			// The second replacement has no parent and the sequence number of the first.
			succeeds(update(`{"action":"set-current-schema","schema-id":0},{"action":"set-default-spec","spec-id":0}`, order(2),
				strings.Replace(addSnapshot(3), `"sequence-number":3`, `"sequence-number":2`, 1)),
				"metadata/current-snapshot-id=3", "metadata/current-schema-id=0", "metadata/default-spec-id=0", "metadata/default-sort-order-id=2"),
		},
		"CreateTransaction, CompleteCreateTransaction, MultipleSchemas, V2, createTableTransaction, ViaTransactionThatAlreadyExistsAsView": {
			succeeds(create("u", "", `,"stage-create":true`), "metadata-location=null"), {"HEAD namespaces/a/tables/u", 404, nil},
			succeeds(commit("u", assertNew, `{"action":"upgrade-format-version","format-version":2}`, schema(""), spec(bucketField), order(1), setLocation("x"),
				addSnapshot(1), schema(column("long")), spec(bucketField+","+dataField), order(3), addSnapshot(2)),
				"metadata/current-schema-id=1", "metadata/default-spec-id=1", "metadata/default-sort-order-id=2", "metadata/metadata-log=[]", "metadata/snapshots/#=2"),
			succeeds(commit("w", assertNew, `{"action":"upgrade-format-version","format-version":1}`, schema(""), spec(""), unsorted), "metadata/format-version=1"),
			fails(commit("v", assertNew, schema("")), 409, "AlreadyExists", "View with same name already exists: a.v"),
		},
		"MetadataFileLocationsRemovalAfterCommit": {
			succeeds(update(setProperty("1"))), succeeds(update(setProperty("2"))), succeeds(update(setProperty("3")), "metadata/metadata-log/#=3"),
			succeeds(update(setProperties(`"write.metadata.delete-after-commit.enabled":"true","write.metadata.previous-versions-max":"2"`)), "metadata/metadata-log/#=2"),
			fails(register("register", "u", "$TABLE"), 400, "BadRequest", "the metadata file $TABLE does not exist"),
		},
		"RegisterTable, RegisterExistingTable, DropTableWithoutPurge, registerView, registerExistingView, ThatAlreadyExistsAs": {
			fails(register("register", "t", "$TABLE"), 409, "AlreadyExists", "Table already exists: a.t"),
			fails(register("register-view", "v", "$VIEW"), 409, "AlreadyExists", "View already exists: a.v"),
			fails(register("register", "v", "$TABLE"), 409, "AlreadyExists", "View with same name already exists: a.v"),
			fails(register("register-view", "t", "$VIEW"), 409, "AlreadyExists", "Table with same name already exists: a.t"),
			{"DELETE namespaces/a/tables/t", 204, nil}, succeeds(register("register", "t", "$TABLE"), "metadata-location=$TABLE"), succeeds(update(addSnapshot(1))),
			{"DELETE namespaces/a/views/v", 204, nil}, succeeds(register("register-view", "v", "$VIEW"), "metadata/version-log/#=1"),
		},
		"CatalogWithCustomMetricsReporter": {{`POST namespaces/a/tables/t/metrics {"report-type":"commit-report"}`, 204, nil}},
		"basicCreateView, completeCreateView, WithCustomMetadataLocation, ThatAlreadyExists, createTableThatAlreadyExistsAsView, createViewConflict": {
			succeeds(loadV, "metadata/version-log/#=1", "metadata/current-version-id=1", "metadata/schemas/0/schema-id=0", "metadata/schemas/0/fields/0/id=3",
				"metadata/versions/0/schema-id=0", "metadata/properties={}"),
			succeeds(createView("a", "w", `,"location":"s3://lake/x","properties":{"write.metadata.path":"s3://lake/x/custom"}`), "metadata-location^s3://lake/x/custom/"),
			fails(createView("a", "v", ""), 409, "AlreadyExists", "View already exists: a.v"),
			fails(createView("a", "t", ""), 409, "AlreadyExists", "Table with same name already exists: a.t"),
			fails(create("v", "", ""), 409, "AlreadyExists", "View with same name already exists: a.v"),
		},
		"renameView with its errors, UsingDifferentNamespace, the Conflict tests of view updates": {
			succeeds(createView("a", "w", "")), fails(renameView("v", "a", "w"), 409, "AlreadyExists", "Cannot rename a.v to a.w. View already exists"),
			fails(renameView("v", "a", "t"), 409, "AlreadyExists", "Cannot rename a.v to a.t. Table already exists"),
			fails(renameView("v", "n", "v"), 404, "NoSuchNamespace", "Namespace does not exist: n"), {renameView("v", "a", "u"), 204, nil},
			// Unlike the kit, the catalog rejects a rename that would leave a view under the permissions of another namespace.
			fails(renameView("u", "b", "u"), 400, "BadRequest", "cannot rename a.u into the namespace b"),
			succeeds("GET namespaces/a/views/u", "metadata-location=$VIEW"), fails(renameView("v", "a", "x"), 404, "NoSuchView", "View does not exist"),
			fails(updateView(setProperty("p")), 404, "NoSuchView", "View does not exist: a.v"),
		},
		"updateViewProperties, updateViewLocation, createOrReplaceView, replaceViewVersion, concurrentReplaceViewVersion": {
			succeeds(updateView(setProperties(`"replace.drop-dialect.allowed":"true"`), setLocation("x")), "metadata/location=s3://lake/x", "metadata/version-log/#=1"),
			succeeds(updateView(`{"action":"add-schema","schema":`+testSchema+`}`, version("spark", -1)), "metadata/current-version-id=2", "metadata/versions/1/schema-id=1"),
			succeeds(updateView(version("flink", 0)), "metadata/current-version-id=3", "metadata/versions/2/schema-id=0", "metadata/version-log/#=3"),
		},
	} {
		m := newMemory()
		p := newProcess(t, m)
		table := field(p.want(200, createNamespace("a"), createNamespace("b"), create("t", "", "")), "metadata-location")
		expand := strings.NewReplacer("$TABLE", table, "$VIEW", field(p.want(200, createView("a", "v", "")), "metadata-location")).Replace
		for _, s := range steps {
			if file, ok := strings.CutPrefix(expand(s.request), "remove s3://lake/"); ok {
				delete(m.objects, file)
				continue
			}
			w := p.respond(expand(s.request))
			if w.Code != s.status {
				t.Errorf("%s: %s: status %d, want %d: %s", name, s.request, w.Code, s.status, w.Body)
				break
			}
			for _, check := range s.checks {
				i := strings.IndexAny(check, "=^")
				if got, want := field(w.Body.String(), check[:i]), expand(check[i+1:]); got != want && (check[i] == '=' || !strings.HasPrefix(got, want)) {
					t.Errorf("%s: %s: got %s, want %s", name, s.request, got, check)
				}
			}
		}
	}
}
