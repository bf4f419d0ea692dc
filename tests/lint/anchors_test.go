package lint

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
)

// releasedSections lists the sections of each runbook whose addresses the alerts, pages and
// Prometheus rules of a release contain.
var releasedSections = map[string][]string{
	"damaged-data.md":  {"a-standby-disk-differs"},
	"disk-full.md":     {"a-group-is-at-its-quota", "a-nodes-disk-is-full", "a-standby-disk-cannot-be-written", "the-gateways-disk-is-full"},
	"node-failures.md": {"a-node-lacks-points", "a-node-or-its-disk-is-lost", "the-bucket-is-unreachable-or-lost", "the-majority-is-lost"},
	"pair.md":          {"the-copies-differ", "the-gateways-are-not-in-sync", "the-settings-differ", "the-witness-is-unreachable"},
	"ransomware.md":    {"a-deletion-was-refused"},
}

// TestAnchors: a link to a section names a heading that its page has, and so does each address that
// a release prints.
func TestAnchors(t *testing.T) {
	heading, punctuation := regexp.MustCompile(`(?m)^#+ (.+)`), regexp.MustCompile(`[^\pL\pN _-]`)
	pages, anchors := map[string]string{}, map[string]bool{}
	for _, f := range tree(t) {
		if path.Ext(f.Path) != ".md" {
			continue
		}
		pages[f.Path] = string(f.Text)
		for _, m := range heading.FindAllStringSubmatch(pages[f.Path], -1) {
			anchors[f.Path+"#"+strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
		}
	}

	for runbook, sections := range releasedSections {
		for _, section := range sections {
			if !anchors["docs/runbooks/"+runbook+"#"+section] {
				t.Errorf("docs/runbooks/%s has no heading for #%s, which a release prints", runbook, section)
			}
		}
	}

	for page, text := range pages {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			u, err := url.Parse(m[1])
			if err != nil || u.Scheme != "" || u.Fragment == "" {
				continue // TestLinks reports the error
			}
			to := page
			if u.Path != "" {
				to = path.Join(path.Dir(page), u.Path)
			}
			if !anchors[to+"#"+u.Fragment] {
				t.Errorf("%s: no heading for the link %s", page, m[1])
			}
		}
	}
}
