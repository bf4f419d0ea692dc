package web

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// stream opens a page's stream and returns its events: kind and data.
func openEvents(t *testing.T, base, path string) <-chan [2]string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Accept", "text/event-stream")
	r.Header.Set("Accept-Encoding", "gzip")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}

	out := make(chan [2]string, 64)
	go func() {
		defer close(out)
		z, err := gzip.NewReader(resp.Body)
		if err != nil {
			return
		}

		kind := ""
		for sc := bufio.NewScanner(z); sc.Scan(); {
			if k, ok := strings.CutPrefix(sc.Text(), "event: "); ok {
				kind = k
			} else if d, ok := strings.CutPrefix(sc.Text(), "data: "); ok && kind != "ping" {
				out <- [2]string{kind, d}
			}
		}
	}()

	t.Cleanup(func() {
		cancel()
		_ = resp.Body.Close()
		for range out {
		}
		http.DefaultClient.CloseIdleConnections()
	})
	return out
}

func ids(t *testing.T, data string) []string {
	t.Helper()
	var parts []rendered
	if err := json.Unmarshal([]byte(data), &parts); err != nil {
		t.Fatal(err)
	}
	return idsOf(parts)
}

// The stream sends all parts first, then only the changed ones, and ends when the set of parts
// changes.
func TestStream(t *testing.T) {
	f := &fake{status: manyGroups(2)}
	h := httptest.NewServer(newSite(t, f))
	t.Cleanup(h.Close)

	events := openEvents(t, h.URL, "/")
	next := func() (event [2]string) {
		for event = range events {
			if event[0] != "samples" {
				break
			}
		}
		return event
	}

	first := next()
	if want := []string{"health", "day-capacity", "day-classes", "day-writes", "day-link", "day-lag", "day-period", "group-g0", "group-g1", "next", "latest"}; first[0] != "parts" || !slices.Equal(ids(t, first[1]), want) {
		t.Fatalf("first %q, want parts %v", first, want)
	}

	f.change(func(st *api.Status) {
		st.Groups = slices.Clone(st.Groups)
		st.Groups[1].Error = "the link is down"
	})

	second := next()
	if got := ids(t, second[1]); !slices.Equal(got, []string{"group-g1"}) || !strings.Contains(second[1], "the link is down") {
		t.Errorf("after a change of one group: %q", second)
	}

	f.change(func(st *api.Status) { st.Groups = st.Groups[:1] })
	if third := next(); third[0] != "page" {
		t.Errorf("after a group has gone: %q, want page", third)
	}
	if _, more := <-events; more {
		t.Error("the stream continues after it told that the page has other parts")
	}
}

// Settings, the audit log and a point are live; settings of one more group are another page.
func TestStreamOfSettings(t *testing.T) {
	f := &fake{status: manyGroups(1), viewer: Viewer{Name: "a", Role: RoleAdmin}}
	h := httptest.NewServer(newSite(t, f))
	t.Cleanup(h.Close)

	g, v := f.status.Groups[0].ID, f.status.Volumes[0].ID
	for path, want := range map[string][]string{
		"/settings":              {"sens-of-" + v, "rule-of-" + g, "mode-of-" + g, "quota-of-" + g, "lock-of-" + g, "alerts", "users", "tokens"},
		"/audit":                 {"changes"},
		"/groups/g0/points/9990": {"trouble", "about", "open"}, // two of them are empty
	} {
		events := openEvents(t, h.URL, path)
		if first := <-events; first[0] != "parts" || !slices.Equal(ids(t, first[1]), want) {
			t.Errorf("%s: first %q, want parts %v", path, first, want)
		}
	}

	events := openEvents(t, h.URL, "/settings")
	<-events
	f.change(func(st *api.Status) { st.Groups = manyGroups(2).Groups })

	if next := <-events; next[0] != "page" {
		t.Errorf("after a group was added: %q, want page", next)
	}
}

// A page is reloaded if its parts or its forms changed while it had no stream, for example in a
// hidden tab or during a takeover.
func TestStreamOfOutdatedPage(t *testing.T) {
	for path, change := range map[string]func(*api.Status){
		"/":     func(st *api.Status) { st.Groups = manyGroups(3).Groups },
		"/pair": func(st *api.Status) { st.Pair = &api.Pair{State: api.PairAlone, Role: api.PairPrimary} },
	} {
		f := &fake{status: manyGroups(2)}
		f.status.Role = api.RoleGateway
		site, page := newSite(t, f), httptest.NewRecorder()
		h := httptest.NewServer(site)
		t.Cleanup(h.Close)

		site.ServeHTTP(page, httptest.NewRequest(http.MethodGet, path, nil))
		layout := regexp.MustCompile(`data-layout="(\w+)"`).FindStringSubmatch(page.Body.String())
		if layout == nil {
			t.Fatalf("%s has no layout: %s", path, page.Body)
		}

		for _, want := range []string{"parts", "page"} {
			if first := <-openEvents(t, h.URL, path+"?layout="+layout[1]); first[0] != want {
				t.Errorf("%s: the first event is %q, want %s", path, first, want)
			}
			f.change(change)
		}
	}
}

func TestSamples(t *testing.T) {
	f := &fake{status: manyGroups(1)}
	h := httptest.NewServer(newSite(t, f))
	t.Cleanup(h.Close)

	events := openEvents(t, h.URL, "/volumes/vm0")
	for e := range events {
		var s series
		if e[0] != "samples" || json.Unmarshal([]byte(e[1]), &s) != nil {
			continue
		}
		if len(s.Rate) > 0 && s.Rate[len(s.Rate)-1][2] > 0 {
			return // written bytes have come
		}
		f.change(func(st *api.Status) {
			st.Now, st.Volumes = st.Now.Add(time.Second), slices.Clone(st.Volumes)
			st.Volumes[0].Host.WrittenBytes += 1 << 20
		})
	}

	t.Fatal("the stream ended before it told a rate")
}

// A long operation reports its progress, and then its result as HTML, or its error.
func TestLongFragment(t *testing.T) {
	h := httptest.NewServer(newSite(t, &fake{status: manyGroups(1)}))
	t.Cleanup(h.Close)

	var kinds []string
	for e := range openEvents(t, h.URL, "/groups/g0/diff?volume=vm0&from=10&to=20") {
		if kinds = append(kinds, e[0]); e[0] == "content" && !strings.Contains(e[1], "hosts") {
			t.Errorf("found %s", e[1])
		}
	}

	if last := len(kinds) - 1; last < 0 || kinds[last] != "content" {
		t.Errorf("events %v", kinds)
	}

	for e := range openEvents(t, h.URL, "/groups/g0/diff?volume=vm0&from=gone") {
		if e[0] != "progress" && (e[0] != "problem" || !strings.Contains(e[1], "not found")) {
			t.Errorf("of a point that is gone: %q", e)
		}
	}
}
