package lint

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestAnchors: a link to a section names a heading that its page has.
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
