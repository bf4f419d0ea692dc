package strict

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"sort"
	"strings"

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

// Parse returns the root of the one YAML document in b. Its errors name their line.
func Parse(b []byte) (*yaml.Node, error) {
	root, err := parse(b)
	if err == nil {
		return root, nil
	}

	lines := bytes.SplitAfter(b, []byte("\n"))
	if cause := checkPasteArtifacts(lines); cause != nil || strings.Contains(err.Error(), "line ") {
		return nil, errors.Join(cause, err)
	}

	// The library gives no line number for errors on the first line, bad encodings and unknown
	// anchors. Bisect to find the line that causes the error.
	before := sort.Search(len(lines), func(i int) bool {
		_, e := parse(bytes.Join(lines[:i+1], nil))
		return e != nil && e.Error() == err.Error()
	})

	return nil, fmt.Errorf("line %d: %w", before+1, err)
}

// checkPasteArtifacts detects leftovers of copying from a web page: Markdown fences, no-break
// spaces and tabs.
func checkPasteArtifacts(lines [][]byte) error {
	for i, line := range lines {
		if bytes.HasPrefix(line, []byte("```")) {
			return fmt.Errorf("line %d: remove the lines with ```, which are Markdown", i+1)
		}
		if bytes.ContainsRune(line, '\u00a0') {
			return fmt.Errorf("line %d: it has a no-break space; replace it with an ordinary space", i+1)
		}
		if bytes.HasPrefix(bytes.TrimLeft(line, " "), []byte("\t")) && len(bytes.TrimSpace(line)) > 0 {
			return fmt.Errorf("line %d: it is indented with a tab; YAML allows only spaces", i+1)
		}
	}

	return nil
}

func parse(b []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(b))
	var root *yaml.Node
	for {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return cmp.Or(root, &yaml.Node{Kind: yaml.MappingNode}), nil
		case err != nil:
			return nil, err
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
