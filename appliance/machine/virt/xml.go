package virt

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
)

// Node is an XML element, or text if it has no name. Package libvirtxml would drop the parts of a
// definition that it does not know, and xml.Marshal would rewrite namespaces. All, Find, Content
// and Attr accept nil, which stands for a missing element.
type Node struct {
	Name     string // with its prefix
	Attrs    []Attribute
	Children []*Node
	Text     string
}

// Attribute is an attribute of an element.
type Attribute struct{ Name, Value string }

// ParseXML returns the root element of a document from libvirt.
func ParseXML(text string) (*Node, error) {
	prefixed := func(n xml.Name) string { return strings.TrimPrefix(n.Space+":"+n.Local, ":") }
	var open []*Node
	for d := xml.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.RawToken()
		if err != nil {
			return nil, fmt.Errorf("reading XML from libvirt: %w", err)
		}

		last := len(open) - 1
		switch t := token.(type) {
		case xml.StartElement:
			n := &Node{Name: prefixed(t.Name)}
			for _, a := range t.Attr {
				n.Set(prefixed(a.Name), a.Value)
			}
			open = append(open, n)
		case xml.CharData:
			if last >= 0 {
				open[last].Add(&Node{Text: string(t)})
			}
		case xml.EndElement:
			if last == 0 {
				return open[0], nil
			} else if last > 0 {
				open[last-1].Add(open[last])
				open = open[:last]
			}
		}
	}
}

var (
	textEscaper  = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\r", "&#13;")
	valueEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\r", "&#13;", `"`, "&quot;", "\n", "&#10;", "\t", "&#9;")
)

func (n *Node) String() string {
	if n.Name == "" {
		return textEscaper.Replace(n.Text)
	}

	var b strings.Builder
	b.WriteString("<" + n.Name)
	for _, a := range n.Attrs {
		b.WriteString(" " + a.Name + `="` + valueEscaper.Replace(a.Value) + `"`)
	}

	b.WriteString(">")
	for _, c := range n.Children {
		b.WriteString(c.String())
	}

	return b.String() + "</" + n.Name + ">"
}

// All returns the elements at a path below n.
func (n *Node) All(path ...string) (found []*Node) {
	if n == nil {
		return nil
	} else if len(path) == 0 {
		return []*Node{n}
	}
	for _, c := range n.Children {
		if c.Name == path[0] {
			found = append(found, c.All(path[1:]...)...)
		}
	}
	return found
}

// Find returns the first element at a path below n, or nil.
func (n *Node) Find(path ...string) *Node { return append(n.All(path...), nil)[0] }

// Elements returns the children of n that are not text.
func (n *Node) Elements() []*Node {
	return slices.DeleteFunc(slices.Clone(n.Children), func(c *Node) bool { return c.Name == "" })
}

// Content returns the text in n.
func (n *Node) Content() (text string) {
	for _, c := range n.All("") {
		text += c.Text
	}
	return text
}

// Attr returns the value of an attribute, or "".
func (n *Node) Attr(name string) string {
	if n == nil {
		return ""
	}
	for _, a := range n.Attrs {
		if a.Name == name {
			return a.Value
		}
	}
	return ""
}

// Set adds or replaces an attribute.
func (n *Node) Set(name, value string) {
	n.Attrs = append(slices.DeleteFunc(n.Attrs, func(a Attribute) bool { return a.Name == name }), Attribute{name, value})
}

// Unset removes an attribute, if n has it.
func (n *Node) Unset(name string) {
	n.Attrs = slices.DeleteFunc(n.Attrs, func(a Attribute) bool { return a.Name == name })
}

// SetContent replaces the children of n with a text.
func (n *Node) SetContent(text string) { n.Children = []*Node{{Text: text}} }

// Add appends a child.
func (n *Node) Add(child *Node) { n.Children = append(n.Children, child) }

// Ensure returns the first child with a name, and adds it if there is none.
func (n *Node) Ensure(name string) *Node {
	if n.Find(name) == nil {
		n.Add(&Node{Name: name})
	}
	return n.Find(name)
}

// Remove removes a child, if n has it.
func (n *Node) Remove(child *Node) {
	n.Children = slices.DeleteFunc(n.Children, func(c *Node) bool { return c == child })
}
