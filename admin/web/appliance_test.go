package web

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noshell"
)

// No page of an appliance offers a command that needs its shell, or the protection of a VM. Where
// advice has such a command, the appliance's way follows it.
func TestPagesOfAnApplianceNeedNoShell(t *testing.T) {
	commands := regexp.MustCompile(`<(pre|code)[^>]*>([^<]+)`)
	subjects := strings.NewReplacer("{group}", "g1", "{volume}", "vm1", "{point}", "9990", "{plan}", "shop")
	shown := 0
	for _, role := range []api.Role{api.RoleGateway, api.RoleProvider} {
		for _, groups := range []int{0, 3} {
			st := manyGroups(groups)
			st.Role = role
			st.Appliance = true
			st.Addresses.Provider = "p1:8481"
			st.Alerts = []api.Alert{{Rule: api.FaultMajority, Action: api.Step("run", "weir provider recover --force", "weir cluster transfer")}}

			site := newSite(t, &fake{status: st, events: []api.Event{{Seq: 1, Text: api.Step("for the list, run", "weir doctor")}}})
			for _, p := range new(Site).allPages() {
				if p.nav == "system" || p.nav == "manual" {
					continue
				}

				body := get(t, site, subjects.Replace(p.path)).Body.String()
				for _, m := range commands.FindAllStringSubmatch(body, -1) {
					command := html.UnescapeString(m[2])
					shown++
					unexplained := m[1] == "pre" && noshell.IsRemote(command) && !strings.Contains(body, noshell.CommandsPath)
					if unexplained || noshell.WayOf(command).Text != "" {
						t.Errorf("%s at a %s shows %q", p.path, role, command)
					}
				}

				for _, command := range []string{"weir doctor", "weir provider recover --force"} {
					if strings.Count(body, command) != strings.Count(html.UnescapeString(body), noshell.WayOf(command).Text) {
						t.Errorf("%s at a %s does not show %q together with its alternative", p.path, role, command)
					}
				}

				for _, text := range []string{"Protect a VM", "VMs on this host", "Select VMs", "journalctl", "/var/lib/images"} {
					if strings.Contains(body, text) {
						t.Errorf("%s at a %s has %q", p.path, role, text)
					}
				}
			}
		}
	}

	if shown == 0 {
		t.Error("no command was found")
	}
}

func TestSystemPageIsForAdminsOfAnAppliance(t *testing.T) {
	for _, c := range []struct {
		appliance bool
		role      Role
		want      int
	}{{true, RoleOperator, http.StatusForbidden}, {false, RoleAdmin, http.StatusNotImplemented}} {
		w := get(t, newSite(t, &fake{status: api.Status{Appliance: c.appliance}, viewer: Viewer{Role: c.role}}), "/system")
		if w.Code != c.want || strings.Contains(w.Body.String(), `href="/system"`) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
