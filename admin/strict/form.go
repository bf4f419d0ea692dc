package strict

import (
	"encoding"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	nodeType    = reflect.TypeFor[yaml.Node]()
	unmarshaler = reflect.TypeFor[yaml.Unmarshaler]()
)

// check validates n against the type that v points to.
func check(n *yaml.Node, v any) error {
	var f shapeChecker
	f.value(&n, reflect.TypeOf(v).Elem(), "the file")
	return errors.Join(f.errs...)
}

// shapeChecker collects mismatches between a document and a Go type. The type bounds its recursion,
// even if the document has cyclic aliases.
type shapeChecker struct {
	errs []error
}

func (f *shapeChecker) want(n *yaml.Node, name, what string) {
	f.errs = append(f.errs, errorAt(n, "%s: want %s", name, what))
}

// value validates the node in slot, the value of the key name, against t. It may replace the node.
func (f *shapeChecker) value(slot **yaml.Node, t reflect.Type, name string) {
	n := *slot
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}

	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	if t == nodeType || n.ShortTag() == "!!null" {
		return
	}
	if reflect.PointerTo(t).Implements(unmarshaler) && (n.Kind == yaml.ScalarNode || t.Kind() != reflect.Struct) {
		return // the type's UnmarshalYAML validates the value
	}

	switch t.Kind() {
	case reflect.Struct:
		f.fields(n, t, name)
	case reflect.Map:
		f.entries(n, t, name)
	case reflect.Slice:
		f.list(slot, n, t, name)
	default:
		f.scalar(n, t, name)
	}
}

// list validates n, to which slot leads, against the slice type t. It puts a single value into a
// list. The list gets a node of its own, because an alias may refer to the value.
func (f *shapeChecker) list(slot **yaml.Node, n *yaml.Node, t reflect.Type, name string) {
	if n.Kind == yaml.ScalarNode && (n.Value == "" || strings.Contains(n.Value, ",")) { // it could mean no value, or several
		f.want(n, name, "a list, such as [a, b]")
		return
	}
	if n.Kind != yaml.SequenceNode {
		n = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Content: []*yaml.Node{*slot}}
		*slot = n
	}
	for i := range n.Content {
		f.value(&n.Content[i], t.Elem(), name)
	}
}

// fields validates the keys and values of n against the fields of the struct t.
func (f *shapeChecker) fields(n *yaml.Node, t reflect.Type, name string) {
	known := make(map[string]reflect.Type)
	Keys(t, func(key string, field reflect.StructField) { known[key] = field.Type })
	if n.Kind != yaml.MappingNode {
		f.want(n, name, "keys with values: "+listKeys(known))
		return
	}

	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if field, ok := known[key.Value]; ok {
			f.value(&n.Content[i+1], field, key.Value)
		} else if key.Value != "<<" { // "<<" is YAML's merge key
			f.errs = append(f.errs, errorAt(key, "%q is not known here%s", key.Value, suggestion(key.Value, known)))
		} else if merged := n.Content[i+1]; merged.Kind == yaml.MappingNode { // an alias is checked where it is defined
			f.fields(merged, t, name)
		}
	}
}

func (f *shapeChecker) entries(n *yaml.Node, t reflect.Type, name string) {
	if n.Kind != yaml.MappingNode {
		f.want(n, name, "names with values")
		return
	}
	for i := 1; i < len(n.Content); i += 2 {
		f.value(&n.Content[i], t.Elem(), n.Content[i-1].Value)
	}
}

func (f *shapeChecker) scalar(n *yaml.Node, t reflect.Type, name string) {
	retype(n, t.Kind())

	tag := n.ShortTag()
	text, readsText := reflect.New(t).Interface().(encoding.TextUnmarshaler)
	switch {
	case n.Kind != yaml.ScalarNode:
		f.want(n, name, "one value")
	case readsText && tag == "!!str":
		if err := text.UnmarshalText([]byte(n.Value)); err != nil {
			f.errs = append(f.errs, errorAt(n, "%v", err))
		}
	case t.Kind() == reflect.Bool && tag != "!!bool":
		f.want(n, name, fmt.Sprintf("true or false, not %q", n.Value))
	case t.Kind() == reflect.Int && tag != "!!int":
		f.want(n, name, fmt.Sprintf("a whole number, not %q", n.Value))
	case t.Kind() == reflect.Float64 && tag != "!!int" && tag != "!!float":
		f.want(n, name, fmt.Sprintf("a number, not %q", n.Value))
	}
}

// retype converts a string such as "50" or yes to a number or Boolean, if the field has that kind.
// It makes a number with leading zeroes decimal, which YAML 1.1 would read as octal.
func retype(n *yaml.Node, want reflect.Kind) {
	if digits := Decimal(n.Value); digits != n.Value && want >= reflect.Int && want <= reflect.Float64 {
		n.Tag, n.Style, n.Value = "!!int", 0, digits
	}
	if n.ShortTag() != "!!str" {
		return
	}

	if on, ok := Bool(n.Value); ok && want == reflect.Bool {
		n.Tag, n.Value = "!!bool", strconv.FormatBool(on)
	} else if i, err := strconv.Atoi(n.Value); err == nil && want == reflect.Int {
		n.Tag, n.Value = "!!int", strconv.Itoa(i)
	} else if x, err := strconv.ParseFloat(n.Value, 64); err == nil && want == reflect.Float64 && !math.IsNaN(x) && !math.IsInf(x, 0) {
		n.Tag, n.Value = "!!float", strconv.FormatFloat(x, 'e', -1, 64)
	}
}

var leadingZeroes = regexp.MustCompile(`^([-+]?)0[0_]*([0-9][0-9_]*)$`)

// Decimal removes the leading zeroes of a whole number, so that no parser takes it for octal. It
// returns other text unchanged.
func Decimal(s string) string { return leadingZeroes.ReplaceAllString(s, "$1$2") }

// Bool parses on, true, yes, off, false and no, ignoring case.
func Bool(s string) (on, ok bool) {
	switch strings.ToLower(s) {
	case "on", "true", "yes":
		return true, true
	case "off", "false", "no":
		return false, true
	}
	return false, false
}

// Keys calls each with every YAML key of the struct t and its field, in field order.
func Keys(t reflect.Type, each func(key string, field reflect.StructField)) {
	for i := range t.NumField() {
		field := t.Field(i)
		key, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case options == "inline":
			Keys(field.Type, each)
		case key != "" && key != "-":
			each(key, field)
		}
	}
}

const (
	listedKeysMax    = 8 // maximum number of keys that an error lists
	similarPrefixMin = 3 // minimum common prefix for suggesting a key
)

// suggestion returns the suffix for an error about an unknown key: the most similar known key, or a
// list of known keys.
func suggestion(key string, known map[string]reflect.Type) string {
	key = strings.ReplaceAll(strings.ToLower(key), "-", "_") // flags use dashes where keys use underscores
	best, alike := "", similarPrefixMin-1
	for _, k := range slices.Sorted(maps.Keys(known)) {
		if n := common(k, key); n > alike || n == alike && best != "" && len(k) < len(best) {
			best, alike = k, n
		}
	}
	if best != "" {
		return fmt.Sprintf("; is %q meant?", best)
	}
	return "; there is " + listKeys(known)
}

// common returns the length of the common prefix of a and b.
func common(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// listKeys lists the first listedKeysMax known keys in sorted order.
func listKeys(known map[string]reflect.Type) string {
	list := slices.Sorted(maps.Keys(known))
	if len(list) > listedKeysMax {
		return strings.Join(list[:listedKeysMax], ", ") + ", …"
	}
	return strings.Join(list, ", ")
}
