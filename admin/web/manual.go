package web

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"html/template"
	"io/fs"
	"path"
	"strings"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer/html"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/docs"
)

// manualIndex is the page that api.ManualPath itself shows.
const manualIndex = "guide.md"

func (s *Site) manualPage() *page {
	// The headings get the same anchors as on GitHub. Cell alignment would need inline styles,
	// which the content security policy forbids.
	markdown := parser.New(parser.WithAutoHeadingID(), parser.WithExtensions(extension.NewTableParser()))
	tables := extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignNone))
	renderer := html.New(html.WithExtensions(tables))

	return &page{
		path: api.ManualPath + "{file...}",
		file: "manual.html",
		nav:  "manual",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			name := cmp.Or(v.http.PathValue("file"), manualIndex)
			source, err := docs.Manual.ReadFile(name)
			if err != nil {
				return fmt.Errorf("%w: the manual has no page %s", api.ErrNotFound, name)
			}

			tree := markdown.Parse(source)
			unlinkMissing(tree, source, path.Dir(name))

			var body bytes.Buffer
			if err := renderer.Render(&body, source, tree); err != nil {
				return fmt.Errorf("page %s of the manual: %w", name, err)
			}

			heading, _, _ := strings.Cut(string(source), "\n")
			v.title = strings.TrimLeft(heading, "# ")
			v.model = template.HTML(body.String()) //nolint:gosec // embedded text, and goldmark omits raw HTML
			return nil
		},
	}
}

// unlinkMissing turns links to files that only the source tree has into plain text. dir is the
// directory of the page.
func unlinkMissing(n ast.Node, source []byte, dir string) {
	for child := n.FirstChild(); child != nil; {
		next := child.NextSibling()

		if link, ok := child.(*ast.Link); ok && !canFollow(dir, link.Destination.Value(source)) {
			for link.HasChildren() {
				n.InsertBefore(link, link.FirstChild())
			}
			n.RemoveChild(link)
		} else {
			unlinkMissing(child, source, dir)
		}

		child = next
	}
}

func canFollow(dir, destination string) bool {
	file, _, _ := strings.Cut(destination, "#")
	if file == "" || strings.Contains(file, "://") {
		return true
	}
	info, err := fs.Stat(docs.Manual, path.Join(dir, file))
	return err == nil && !info.IsDir()
}
