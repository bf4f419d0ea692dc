package web

import (
	"compress/gzip"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

var assetURL = regexp.MustCompile(`"(/assets/[^"]+)"`)

// inline matches what the content security policy forbids, and what would make it moot.
var inline = regexp.MustCompile(`<style|\sstyle=|\son[a-z]+=|javascript:|<script(?:>|\s[^>]*>[^<])`)

func TestPages(t *testing.T) {
	st := manyGroups(3)
	st.Groups[1].Migration, st.Groups[2].Migration = "following", "aborted"

	st.Space = []api.Space{{
		Path:        "/srv/standby",
		Uses:        []string{api.SpaceStandby},
		SizeBytes:   100 << 30,
		FreeBytes:   9 << 30,
		GrowthBytes: 1 << 15,
		FullSeconds: 9 << 15,
	}}

	st.Store = &api.Store{DiskBytes: 100 << 30, FreeBytes: 25 << 30}

	st.Cluster = &api.Cluster{
		Leader: "p1",
		Nodes: []api.Node{{
			Name:      "p1",
			Leader:    true,
			Voter:     true,
			Reachable: true,
		}, {Name: "p2", Voter: true}, {Name: "p3", Reachable: true}},
	}

	st.Cluster.Faults = []api.ClusterFault{{Kind: api.FaultNodeDown, Node: "p2", Action: "weir cluster replace p2"}}
	f := &fake{
		status:    st,
		sessions:  []api.Session{{Volume: "vm1@point", Remote: "10.0.0.7:5", Door: "iscsi"}},
		decisions: []api.Decision{{Offset: 1 << 39, Length: 4096, Class: "SmallData"}},
		events:    []api.Event{{Seq: 1, Level: "warning", Text: "first"}, {Seq: 2, Level: "info", Text: "second"}},
	}

	site := newSite(t, f)
	for _, c := range []struct {
		path string
		want []string
	}{
		{"/", []string{"Every group has recovery points and standby disks", "Nobody is notified", "gateway-1/main", "Hosts changed 2.0 KiB, and Weir sent 800 B: 60 % less.", "91 % used", "16.0\u00a0:\u00a01", "second"}},
		{"/volumes", []string{`href="/volumes/vm2"`, `data-call="POST /api/v1/volumes"`}},
		{"/volumes/vm1", []string{"10.0.0.7:5", `x="0" y="4"`, "SmallData"}},
		{"/volumes/v1", []string{"vm1"}},
		{"/groups", []string{"gateway-2/main", `href="/groups/gateway-2%2Fmain"`}},
		{"/groups/g1", []string{"name-1000", `href="/groups/gateway-1%2Fmain/restore"`, `href="/clones/look"`, `data-call="DELETE /api/v1/clones/look"`}},
		{"/groups/g1/restore", []string{"<h1>Restore volume vm1", "Browse files", "Create clone", "Revert the volume"}},
		{"/groups/g1/versions?volume=vm1&path=/etc/<a>", []string{"Versions of /etc/&lt;a&gt;", "was deleted", "/snapshots/10/file?", "does not exist", "Search further back"}},
		{"/groups/g1/versions?volume=vm1&path=/a&before=2020-01-02T03:04:05Z", []string{"Before 2 Jan 2020", "no earlier version"}},
		{"/clones/look", []string{"Attach vm1@look to a host", "connect example.com", "Delete clone"}},
		{"/groups/g1/points/9990", []string{"Recovery point of 15 Nov 2023 15:52:20 CET", "vm1@2023-11-15T15:52:20", `value="9990"`}},
		{"/groups/g1/points/name-900", []string{"until it is deleted", `href="/groups/g2/points/name-900"`}},
		{"/groups/g1/files?point=9990&volume=vm1&path=/home/x", []string{"c&amp;d", `path=%2Fhome%2Fx%2Fa&#43;b`, "/snapshots/9990/file?path=%2Fhome%2Fx%2Fc%26d&amp;time=2023-11-15T14%3A52%3A20Z&amp;volume=vm1"}},
		{"/groups/g1/diff?volume=vm1&from=9990", []string{"/etc/&lt;hosts&gt;"}},
		{"/volumes/vm1/topfiles", []string{"/var/lib/db"}},
		{"/cluster", []string{"2 of 3 nodes are online", "unreachable", "weir cluster replace", "late", "p3 copying it", "Free space", "/srv/standby", "full in about 3 days"}},
		{"/jobs", []string{"scrub", `value="1"`, `data-call="DELETE /api/v1/jobs/7"`}},
		{"/failover", []string{"weir failover a/main --disk web=", "finish its failover", "weir cluster revoke c"}},
		{"/recovery", []string{"not ready (1 problem)", `href="/recovery/shop/runs/0a1b2c3d"`, "In no plan: b/main"}},
		{"/recovery/shop", []string{"has no bridge br20", "End drill", "/drill?plan=shop", "/move?plan=shop"}},
		{"/drill?plan=shop", []string{"Run drill", `name="drilled"`}},
		{"/recovery/shop/runs/0a1b2c3d", []string{"passed after", "&lt;script&gt;from the guest"}},
		{"/migrations", []string{"waiting for the cutover", "not started", "aborted"}},
		{"/groups/g0/migration", []string{"Start migration"}},
		{"/groups/g1/migration", []string{"Cut over", "Cancel migration", "The destination is in sync", "Write pause of a cutover now", "0.2 to 0.5 s", "hook quiesce: not known yet"}},
		{"/groups/g2/migration", []string{"Finish the cutover", "the hook failed"}},
		{"/settings", []string{"how far a group lags", "eve"}},
		{"/groups/g1/settings", []string{"Suits a slow link", `name="weight"`, `name="retention.keep_daily"`, `name="quota_bytes"`}},
		{"/audit", []string{"createVolume", "not allowed", "before=5"}},
		{"/audit/older?before=5", []string{"/before/5"}},
		{"/events", []string{"first", "warning"}},
	} {
		w := get(t, site, c.path)
		body := w.Body.String()
		if w.Code != http.StatusOK {
			t.Errorf("%s: %d: %s", c.path, w.Code, body)
		}

		for _, s := range c.want {
			if !strings.Contains(body, s) {
				t.Errorf("%s lacks %q", c.path, s)
			}
		}

		if m := inline.FindString(body); m != "" {
			t.Errorf("%s has %q, which the content security policy forbids", c.path, m)
		}
	}
}

func TestProblemPages(t *testing.T) {
	f := &fake{status: manyGroups(1)}
	site := newSite(t, f)
	w := get(t, site, "/volumes/%3Cb%3E")
	if body := w.Body.String(); w.Code != http.StatusNotFound || !strings.Contains(body, "There is no volume &#34;&lt;b&gt;") || strings.Contains(body, "<b>&lt;") {
		t.Errorf("unknown volume: %d: %s", w.Code, body)
	}
	if w := get(t, site, "/assets/nothing.js"); w.Code != http.StatusNotFound {
		t.Errorf("unknown asset: %d", w.Code)
	}
}

// A migration cannot start while a volume has no standby disk. The page says how to add one.
func TestMoveLacksDisk(t *testing.T) {
	st := manyGroups(1)
	st.Groups[0].Volumes = append(st.Groups[0].Volumes, "data")
	site := newSite(t, &fake{status: st})
	body := get(t, site, "/groups/g0/migration").Body.String()
	if strings.Contains(body, "Start migration") || !strings.Contains(body, "Add standby disk for data") || strings.Contains(body, "Add standby disk for vm0") {
		t.Errorf("%s", body)
	}
}

// A viewer sees no form that changes something, and an empty system says what to do.
func TestRolesAndEmptyStates(t *testing.T) {
	f := &fake{viewer: Viewer{Name: "eve", Role: RoleViewer, CSRF: "tok"}, status: manyGroups(1)}
	site := newSite(t, f)
	for _, path := range []string{"/", "/volumes", "/volumes/vm0", "/groups/g0", "/groups/g0/restore", "/clones/look", "/groups/g0/points/9990", "/events", "/cluster", "/jobs", "/migrations", "/groups/g1/migration", "/settings", "/groups", "/groups/g0/settings"} {
		body := get(t, site, path).Body.String()
		if strings.Contains(body, "data-call") || !strings.Contains(body, `<meta name="csrf" content="tok">`) || !strings.Contains(body, "eve") {
			t.Errorf("%s: a viewer is shown a form, or not who is logged in", path)
		}
	}

	for _, path := range []string{"/groups/g0/files?point=9990&volume=vm0", "/groups/g0/diff?volume=vm0&from=9990", "/groups/g0/versions?path=a", "/audit"} {
		if w := get(t, site, path); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "role") {
			t.Errorf("%s: a viewer gets %d", path, w.Code)
		}
	}

	f.change(func(st *api.Status) {
		*st = api.Status{Role: api.RoleProvider, Health: st.Health, Addresses: api.Addresses{Provider: "p1:7000"}}
	})

	if body := get(t, site, "/").Body.String(); !strings.Contains(body, "It joins with a token") {
		t.Error("an empty provider does not say how a gateway joins")
	}

	f.change(func(st *api.Status) {
		*st = api.Status{
			Role:   api.RoleAll,
			Health: st.Health,
			Groups: []api.Group{{ID: "g", Name: "main", Replication: "on"}},
		}
	})

	if body := get(t, site, "/").Body.String(); !strings.Contains(body, "Enroll a server") {
		t.Error("an empty gateway does not say how a volume is made")
	}

	f.change(func(st *api.Status) { st.Volumes = []api.Volume{{ID: "v", Name: "vm9", Group: "main"}} })
	if body := get(t, site, "/").Body.String(); !strings.Contains(body, "How to attach vm9") {
		t.Error("a gateway that nobody uses does not say how a volume is attached")
	}

	f.change(func(st *api.Status) { st.Volumes[0].Host.ReadOps = 1 })
	if body := get(t, site, "/").Body.String(); strings.Contains(body, "How to attach vm9") {
		t.Error("a volume that a host uses is said to be unused")
	}
}

func TestAssets(t *testing.T) {
	site := newSite(t, &fake{})
	page := get(t, site, "/").Body.String()
	found := assetURL.FindAllStringSubmatch(page, -1)
	if len(found) < 5 {
		t.Fatalf("the page names %d assets", len(found))
	}

	for _, m := range found {
		plain, zip := get(t, site, m[1]), get(t, site, m[1], "Accept-Encoding", "br, gzip")
		z, err := gzip.NewReader(zip.Body)
		if err != nil {
			t.Fatal(err)
		}

		b, err := io.ReadAll(z)
		if err != nil || string(b) != plain.Body.String() || plain.Code != http.StatusOK || len(b) == 0 {
			t.Errorf("%s: %d, %d and %d bytes, %v", m[1], plain.Code, plain.Body.Len(), len(b), err)
		}
		if !strings.Contains(plain.Header().Get("Cache-Control"), "immutable") {
			t.Errorf("%s is not kept by browsers", m[1])
		}
		if w := get(t, site, m[1], "If-None-Match", plain.Header().Get("ETag")); w.Code != http.StatusNotModified {
			t.Errorf("%s: %d to one who has it", m[1], w.Code)
		}
	}

	if w := get(t, site, "/assets/style.css", "Accept-Encoding", "gzip;q=0"); w.Header().Get("Content-Encoding") != "" {
		t.Error("compressed although it was refused")
	}
}

// Templates are parsed on first use, so a daemon starts even if one is broken.
func TestAllTemplatesParse(t *testing.T) {
	s := &Site{opt: Options{Source: new(fake)}}
	for _, p := range append(s.allPages(), &page{file: "problem.html"}) {
		if _, err := s.parseOnce(p.file)(); err != nil {
			t.Error(err)
		}
	}
}
