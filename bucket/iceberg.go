package bucket

import "slices"

const (
	// IcebergDocument is the name of the document that reserves IcebergPrefix for the Iceberg catalog.
	// Its value is IcebergEnabled, or something else while the catalog is being enabled. Setting or
	// removing the document starts a new bucket epoch.
	IcebergDocument = "iceberg"
	// IcebergEnabled is the value of IcebergDocument in a warehouse.
	IcebergEnabled = "enabled"
	// IcebergPrefix is the key prefix of the catalog's state.
	IcebergPrefix = ".iceberg/"
)

// IsWarehouse reports whether the Iceberg catalog serves the bucket.
func (c *Config) IsWarehouse() bool { return string(c.Document(IcebergDocument)) == IcebergEnabled }

// ReservesIcebergPrefix reports whether the bucket is a warehouse or is becoming one.
func (c *Config) ReservesIcebergPrefix() bool { return c.Document(IcebergDocument) != nil }

// WarehouseConflict returns the reason why the configuration would corrupt Iceberg tables, or "".
func (c *Config) WarehouseConflict() string {
	expires := func(r LifecycleRule) bool {
		return r.Status == RuleEnabled && r.Expiration != nil && (r.Expiration.Days != nil || r.Expiration.Date != nil)
	}
	switch {
	case !c.ReservesIcebergPrefix():
	case c.ImportedFrom() != "":
		return "a bucket cannot be both an Iceberg warehouse and the destination of an import: finish the import, or disable the catalog"
	case c.Lifecycle() != nil && slices.ContainsFunc(c.Lifecycle().Rules, expires):
		return "an Iceberg warehouse cannot have lifecycle rules that expire current objects: remove those rules, or disable the catalog"
	}
	return ""
}
