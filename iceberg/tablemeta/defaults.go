package tablemeta

import (
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
)

// This file validates default values (table specification, "JSON single-value serialization").

var decimalValue = regexp.MustCompile(`^[+-]?(?:\d+\.?(\d*)|\.(\d+))(?:[eE]([+-]?\d{1,9}))?$`)

// validDefault reports whether the reference implementation can read a non-null JSON value as the
// default of a column. typ is "" for a nested type, whose default must be null.
func validDefault(typ string, value any) bool {
	number, _ := value.(json.Number)
	text, isText := value.(string)
	switch name := withoutParameters(typ); name {
	case "boolean":
		_, ok := value.(bool)
		return ok
	case "int":
		_, err := strconv.ParseInt(string(number), 10, 32)
		return err == nil
	case "long":
		_, err := number.Int64()
		return err == nil
	case "float", "double":
		return strings.ContainsAny(string(number), ".eE")
	case "decimal":
		parts := decimalValue.FindStringSubmatch(text)
		if parts == nil {
			return false
		}
		exponent, _ := strconv.Atoi(parts[3]) // It may be empty.
		return len(parts[1])+len(parts[2])-exponent == lastParameter(typ)
	case "string":
		return isText
	case "uuid":
		return len(text) == 36 && uuid.Validate(text) == nil
	case "binary", "fixed":
		data, err := hex.DecodeString(text)
		return isText && err == nil && (name == "binary" || len(data) == lastParameter(typ))
	case "date":
		return isUTCTime(text, time.DateOnly)
	case "time":
		return isUTCTime(text, time.TimeOnly, "15:04")
	case "timestamp", "timestamp_ns":
		return isUTCTime(text, "2006-01-02T15:04:05", "2006-01-02T15:04")
	case "timestamptz", "timestamptz_ns":
		return isUTCTime(text, time.RFC3339, "2006-01-02T15:04Z07:00")
	}
	return false
}

// lastParameter returns the scale of a decimal type, or the length of a fixed type.
func lastParameter(typ string) int {
	n, _ := strconv.Atoi(strings.TrimSpace(typ[strings.LastIndexAny(typ, "[,")+1 : len(typ)-1])) // The type is valid.
	return n
}

// isUTCTime reports whether text has one of the layouts, and no offset from UTC.
func isUTCTime(text string, layouts ...string) bool {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			_, offset := t.Zone()
			return offset == 0
		}
	}
	return false
}
