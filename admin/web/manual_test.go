package web

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// printedSections are the sections of the guide to which the messages, pages and alert rules of a
// release refer.
var printedSections = []url.URL{
	{Path: "attach.md", Fragment: "one-writer-at-a-time"},
	{Path: "console.md", Fragment: "links-to-gateways"},
	{Path: "disks.md", Fragment: "scrub"},
	{Path: "monitoring.md", Fragment: "set-up-a-receiver"},
	{Path: "points.md", Fragment: "a-schedule-fails"},
	{Path: "protect.md", Fragment: "when-there-is-no-new-recovery-point"},
	{Path: "troubleshooting.md", Fragment: "a-group-that-is-read-only"},
	{Path: "troubleshooting.md", Fragment: "lag-grows"},
}

// Every link that can be reached from the index of the manual leads to a page and a heading that
// the daemon itself serves.
func TestManualWorksOffline(t *testing.T) {
	site := newSite(t, &fake{status: manyGroups(1)})
	link := regexp.MustCompile(`<a href="([^":]+)"`)
	pages := map[string]string{}
	var visit func(from string, u *url.URL)
	visit = func(from string, u *url.URL) {
		if _, seen := pages[u.Path]; !seen {
			w := get(t, site, u.Path)
			_, article, _ := strings.Cut(w.Body.String(), "<article")
			article, _, _ = strings.Cut(article, "</article>")
			if pages[u.Path] = article; w.Code != http.StatusOK {
				t.Errorf("%s links to %s, which has status %d", from, u, w.Code)
			}

			for _, m := range link.FindAllStringSubmatch(article, -1) {
				next, err := u.Parse(html.UnescapeString(m[1]))
				if err != nil {
					t.Fatal(err)
				}
				visit(u.Path, next)
			}
		}

		if u.Fragment != "" && !strings.Contains(pages[u.Path], ` id="`+u.Fragment+`"`) {
			t.Errorf("%s links to %s, which has no such heading", from, u)
		}
	}

	visit("the navigation", &url.URL{Path: api.ManualPath})
	for _, section := range printedSections {
		section.Path = api.ManualPath + "guide/" + section.Path
		visit("a released message", &section)
	}

	if index := pages[api.ManualPath]; pages[api.ManualPath+"runbooks/ransomware.md"] == "" || !strings.Contains(index, "The developers' manual is in") {
		t.Errorf("the index must lead to the runbooks, and name the developers' manual without a link:\n%s", index)
	}
	if w := get(t, site, api.ManualPath+"dev/README.md"); w.Code != http.StatusNotFound {
		t.Errorf("the developers' manual has status %d", w.Code)
	}
}
