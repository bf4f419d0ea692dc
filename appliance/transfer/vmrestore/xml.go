package vmrestore

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
)

// node is an XML element, or text if it has no name. Package libvirtxml would drop the parts of a definition that it does not know,
// and xml.Marshal would rewrite namespaces. The methods that only read accept nil.
type node struct {
	name     string // with its prefix
	attrs    []attribute
	children []*node
	text     string
}

type attribute struct{ name, value string }

func parseXML(text string) (*node, error) {
	prefixed := func(n xml.Name) string { return strings.TrimPrefix(n.Space+":"+n.Local, ":") }
	var open []*node
	for d := xml.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.RawToken()
		if err != nil {
			return nil, fmt.Errorf("reading XML from libvirt: %w", err)
		}
		last := len(open) - 1
		switch t := token.(type) {
		case xml.StartElement:
			n := &node{name: prefixed(t.Name)}
			for _, a := range t.Attr {
				n.set(prefixed(a.Name), a.Value)
			}
			open = append(open, n)
		case xml.CharData:
			if last >= 0 {
				open[last].add(&node{text: string(t)})
			}
		case xml.EndElement:
			if last == 0 {
				return open[0], nil
			} else if last > 0 {
				open[last-1].add(open[last])
				open = open[:last]
			}
		}
	}
}

var (
	textEscaper  = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\r", "&#13;")
	valueEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\r", "&#13;", `"`, "&quot;", "\n", "&#10;", "\t", "&#9;")
)

func (n *node) String() string {
	if n.name == "" {
		return textEscaper.Replace(n.text)
	}
	var b strings.Builder
	b.WriteString("<" + n.name)
	for _, a := range n.attrs {
		b.WriteString(" " + a.name + `="` + valueEscaper.Replace(a.value) + `"`)
	}
	b.WriteString(">")
	for _, c := range n.children {
		b.WriteString(c.String())
	}
	return b.String() + "</" + n.name + ">"
}

// all returns the elements at a path below n.
func (n *node) all(path ...string) (found []*node) {
	if n == nil {
		return nil
	} else if len(path) == 0 {
		return []*node{n}
	}
	for _, c := range n.children {
		if c.name == path[0] {
			found = append(found, c.all(path[1:]...)...)
		}
	}
	return found
}

// find returns the first element at a path below n, or nil.
func (n *node) find(path ...string) *node { return append(n.all(path...), nil)[0] }

// content returns the text in n.
func (n *node) content() (text string) {
	for _, c := range n.all("") {
		text += c.text
	}
	return text
}

func (n *node) attr(name string) string {
	if n == nil {
		return ""
	}
	for _, a := range n.attrs {
		if a.name == name {
			return a.value
		}
	}
	return ""
}

func (n *node) set(name, value string) {
	n.attrs = append(slices.DeleteFunc(n.attrs, func(a attribute) bool { return a.name == name }), attribute{name, value})
}

func (n *node) add(child *node) { n.children = append(n.children, child) }

// ensure returns the first child with a name, and adds it if there is none.
func (n *node) ensure(name string) *node {
	if n.find(name) == nil {
		n.add(&node{name: name})
	}
	return n.find(name)
}

func (n *node) remove(child *node) {
	n.children = slices.DeleteFunc(n.children, func(c *node) bool { return c == child })
}
