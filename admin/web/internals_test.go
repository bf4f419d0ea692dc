package web

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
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
// and again with a selected point. It fails unless the settings and the page deepest are among them.
func walk(t *testing.T, site http.Handler, deepest string, visit func(path, page string)) {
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

	if !t.Failed() && (!seen[deepest] || !seen["/settings"]) {
		t.Errorf("the walk has only reached %v", seen)
	}
}

// The templates show no internals where only machines are protected. In tests/browser, the same is
// checked with the texts of real daemons.
func TestSiteOfMachinesShowsNoInternals(t *testing.T) {
	for _, role := range []api.Role{api.RoleProvider, api.RoleGateway} {
		f := withMachines(role, 2)
		f.machines.Items[1].Away, f.machines.Items[1].State = true, api.MachineFailedOver

		walk(t, newSite(t, f), "/machines/g0/files?point", func(path, page string) {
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

const servedID = "221bf885-2c98-4d7e-98ca-34d315777b4d"

var (
	// internalName matches GATEWAY-GROUP, the ID of a group, and the kind of a job.
	internalName = regexp.MustCompile(`home-main|` + servedID + `|\b(verify|repair|diff|import|move|fill)[A-Z]\w+`)
	machineWord  = regexp.MustCompile(`(?i).{0,40}\bmachines?\b.{0,40}`)
	labeledTag   = regexp.MustCompile(`<[^>]* aria-label="([^"]*)"[^>]*>`)
)

// withServedVolumes returns a daemon of the standby site that has the group main of gateway home,
// and the empty default group of gateway gw2, which serves it.
func withServedVolumes(role api.Role) *fake {
	st := manyGroups(1)
	st.Role = role
	st.Volumes[0].Group = "home-main"
	st.Groups = append(st.Groups, api.Group{Name: api.DefaultGroup, ID: "empty", Replication: "on"})

	g := &st.Groups[0]
	g.ID = servedID
	g.Name = "home-main"
	g.Machine = "home-main"
	if role == api.RoleProvider {
		g.Gateway = &api.GatewayContact{Name: "gw2", Home: "home/main", State: api.GatewayHeard}
		st.Groups[1].Gateway = &api.GatewayContact{Name: "gw2", State: api.GatewayHeard}
		st.Volumes[0].GroupID = servedID
	} else {
		g.ServedFor = "home/main"
	}

	record := api.MachineStatus{Name: "home-main", GroupID: servedID, Away: true, Live: api.MachinePlace{ServedBy: "gw2"}}
	host := api.MachineHost{Gateway: "gw2", Unprotected: []api.UnprotectedVM{{Name: "client"}}}
	return &fake{
		status:   st,
		machines: api.MachineList{Items: []api.MachineStatus{record}, Hosts: []api.MachineHost{host}},
		names:    api.HomeNames{"home-main": {Title: "home/main", InCommands: true}},
	}
}

// Where only volumes are protected, no page or command on it has an internal name, the empty default
// group, or the word "machine". An unprotected VM does not change that, because it may be a host.
func TestSiteOfVolumesShowsNoInternals(t *testing.T) {
	for _, role := range []api.Role{api.RoleProvider, api.RoleGateway} {
		site := newSite(t, withServedVolumes(role))
		expectPage(t, site, "/", "<ul>\n"+`<li><a href="/overview" aria-current="true">Storage</a>`, ">vm0<")

		walk(t, site, "/migrations", func(path, page string) {
			if strings.Contains(page, `"/groups/main"`) || strings.Contains(page, `"/groups/empty"`) {
				t.Errorf("%s at a %s links to the empty default group", path, role)
			}

			if strings.HasSuffix(path, "/migration") { // the fake has a migration even for a served group
				return
			}

			text := tag.ReplaceAllString(labeledTag.ReplaceAllString(page, " $1 "), " ")
			if name := internalName.FindString(text); name != "" {
				t.Errorf("%s at a %s shows %s", path, role, name)
			}

			isForMachines := slices.ContainsFunc(machinePages, func(p string) bool { return strings.HasPrefix(path, p) })
			if found := machineWord.FindAllString(text, -1); len(found) > 0 && !isForMachines {
				t.Errorf("%s at a %s shows %q", path, role, found)
			}
		})
	}
}

// machinePages are the pages with which a site prepares for machines, and those on which the fake
// has a plan that boots some, or disks that were released for one. TestLivePages checks the latter.
var machinePages = []string{
	"/machines", "/protect", "/enroll",
	"/plan-editor", "/recovery/", "/drill", "/move", "/failover",
}

func TestFormGivesAVolumeItsOwnGroup(t *testing.T) {
	site := newSite(t, withServedVolumes(api.RoleGateway))
	for _, from := range []string{"", fromAdoption, fromImport} {
		expectPage(t, site, "/volumes?from="+from, `<option value="" selected>A new group`,
			`<option value="main" data-empty hidden disabled>`, `<select id="standby"`)
	}
	expectPage(t, site, "/volumes?group=main", `<option value="main" selected data-empty>`)
}

// The table of many groups names the volumes of a group that is not named after them.
func TestOverviewNamesTheVolumes(t *testing.T) {
	expectPage(t, newSite(t, &fake{status: manyGroups(cardsMax + 1)}), "/", "gateway-2/main</a> <small>vm2</small>")
}

// Only a gateway with a remote provider has this part. Its ID must differ from those of the layout,
// which get checks.
func TestOverviewShowsTheLink(t *testing.T) {
	f := &fake{status: manyGroups(1)}
	f.status.Link = &api.Link{RoundTripSeconds: 0.06}
	expectPage(t, newSite(t, f), "/", "Link to the provider")
}
