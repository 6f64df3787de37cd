"""Uses the catalog through PyIceberg, with vended credentials except for add_files."""

import os
import sys

import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import CommitFailedException, NamespaceNotEmptyError, NoSuchTableError, TableAlreadyExistsError
from pyiceberg.table import StaticTable
from pyiceberg.types import DoubleType

URI, KEY, SECRET = (os.environ["CATALOG_" + name] for name in ("URI", "KEY", "SECRET"))
SCHEMA = pa.schema([("id", pa.int64()), ("name", pa.string())])
catalog = RestCatalog("lake", uri=URI, warehouse="s3://lake", credential=f"{KEY}:{SECRET}")


def rows(*values):
    return pa.Table.from_pylist([{"id": i, "name": name} for i, name in values], schema=SCHEMA)


def ids(table, **options):
    return sorted(table.scan(**options).to_arrow()["id"].to_pylist())


def raises(error, f, *args):
    try:
        f(*args)
    except error:
        return
    raise AssertionError(f"{f.__name__} did not raise {error.__name__}")


def suite():
    catalog.create_namespace("db", {"owner": "me"})
    catalog.create_namespace(("db", "nested"))
    assert catalog.list_namespaces("db") == [("db", "nested")]
    assert catalog.update_namespace_properties("db", {"owner", "absent"}, {"a": "b"}).missing == ["absent"]
    assert catalog.load_namespace_properties("db") == {"a": "b", "location": "s3://lake/db"}

    for version in ("1", "2"):
        name = ("db", "nested", "événements " + version)
        table = catalog.create_table(name, SCHEMA, properties={"format-version": version})
        raises(TableAlreadyExistsError, catalog.create_table, name, SCHEMA)
        with table.update_spec() as spec:
            spec.add_identity("name")
        table.append(rows((1, "a"), (2, "b")))
        first, stale = table.current_snapshot().snapshot_id, catalog.load_table(name)
        table.append(rows((3, "a")))
        raises(CommitFailedException, stale.append, rows((9, "lost")))
        table.delete("id = 2")
        with table.update_schema() as schema:
            schema.add_column("price", DoubleType())
        table.manage_snapshots().create_tag(first, "first").commit()
        table = catalog.rename_table(name, "db.renamed")
        raises(NoSuchTableError, catalog.load_table, name)
        assert ids(table) == [1, 3] and ids(table, snapshot_id=first) == [1, 2]
        table.maintenance.expire_snapshots().by_id(table.snapshots()[1].snapshot_id).commit()
        catalog.drop_table("db.renamed")
        assert ids(catalog.register_table("db.registered" + version, table.metadata_location)) == [1, 3]

    with catalog.create_table_transaction("db.staged", SCHEMA) as transaction:
        transaction.append(rows((1, "a")))
        assert not catalog.table_exists("db.staged")
    staged = catalog.load_table("db.staged")
    assert ids(staged) == [1]
    catalog.purge_table("db.staged")
    assert not staged.io.new_input(staged.metadata_location).exists()
    raises(NamespaceNotEmptyError, catalog.drop_namespace, "db")

    properties = {"write.data.path": "s3://lake/elsewhere", "write.metadata.compression-codec": "gzip"}
    table = catalog.create_table("db.spread", SCHEMA, properties=properties)
    table.append(rows((1, "a")))
    assert ids(catalog.load_table("db.spread")) == [1]
    assert StaticTable.from_metadata(table.metadata_location, table.io.properties).current_snapshot() == table.current_snapshot()

    own_keys = RestCatalog("own", uri=URI, warehouse="lake", credential=f"{KEY}:{SECRET}", **{
        "header.X-Iceberg-Access-Delegation": "", "s3.access-key-id": KEY, "s3.secret-access-key": SECRET,
    })
    table = own_keys.load_table("db.spread")
    with table.io.new_output("s3://lake/incoming/1.parquet").create() as file:
        pq.write_table(rows((2, "b")), file)
    table.add_files(["s3://lake/incoming/1.parquet"])
    assert ids(table) == [1, 2]

    signed = RestCatalog("signed", uri=URI, warehouse="arn:aws:s3:::lake", **{
        "rest.sigv4-enabled": "true", "rest.signing-name": "s3tables", "rest.signing-region": "us-east-1",
        "client.access-key-id": KEY, "client.secret-access-key": SECRET, "client.region": "us-east-1",
    })
    signed.create_table("db.nested.signed é", SCHEMA).append(rows((1, "a")))
    assert signed.list_namespaces("db") == [("db", "nested")]
    assert signed.list_tables("db.nested") == [("db", "nested", "signed é")]


def share():
    """Reads and extends a table of Trino's, and creates one for Trino to read."""
    table = catalog.load_table("db.shared")
    assert ids(table) == [1, 2, 3, 4]
    table.append(rows((5, "python")))
    catalog.create_table("db.from_python", SCHEMA).append(rows((6, "copied")))


{"suite": suite, "share": share}[sys.argv[1]]()
