package lint

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// documentedLimits maps the first cell of a row in docs/reference/limits.md to the constants whose
// values the row must state. Each constant is given as DIRECTORY.NAME.
var documentedLimits = map[string][]string{
	"Size of a single PUT, part or copy":                            {"object.MaxPutSize"},
	"Minimum part size, except for the last part":                   {"object.MinPartSize"},
	"Parts per upload":                                              {"object.MaxParts"},
	"Repeated uploads of one part number within a multipart upload": {"object.maxDeadOfUpload"},

	"Key length":              {"object.MaxKeyLen"},
	"User metadata":           {"s3api.maxUserMeta"},
	"Tags per object":         {"s3api.maxObjectTags"},
	"Length of a tag":         {"s3api.maxTagKey", "s3api.maxTagValue"},
	"Appends per object":      {"object.maxAppends"},
	"Annotations per version": {"object.MaxAnnotations", "object.MaxAnnotationSize", "object.MaxAnnotationName"},

	"Versions of one key that share data": {"object.maxSharers"},
	"Default Object Lock retention":       {"bucket.MaxRetentionYears", "bucket.MaxRetentionDays"},
	"Undo window":                         {"bucket.MaxUndoDays"},

	"Bucket policy":            {"s3api.maxPolicyElements"},
	"Tags per bucket":          {"s3api.maxBucketTags"},
	"Grants per ACL":           {"bucket.MaxGrants"},
	"CORS rules":               {"bucket.MaxCORSRules", "bucket.maxCORSText"},
	"Lifecycle rules":          {"bucket.MaxLifecycleRules"},
	"Notification rules":       {"bucket.MaxNotificationRules"},
	"Replication rules":        {"bucket.MaxReplicationRules", "bucket.MaxReplicationDestinations"},
	"Inventory configurations": {"bucket.MaxInventories"},
	"Website routing rules":    {"bucket.MaxRoutingRules"},

	"Keys per listing page or DeleteObjects request": {"object.MaxListKeys", "object.MaxDeleteKeys"},
	"Parts or uploads per listing page":              {"object.MaxListUploads"},
	"Headers of an S3 request":                       {"s3api.DefaultMaxHeaderBytes"},
	"Headers of other requests":                      {"internal/httpfront.maxHeaderBytes"},
	"Query string":                                   {"s3api.maxQueryBytes", "s3api.maxQueryParams"},
	"Fields before the file in a POST form":          {"s3api.maxPreAuthBytes"},

	"Users, roles and managed policies per account": {"auth/iam/api.maxUsers", "auth/iam/api.maxRoles", "auth/iam/api.maxPolicies"},
	"Groups per account":                            {"auth/iam/api.maxGroups"},
	"OpenID Connect providers per account":          {"auth/iam/api.maxProviders"},
	"Groups per user":                               {"auth/iam/api.maxMembership"},
	"Managed policies per user, group or role":      {"auth/iam/api.maxAttached"},
	"Managed policies per session":                  {"auth/iam/api.maxSessionPolicies"},
	"Versions per managed policy":                   {"auth/iam.MaxVersions"},
	"Service accounts per user":                     {"auth/iam.MaxServiceAccounts"},
	"Tags per resource":                             {"auth/iam/api.maxTags"},

	"Objects in a ZIP file":                    {"s3api/archive.maxObjects"},
	"Request body":                             {"iceberg.maxRequestSize"},
	"Metadata file":                            {"iceberg.maxMetadataSize"},
	"JSON elements in a request":               {"iceberg/tablemeta.MaxElements"},
	"Updates in a commit":                      {"iceberg/tablemeta.maxUpdates", "iceberg/tablemeta.maxDefinitions"},
	"Name of a table, view or namespace level": {"iceberg.maxName"},
	"Namespace":                                {"iceberg.maxLevels", "iceberg.maxPropertiesSize"},
	"Location":                                 {"iceberg.maxLocation", "iceberg.maxLocationDepth"},
	"Concurrent requests per node":             {"iceberg.maxRequests", "iceberg.maxAccountRequests"},

	"Drives":                             {"placement.MaxDrives"},
	"Shards in an erasure profile (k+m)": {"erasure.MaxShards"},
}

func TestManualStatesTheLimitsOfTheCode(t *testing.T) {
	rows := limitRows(readText(t, os.DirFS(root(t)), "docs/reference/limits.md"))
	source := productSource(t, "")
	for item, names := range documentedLimits {
		for _, name := range names {
			value := constantValue(t, source, name)
			if !slices.Contains(numbersIn(rows[item]), value) {
				t.Errorf("the row %q of docs/reference/limits.md says %q, but %s is %d", item, rows[item], name, value)
			}
		}
	}
}

// limitRows maps the first cell of each table row, without link targets, to the second cell.
func limitRows(page string) map[string]string {
	page = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(page, "$1")
	rows := map[string]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| (.+?) \| (.+?) \|`).FindAllStringSubmatch(page, -1) {
		rows[row[1]] = row[2]
	}
	return rows
}

// numbersIn returns the integers in text. It converts sizes such as "8 KiB" to bytes.
func numbersIn(text string) (numbers []int64) {
	units := map[string]int64{"": 1, " KiB": 1 << 10, " MiB": 1 << 20, " GiB": 1 << 30}
	text = strings.ReplaceAll(text, ",", "")
	for _, match := range regexp.MustCompile(`(\d+)( [KMG]iB)?`).FindAllStringSubmatch(text, -1) {
		if number, err := strconv.ParseInt(match[1], 10, 64); err == nil {
			numbers = append(numbers, number*units[match[2]])
		}
	}
	return numbers
}

// constantValue evaluates the constant DIRECTORY.NAME, whose expression may contain only literals.
// It reads the source, because most limits are not exported.
func constantValue(t *testing.T, source map[string]string, qualifiedName string) int64 {
	t.Helper()
	dir, name, _ := strings.Cut(qualifiedName, ".")
	for file, text := range source {
		if path.Dir(file) != dir || !strings.Contains(text, name) {
			continue
		}
		for node := range ast.Preorder(parseSource(t, file, text)) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 || spec.Names[0].Name != name {
				continue
			}
			result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, types.ExprString(spec.Values[0]))
			if err != nil {
				t.Fatalf("%s: %v", qualifiedName, err)
			}
			value, _ := constant.Int64Val(result.Value)
			return value
		}
	}
	t.Fatalf("found no constant %s: update documentedLimits", qualifiedName)
	return 0
}
