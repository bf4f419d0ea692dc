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

var (
	internals   = regexp.MustCompile(`\b((?i:groups?|volumes?|epochs?|point \d+)|[A-Z][a-z]+([A-Z][a-z]+)+|[a-z]+_[a-z_]+)\b`)
	timeOfDay   = regexp.MustCompile(`\b\d\d:\d\d(?::\d\d)?( CES?T)?`)
	linkOrForm  = regexp.MustCompile(`<(?:a|form) [^>]*?(?:href|data-show|action)="([/?][^"]*)"[^>]*>([^<]*)`)
	tag         = regexp.MustCompile(`<[^>]*>`)
	withoutZone = regexp.MustCompile(`<text [^<]*|-help">[^<]*`) // the labels of an axis, and examples of input
)

// withoutDetails removes all but the summary from each closed details element.
func withoutDetails(page string) string {
	for {
		start := strings.LastIndex(page, "<details")
		if start < 0 {
			return page
		}
		element, rest, _ := strings.Cut(page[start:], "</details>")
		attributes, content, _ := strings.Cut(element, ">")
		if !strings.Contains(attributes, " open") {
			content, _, _ = strings.Cut(content, "</summary>")
		}
		page = page[:start] + content + rest
	}
}

// walk visits one page for each path that can be reached without opening the details or the manual,
// and again with a selected point.
func walk(t *testing.T, site http.Handler, visit func(path, page string)) {
	seen := map[string]bool{}
	for queue := []*url.URL{{Path: "/"}}; len(queue) > 0 && !t.Failed(); queue = queue[1:] {
		at, key := queue[0], queue[0].Path
		if at.Query().Has("point") {
			key += "?point"
		}
		if seen[key] || strings.HasPrefix(key, api.ManualPath) || strings.HasPrefix(key, "/api/") || key == "/metrics" {
			continue
		}

		seen[key] = true
		page := withoutDetails(get(t, site, at.String()).Body.String())
		visit(at.String(), page)

		for _, m := range linkOrForm.FindAllStringSubmatch(page, -1) {
			if to, err := at.Parse(html.UnescapeString(m[1])); err == nil && !strings.HasPrefix(m[2], "Details") {
				to.Fragment = ""
				queue = append(queue, to)
			}
		}
	}

	if !t.Failed() && (!seen["/machines/g0/files?point"] || !seen["/settings"]) {
		t.Errorf("the walk has only reached %v", seen)
	}
}

// The templates show no internals where only machines are protected. In tests/browser, the same is
// checked with the texts of real daemons.
func TestSiteOfMachinesShowsNoInternals(t *testing.T) {
	for _, role := range []api.Role{api.RoleProvider, api.RoleGateway} {
		f := withMachines(role, 2)
		f.machines.Items[1].Away, f.machines.Items[1].State = true, api.MachineFailedOver

		walk(t, newSite(t, f), func(path, page string) {
			text := tag.ReplaceAllString(page, " ")
			for _, at := range internals.FindAllStringIndex(text, -1) {
				t.Errorf("%s at a %s shows %q", path, role, text[max(0, at[0]-30):min(len(text), at[1]+30)])
			}
			for _, m := range timeOfDay.FindAllStringSubmatch(tag.ReplaceAllString(withoutZone.ReplaceAllString(page, ">"), " "), -1) {
				if m[1] == "" && !strings.Contains(text, "(UTC&#43;"+m[0]) {
					t.Errorf("%s at a %s shows %s without its zone", path, role, m[0])
				}
			}
		})
	}
}
