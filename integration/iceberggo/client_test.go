// Package iceberggo tests the catalog with Apache iceberg-go. TestIcebergWithIcebergGo, in the parent
// directory, starts the server and runs these tests.
package iceberggo

import (
	"errors"
	"os"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/catalog/rest"
	_ "github.com/apache/iceberg-go/io/gocloud/s3"
	"github.com/apache/iceberg-go/table"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, namespace string) *rest.Catalog {
	t.Helper()
	if os.Getenv("CATALOG_URI") == "" {
		t.Skip("NOT RUN: run TestIcebergWithIcebergGo in the parent directory")
	}
	c, err := rest.NewCatalog(t.Context(), "lake", os.Getenv("CATALOG_URI"), rest.WithWarehouseLocation("lake"),
		rest.WithCredential(os.Getenv("CATALOG_KEY")+":"+os.Getenv("CATALOG_SECRET")))
	check(t, err)
	check(t, c.CreateNamespace(t.Context(), table.Identifier{namespace}, nil))
	return c
}

func newSchema() *iceberg.Schema {
	return iceberg.NewSchema(0, iceberg.NestedField{ID: 1, Name: "id", Type: iceberg.PrimitiveTypes.Int64})
}

func TestClientWithVendedCredentials(t *testing.T) {
	ctx, c := t.Context(), connect(t, "db")
	for _, version := range []string{"1", "2", "3"} {
		name, renamed := table.Identifier{"db", "t" + version}, table.Identifier{"db", "renamed"}
		created, err := c.CreateTable(ctx, name, newSchema(), catalog.WithProperties(iceberg.Properties{"format-version": version}))
		check(t, err)
		schema, err := table.SchemaToArrowSchema(created.Schema(), nil, false, false)
		check(t, err)
		rows, err := array.TableFromJSON(memory.DefaultAllocator, schema, []string{`[{"id": 1}, {"id": 2}]`})
		check(t, err)
		for range 2 {
			created, err = created.AppendTable(ctx, rows, 10, nil)
			check(t, err)
		}
		loaded, err := c.RenameTable(ctx, name, renamed)
		check(t, err)
		read, err := loaded.Scan().ToArrowTable(ctx)
		if check(t, err); read.NumRows() != 4 {
			t.Errorf("format version %s: read %d rows, want 4", version, read.NumRows())
		}
		check(t, c.PurgeTable(ctx, renamed))
		if _, err := c.LoadTable(ctx, renamed); !errors.Is(err, catalog.ErrNoSuchTable) {
			t.Errorf("loading a dropped table: %v", err)
		}
	}
	check(t, c.DropNamespace(ctx, table.Identifier{"db"}))
}
