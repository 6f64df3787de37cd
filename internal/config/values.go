package config

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

// Values from every source stay text until their setting parses them. Otherwise YAML would turn the
// zone 010 into 8, drop a secret's leading zero, and read a duration without a unit as nanoseconds.

// textYAML is a koanf.Parser that keeps scalars exactly as written. It ignores keys without a
// value.
type textYAML struct{}

// Unmarshal implements koanf.Parser. The YAML library handles byte-order marks and UTF-16.
func (textYAML) Unmarshal(raw []byte) (map[string]any, error) {
	var nodes map[string]yaml.Node // Decoding into a map rejects duplicate keys.
	if err := yaml.Unmarshal(raw, &nodes); err != nil {
		return nil, err
	}
	out := make(map[string]any, len(nodes))
	for key, n := range nodes {
		if v := textOf(&n, 0); v != nil {
			out[key] = v
		}
	}
	return out, nil
}

// Marshal implements koanf.Parser.
func (textYAML) Marshal(map[string]any) ([]byte, error) { return nil, errors.ErrUnsupported }

// textOf converts n to a string, a []string, or nil for null. For a mapping, which no setting
// accepts, it returns a map.
func textOf(n *yaml.Node, depth int) any {
	switch {
	case depth > 8: // an alias that contains itself
		return map[string]any{"…": ""}
	case n.Kind == yaml.AliasNode:
		return textOf(n.Alias, depth+1)
	case n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null":
		return nil
	case n.Kind == yaml.ScalarNode:
		return n.Value
	case n.Kind == yaml.SequenceNode:
		list := []string{}
		for _, item := range n.Content {
			switch v := textOf(item, depth+1).(type) {
			case string:
				list = append(list, v)
			case []string:
				list = append(list, v...)
			case map[string]any:
				return v
			}
		}
		return list
	}
	inner := map[string]any{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		inner[n.Content[i].Value] = textOf(n.Content[i+1], depth+1)
	}
	return inner
}

// origins maps each setting to its source for error messages: "in FILE" or "by VARIABLE". Flags
// have no entry.
type origins map[string]string

// read decodes the merged values into s. Its error names the first invalid setting.
func (from origins) read(k *koanf.Koanf, s *Server) error {
	keys := k.Keys()
	slices.Sort(keys)
	for _, key := range keys {
		value := k.Get(key)
		var why error
		d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{Result: s, TagName: "koanf", ErrorUnused: true,
			DecodeHook: func(data, field reflect.Value) (any, error) {
				text, ok := data.Interface().(string)
				if !ok {
					return data.Interface(), nil
				}
				v, err := readText(key, text, field.Type())
				why = err
				return v, err
			}})
		if err == nil {
			err = d.Decode(map[string]any{key: value})
		}
		if err == nil {
			continue
		}
		if why == nil {
			why = errs.E("config.Load", errs.Invalid, "the value has the wrong type")
			if _, list := value.([]string); list {
				why = errs.E("config.Load", errs.Invalid, "expected a single value, not a list")
			}
		}
		return errs.E("config.Load", errs.Invalid, from.name(key+": "+errs.Public(why), key))
	}
	return nil
}

// name appends the source of a setting to a message.
func (from origins) name(text, setting string) string {
	if at := from[setting]; at != "" {
		text += " (" + setting + " is set " + at + ")"
	}
	return text
}

// refusal adds the source of the offending setting to an error from Server.check. The text of such
// an error starts with the setting's name.
func (from origins) refusal(err error) error {
	text := errs.Public(err)
	setting, _, _ := strings.Cut(text, " ")
	if from[setting] == "" {
		return err
	}
	return &errs.Error{Op: "config.Load", Kind: errs.KindOf(err), Msg: from.name(text, setting)}
}

// readText parses the text of a setting as a value of the given type.
func readText(key, text string, to reflect.Type) (any, error) {
	bad := func(why string) error { return errs.E("config.Load", errs.Invalid, fmt.Sprintf("%q %s", text, why)) }
	if v, ok := reflect.New(to).Interface().(encoding.TextUnmarshaler); ok {
		err := v.UnmarshalText([]byte(text))
		return reflect.ValueOf(v).Elem().Interface(), err
	}
	switch to {
	case reflect.TypeFor[time.Duration]():
		d, err := duration.Parse(text)
		if err != nil {
			return d, bad(err.Error())
		}
		return d, nil
	case reflect.TypeFor[[]string]():
		if key == "drives" { // A path can contain commas.
			return []string{text}, nil
		}
		return splitList(text), nil
	}
	if kind := to.Kind(); text == "" && (kind == reflect.Bool || kind == reflect.Int) {
		// Treat an empty value as unset. Templates such as OSTRAKA_SIGV2=${SIGV2:-} produce empty
		// variables.
		if v, ok := defaults[key]; ok {
			return v, nil
		}
		return reflect.Zero(to).Interface(), nil
	}
	switch to.Kind() {
	case reflect.Bool:
		b, err := ParseSwitch(text)
		return b, err
	case reflect.Int:
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return n, bad("is not a whole number")
		}
		return n, nil
	}
	return text, nil
}

// ParseSwitch parses a boolean, such as true, no or on.
func ParseSwitch(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "1", "t", "true", "y", "yes", "on":
		return true, nil
	case "0", "f", "false", "n", "no", "off":
		return false, nil
	}
	return false, errs.E("config.ParseSwitch", errs.Invalid, fmt.Sprintf("%q is neither true nor false", text))
}

// addSwitch defines a boolean flag that ParseSwitch parses. Without a value, the flag means true.
func addSwitch(fs *pflag.FlagSet, name string, value bool, usage string) {
	o := onOff(value)
	fs.VarPF(&o, name, "", usage).NoOptDefVal = "true"
}

// onOff is the value of a flag that ParseSwitch reads.
type onOff bool

func (o *onOff) String() string { return strconv.FormatBool(bool(*o)) }

// Set implements pflag.Value.
func (o *onOff) Set(text string) error {
	b, err := ParseSwitch(text)
	*o = onOff(b)
	if err != nil {
		return errors.New(errs.Public(err))
	}
	return nil
}

// Type implements pflag.Value.
func (o *onOff) Type() string { return "bool" }

// splitList splits a comma-separated list and drops empty items.
func splitList(text string) []string {
	list := []string{}
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}
