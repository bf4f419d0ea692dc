package web

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Among 200 groups the few that are not in sync come first, and each can be found.
func TestManyGroups(t *testing.T) {
	st := manyGroups(200)
	for i := range st.Groups {
		st.Groups[i].LagSeconds = 0
	}

	st.Groups[150].LagSeconds, st.Groups[160].Migration, st.Groups[170].StalledDisks = 60, "following", 1

	site := newSite(t, &fake{status: st})
	row := regexp.MustCompile(`<th scope="row" class="wrap"><a [^>]*>gateway-(\d+)`)
	for path, want := range map[string][]string{
		"/":                    {"170", "160", "150"},
		"/groups?state=lags":   {"150"},
		"/groups?find=VM77":    {"77"},
		"/groups?find=%3Cb%3E": nil,
	} {
		body := get(t, site, path).Body.String()
		var got []string
		for _, m := range row.FindAllStringSubmatch(body, -1) {
			got = append(got, m[1])
		}
		if !slices.Equal(got, want) || !strings.Contains(body, "<b>197</b> in sync") {
			t.Errorf("%s has rows for %v, want %v, and 197 in sync", path, got, want)
		}
	}

	if strings.Contains(get(t, site, "/").Body.String(), "No problems") {
		t.Error("no problem is shown although a group needs attention")
	}
	if n := strings.Count(get(t, site, "/").Body.String(), `href="/groups/`); n != 200 {
		t.Errorf("the overview leads to %d groups", n)
	}
	if body := get(t, site, "/groups/g7/settings").Body.String(); strings.Count(body, "/retention") != 1 || strings.Count(body, "/packaging") != 1 || !strings.Contains(body, "vm7/") {
		t.Error("the settings of a group are not those of it alone")
	}
}
