package machinedef

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/weirstor/weir/target/textfile"
)

const xmlDepthMax = 64

// element is an XML element with its line. Names have no namespace. The methods accept nil, which
// stands for a missing element.
type element struct {
	name     string
	line     int
	attrs    []xml.Attr
	chars    []byte
	children []*element
}

// parseXML returns the root of a document. encoding/xml expands no entities and reads no other
// files.
func parseXML(text []byte) (*element, error) {
	if err := checkFileSize(text); err != nil {
		return nil, err
	}

	text, err := toUTF8(text)
	if err != nil {
		return nil, err
	}

	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // the text is UTF-8 already

	open := []*element{{}}
	for {
		line, _ := d.InputPos()
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}

		if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
			return nil, lineError(syntax.Line, "malformed XML: %.200s", syntax.Msg)
		} else if err != nil {
			return nil, lineError(line, "malformed XML: %.200v", err)
		}

		parent := open[len(open)-1]
		switch t := token.(type) {
		case xml.StartElement:
			if len(open) > xmlDepthMax {
				return nil, lineError(line, "the XML elements are nested more than %d levels deep", xmlDepthMax)
			}
			e := &element{name: t.Name.Local, line: line, attrs: t.Attr}
			parent.children, open = append(parent.children, e), append(open, e)
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			parent.chars = append(parent.chars, t...)
		}
	}

	switch roots := open[0].children; len(roots) {
	case 0:
		return nil, lineError(0, "the file has no XML element")
	case 1:
		return roots[0], nil
	default:
		return nil, lineError(roots[1].line, "a second XML document starts here; a file must describe one machine")
	}
}

// declaredEncoding matches the encoding in an XML declaration, and the setting .encoding of a VMX
// file.
var declaredEncoding = regexp.MustCompile(`(?im)^(?:<\?xml\s[^>]*|\.)encoding\s*=\s*["']([^"']+)`)

// toUTF8 decodes text as textfile.Decode does. Text that is not UTF-8 must declare its encoding.
func toUTF8(text []byte) ([]byte, error) {
	if text = textfile.Decode(text); utf8.Valid(text) {
		return text, nil
	}

	if declared := declaredEncoding.FindSubmatch(text); declared != nil {
		if charset, err := htmlindex.Get(string(declared[1])); err == nil && charset != unicode.UTF8 {
			return charset.NewDecoder().Bytes(text)
		}
	}
	return nil, lineError(0, "the file is not in UTF-8, and declares no other known encoding; save it as UTF-8")
}

// all returns the children of e that have the given name.
func (e *element) all(name string) (found []*element) {
	if e == nil {
		return nil
	}
	for _, c := range e.children {
		if c.name == name {
			found = append(found, c)
		}
	}
	return found
}

// find follows a path of names from e, and takes the first match at each level.
func (e *element) find(path ...string) *element {
	for _, name := range path {
		matches := e.all(name)
		if len(matches) == 0 {
			return nil
		}
		e = matches[0]
	}
	return e
}

func (e *element) text() value {
	if e == nil {
		return value{}
	}
	return value{strings.TrimSpace(string(e.chars)), e.line}
}

func (e *element) attr(name string) value {
	if e == nil {
		return value{}
	}
	for _, a := range e.attrs {
		if a.Name.Local == name && a.Name.Space != "xmlns" {
			return value{strings.TrimSpace(a.Value), e.line}
		}
	}
	return value{}
}
