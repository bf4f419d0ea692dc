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

// movedPages keeps the links in alerts, bookmarks and Prometheus rules of earlier releases working.
var movedPages = map[string]string{
	"format.md":                 "formats/README.md",
	"guide/commands.md":         "reference/commands.md",
	"guide/configuration.md":    "reference/configuration.md",
	"guide/defaults.md":         "guide/retention.md",
	"guide/failover.md":         "runbooks/site-lost.md",
	"guide/failover-earlier.md": "runbooks/site-lost.md",
	"guide/formats.md":          "reference/images.md",
	"guide/limits.md":           "reference/limits.md",
	"guide/machine-status.md":   "reference/machine-status.md",
	"guide/node-failures.md":    "runbooks/node-failures.md",
	"guide/outage.md":           "runbooks/outage.md",
	"guide/sizing.md":           "reference/sizing.md",
	"guide/tutorial.md":         "guide/many-machines.md",
	"guide/whole-machine.md":    "guide/tpm.md",
}

// currentName returns the name that a page of this or an earlier release has now.
func currentName(name string) string {
	if format, ok := strings.CutPrefix(name, "format-"); ok {
		return "formats/" + format
	}
	return cmp.Or(movedPages[name], name, manualIndex)
}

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
			name := currentName(v.http.PathValue("file"))
			source, err := docs.Manual.ReadFile(name)
			if err != nil {
				return fmt.Errorf("%w: the manual has no page %s", api.ErrNotFound, name)
			}

			var html bytes.Buffer
			tree := markdown.Parser().Parse(text.NewReader(source))
			resolveLinks(tree, path.Dir(name))

			if err := markdown.Renderer().Render(&html, source, tree); err != nil {
				return fmt.Errorf("page %s of the manual: %w", name, err)
			}

			heading, _, _ := strings.Cut(string(source), "\n")
			v.title, v.model = strings.TrimLeft(heading, "# "), template.HTML(html.String()) //nolint:gosec // embedded text, and goldmark omits raw HTML
			return nil
		},
	}
}

// resolveLinks makes links absolute, because a moved page is also served at its old address. It
// turns links to files that only the source tree has into plain text. dir is the directory of the
// page.
func resolveLinks(n ast.Node, dir string) {
	for child := n.FirstChild(); child != nil; {
		next := child.NextSibling()

		if link, ok := child.(*ast.Link); ok && !canFollow(dir, string(link.Destination)) {
			for link.HasChildren() {
				n.InsertBefore(n, link, link.FirstChild())
			}
			n.RemoveChild(n, link)
		} else {
			if ok && !bytes.HasPrefix(link.Destination, []byte("#")) && !bytes.Contains(link.Destination, []byte("://")) {
				link.Destination = []byte(path.Join(api.ManualPath, dir, string(link.Destination)))
			}
			resolveLinks(child, dir)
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
