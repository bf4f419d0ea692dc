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

// Decode lays the one YAML document in b over the struct that v points to; an empty document changes nothing. A key that v
// does not have, a key given twice and a value of the wrong form are errors that name their line; of keys and forms all are
// told at once. After an error v may be changed in part.
func Decode(b []byte, v any) error {
	root, err := Parse(b)
	if err != nil {
		return err
	}
	return DecodeNode(root, v)
}

// DecodeNode is Decode for what Parse has returned.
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
	if cause := pasted(lines); cause != nil || strings.Contains(err.Error(), "line ") {
		return nil, errors.Join(cause, err)
	}
	// The library names no line for the first one, for bad encodings and for unknown anchors: find the line that brings the error.
	before := sort.Search(len(lines), func(i int) bool {
		_, e := parse(bytes.Join(lines[:i+1], nil))
		return e != nil && e.Error() == err.Error()
	})
	return nil, fmt.Errorf("line %d: %w", before+1, err)
}

// pasted finds what comes along with text that is copied from a web page, and is no YAML.
func pasted(lines [][]byte) error {
	for i, line := range lines {
		if bytes.HasPrefix(line, []byte("```")) {
			return fmt.Errorf("line %d: remove the lines with ```, which are Markdown", i+1)
		}
		if bytes.ContainsRune(line, '\u00a0') {
			return fmt.Errorf("line %d: it has a no-break space; type its blanks again", i+1)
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
			return nil, misfit(&doc, "more than one document")
		default:
			root = doc.Content[0]
		}
	}
}

// plain returns what the library says of values without its heading.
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

// misfit is an error at a place of the file.
func misfit(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}
