package strict

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v3"
)

// Decode decodes the single YAML document in b into the struct that v points to. Fields that the
// document omits keep their values. Unknown keys, duplicate keys and malformed values are errors
// that name their line. All unknown keys and type mismatches are reported together. After an error,
// v may be partly modified. A single value is accepted for a list.
func Decode(b []byte, v any) error {
	root, err := Parse(b)
	if err != nil {
		return err
	}
	return DecodeNode(root, v)
}

// DecodeNode is like Decode, for a node that Parse returned.
func DecodeNode(root *yaml.Node, v any) error {
	if err := check(root, v); err != nil {
		return err
	}
	return plain(root.Decode(v))
}

// syntaxHint names the mistakes that are hard to recognize from the library's messages.
const syntaxHint = "common causes are indentation with tabs, and no-break spaces or ``` lines from a web page"

// Parse returns the root of the one YAML document in b.
func Parse(b []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(b))
	var root *yaml.Node
	for {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return cmp.Or(root, &yaml.Node{Kind: yaml.MappingNode}), nil
		case err != nil:
			return nil, fmt.Errorf("%w (%s)", err, syntaxHint)
		case doc.Content[0].ShortTag() == "!!null":
		case root != nil:
			return nil, errorAt(&doc, "more than one document")
		default:
			root = doc.Content[0]
		}
	}
}

// plain returns the individual errors of a yaml.TypeError without its heading.
func plain(err error) error {
	var t *yaml.TypeError
	if !errors.As(err, &t) {
		return err
	}
	errs := make([]error, len(t.Errors))
	for i, s := range t.Errors {
		errs[i] = errors.New(s)
	}
	return errors.Join(errs...)
}

// errorAt returns an error prefixed with the line of n.
func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}
