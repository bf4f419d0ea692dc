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

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/docs"
)

// manualIndex is the page that api.ManualPath itself shows.
const manualIndex = "guide.md"

func (s *Site) manualPage() *page {
	// The headings get the same anchors as on GitHub. Cell alignment would need inline styles,
	// which the content security policy forbids.
	markdown := goldmark.New(goldmark.WithParserOptions(parser.WithAutoHeadingID()),
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignNone))))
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

			var html bytes.Buffer
			tree := markdown.Parser().Parse(text.NewReader(source))
			unlinkMissing(tree, path.Dir(name))

			if err := markdown.Renderer().Render(&html, source, tree); err != nil {
				return fmt.Errorf("page %s of the manual: %w", name, err)
			}

			heading, _, _ := strings.Cut(string(source), "\n")
			v.title, v.model = strings.TrimLeft(heading, "# "), template.HTML(html.String()) //nolint:gosec // embedded text, and goldmark omits raw HTML
			return nil
		},
	}
}

// unlinkMissing turns links to files that only the source tree has into plain text. dir is the
// directory of the page.
func unlinkMissing(n ast.Node, dir string) {
	for child := n.FirstChild(); child != nil; {
		next := child.NextSibling()

		if link, ok := child.(*ast.Link); ok && !canFollow(dir, string(link.Destination)) {
			for link.HasChildren() {
				n.InsertBefore(n, link, link.FirstChild())
			}
			n.RemoveChild(n, link)
		} else {
			unlinkMissing(child, dir)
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
