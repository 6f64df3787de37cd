package s3api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
)

// This file handles inventory configurations. Package inventory generates the reports.

// inventoryPage is the maximum number of inventory configurations in one page of a listing.
const inventoryPage = 100

func (h *Handler) putBucketInventory(c *call) (*response, error) {
	doc, err := c.readConfiguration()
	if err != nil {
		return nil, err
	}
	i, err := parseInventory(doc)
	if err != nil {
		return nil, err
	}
	c.inventoryFields, c.bodyRead = i.Fields, true
	if err := c.allowRead(nil); err != nil {
		return nil, err
	}
	if i.ID != c.query.get("id") {
		return nil, fail("IdMismatch", "")
	}
	return &response{status: http.StatusNoContent}, c.reconfigure(bucket.InventoryDocument, func(is *bucket.Config) ([]byte, error) {
		next := *i
		all := is.Inventories()
		switch at := slices.IndexFunc(all, func(x bucket.Inventory) bool { return x.ID == i.ID }); {
		case at >= 0:
			// Keep the report layout, so that tables defined over the existing reports keep
			// working.
			next.AWSLayout = all[at].AWSLayout
		case len(all) >= bucket.MaxInventories:
			return nil, fail("TooManyConfigurations", "")
		default:
			next.AWSLayout = true
		}
		return is.WithInventory(next), nil
	})
}

// parseInventory reads an InventoryConfiguration.
func parseInventory(doc *element) (*bucket.Inventory, error) {
	i := new(bucket.Inventory)
	if doc.name != "InventoryConfiguration" {
		return nil, errXML
	}
	once := onceSet{}
	for k := range doc.children {
		e := &doc.children[k]
		if !once.first(e) {
			return nil, errXML
		}
		var err error
		var chosen string
		switch e.name {
		case "Id":
			if i.ID = e.trimmed(); len(i.ID) > 64 || strings.Trim(i.ID, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") != "" {
				err = fail("InvalidConfigurationId", "A configuration ID can have at most 64 letters, digits, hyphens, underscores and periods.")
			}
		case "IsEnabled":
			i.Enabled, err = xmlBool(e)
		case "IncludedObjectVersions":
			if i.Versions = e.trimmed() == "All"; !i.Versions && e.trimmed() != "Current" {
				err = errXML
			}
		case "Schedule":
			chosen, err = e.choice("Frequency", "Daily", "Weekly")
			i.Weekly = chosen == "Weekly"
		case "Filter":
			i.Prefix, err = e.only("Prefix")
		case "OptionalFields":
			err = parseInventoryFields(e, i)
		case "Destination":
			if len(e.children) != 1 || e.children[0].name != "S3BucketDestination" {
				return nil, errXML
			}
			err = parseInventoryTarget(&e.children[0], i)
		default:
			err = errXML
		}
		if err != nil {
			return nil, err
		}
	}
	if i.ID == "" || !once["IsEnabled"] || !once["IncludedObjectVersions"] || !once["Schedule"] || !once["Destination"] {
		return nil, errXML
	}
	return i, nil
}

// unknownFields lists AWS's inventory fields that are not supported.
var unknownFields = []string{"ObjectAccessControlList", "LifecycleExpirationDate"}

func parseInventoryFields(doc *element, i *bucket.Inventory) error {
	given := map[string]bool{}
	for k := range doc.children {
		name := doc.children[k].trimmed()
		switch {
		case doc.children[k].name != "Field" || given[name]:
			return errXML
		case slices.Contains(unknownFields, name):
			return fail("NotImplemented", "This inventory field is not implemented.").with("Field", name)
		case !slices.Contains(bucket.InventoryFields, name):
			return errXML
		}
		given[name] = true
	}
	for _, name := range bucket.InventoryFields {
		if given[name] {
			i.Fields = append(i.Fields, name)
		}
	}
	return nil
}

func parseInventoryTarget(doc *element, i *bucket.Inventory) error {
	once := onceSet{}
	for k := range doc.children {
		e := &doc.children[k]
		if !once.first(e) {
			return errXML
		}
		switch text := e.trimmed(); e.name {
		case "AccountId":
			if i.Account = text; !isAccountID(text) {
				return errXML
			}
		case "Bucket":
			name, ok := strings.CutPrefix(text, bucketARN(""))
			if i.Target = name; !ok || name == "" || strings.Contains(name, "/") {
				return fail("InvalidS3DestinationBucket", "")
			}
		case "Format":
			switch text {
			case "CSV", "Parquet":
				i.Parquet = text == "Parquet"
			case "ORC":
				return fail("NotImplemented", "The supported inventory formats are CSV and Parquet.").with("Format", text)
			default:
				return errXML
			}
		case "Prefix":
			i.Folder = e.text
		case "Encryption":
			return fail("NotImplemented", "Inventory reports use the destination bucket's default encryption; the Encryption element is not implemented.").with("Element", e.name)
		default:
			return errXML
		}
	}
	if i.Target == "" || !once["Format"] {
		return errXML
	}
	return nil
}

// inventory returns the configuration that the request names.
func (c *call) inventory() (*bucket.Inventory, error) {
	all := c.info.Config.Inventories()
	at := slices.IndexFunc(all, func(i bucket.Inventory) bool { return i.ID == c.query.get("id") })
	if at < 0 {
		return nil, fail("NoSuchConfiguration", "")
	}
	return &all[at], nil
}

func (h *Handler) getBucketInventory(c *call) (*response, error) {
	i, err := c.inventory()
	if err != nil {
		return nil, err
	}
	x := newXML("InventoryConfiguration", 1024)
	x.inventory(i)
	x.close("InventoryConfiguration")
	return respond(x), nil
}

func (h *Handler) deleteBucketInventory(c *call) (*response, error) {
	i, err := c.inventory()
	if err != nil {
		return nil, err
	}
	return &response{status: http.StatusNoContent}, c.reconfigure(bucket.InventoryDocument, func(is *bucket.Config) ([]byte, error) { return is.WithoutInventory(i.ID), nil })
}

func (h *Handler) listBucketInventories(c *call) (*response, error) {
	after := ""
	if v := c.query.get("continuation-token"); v != "" {
		var err error
		if after, err = parseToken(v); err != nil {
			return nil, err
		}
	}
	x := newXML("ListInventoryConfigurationsResult", 1024)
	n, last, next := 0, "", ""
	for _, i := range c.info.Config.Inventories() {
		if i.ID <= after {
			continue
		}
		if n == inventoryPage {
			next = token(last)
			break
		}
		n, last = n+1, i.ID
		x.open("InventoryConfiguration")
		x.inventory(&i)
		x.close("InventoryConfiguration")
	}
	x.bool("IsTruncated", next != "")
	x.elemIfSet("ContinuationToken", c.query.get("continuation-token"))
	x.elemIfSet("NextContinuationToken", next)
	x.close("ListInventoryConfigurationsResult")
	return respond(x), nil
}

// choose returns yes if the condition is true, and no otherwise.
func choose(is bool, yes, no string) string {
	if is {
		return yes
	}
	return no
}

func (x *xmlBuf) inventory(i *bucket.Inventory) {
	x.elem("Id", i.ID)
	x.bool("IsEnabled", i.Enabled)
	if i.Prefix != "" {
		x.open("Filter")
		x.elem("Prefix", i.Prefix)
		x.close("Filter")
	}
	x.open("Destination")
	x.open("S3BucketDestination")
	x.elemIfSet("AccountId", i.Account)
	x.elem("Bucket", bucketARN(i.Target))
	x.elem("Format", choose(i.Parquet, "Parquet", "CSV"))
	x.elemIfSet("Prefix", i.Folder)
	x.close("S3BucketDestination")
	x.close("Destination")
	x.open("Schedule")
	x.elem("Frequency", choose(i.Weekly, "Weekly", "Daily"))
	x.close("Schedule")
	x.elem("IncludedObjectVersions", choose(i.Versions, "All", "Current"))
	if len(i.Fields) > 0 {
		x.open("OptionalFields")
		for _, f := range i.Fields {
			x.elem("Field", f)
		}
		x.close("OptionalFields")
	}
}
