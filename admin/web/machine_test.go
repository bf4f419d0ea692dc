package web

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestMachinePage(t *testing.T) {
	f := withMachines(api.RoleGateway, 2)
	f.status.Volumes = append(f.status.Volumes, api.Volume{Name: "web0-nvram", Group: "web0"})
	f.machines.Items[0].Power, f.machines.Items[0].VMName = api.PowerOff, "shop"
	site := newSite(t, f)
	expectPage(t, site, "/machines/web0", "<h1>web0 (VM shop)", "Shut off", "1.0 TiB", "1 disk<", `"/machines/g0/restore"`, "!Review retirement")
	expectPage(t, site, "/machines/web0/restore", "<h1>Restore web0 (VM shop)", "/machines/g0/files?", "Create clone", "Review restore", "!Revert")
	expectPage(t, site, "/machines/g0/restore/review", `name="point" value="10000"`)
	expectPage(t, site, "/machines/g0/files", "as of 15 Nov 2023 15:53:20 CET", "/machines/g0/files?point=10000&amp;time=2023-11-15T14%3A53%3A20Z&amp;volume=vm1&amp;path=", "/snapshots/10000/file?")
}

func TestMachineAtTheStandbySite(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	f.status.Situation = &api.Situation{
		Stage:    api.SiteFailedOver,
		Level:    "warning",
		Text:     "It was failed over.",
		Machines: []string{"web0"},
	}

	f.machines.Hosts = append(f.machines.Hosts, api.MachineHost{Gateway: "dr", Page: "https://dr:8482/"})
	m, site := &f.machines.Items[0], newSite(t, f)
	m.Away = true
	expectPage(t, site, "/machines/web0", "It was failed over.")
	expectPage(t, site, "/machines/web0/restore", "Browse files", "!restore-there")
	m.Protector, m.Group = "dr", "dr/web0"
	expectPage(t, site, "/machines/web0/restore", "restore-there", "https://dr:8482/machines/g0")
}

func TestRetiring(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	site := newSite(t, f)
	expectPage(t, site, "/machines/web0", "Review retirement")
	expectPage(t, site, "/machines/web0/restore", "Run drill")
	expectPage(t, site, "/machines/g0/retire", "deleted on 14 Nov 2023", "/machines/g0/retirement", `value="7"`, `data-confirm="web0"`)
	expectPage(t, site, "/machines/g0/retire?keep_days=0", "deleted at once", `value="0"`)
	expectPage(t, site, "/machines/g0/retire?keep_days=-1", "not a whole number")
	f.machines.Items[0].State, f.machines.Items[0].FreeAt = api.MachineRetired, time.Now()
	expectPage(t, site, "/machines/web0", "Cancel retirement", "!Review retirement", "!Fail over this")
	expectPage(t, site, "/machines/web0/restore", "Browse files", "!Run drill")
}

func TestDefaultsAndReport(t *testing.T) {
	const review = "/settings/defaults?retention.keep_last=0&retention.keep_minutely=0&retention.keep_hourly=0&retention.keep_daily=7&" +
		"retention.keep_weekly=4&retention.keep_monthly=0&retention.keep_yearly=0&retention.keep_journal_seconds=0&standby_directory="
	site := newSite(t, withMachines(api.RoleProvider, 1))
	expectPage(t, site, "/settings", `value="10"`, `value="/srv/standby"`, "Review defaults", `name="report"`)
	expectPage(t, site, review+"/srv/standby", "7 daily, 4 weekly", "12 recovery points will be deleted", `keep_daily" value="7"`, "!standby_directory")
	expectPage(t, site, review+"/new", `name="standby_directory" value="/new"`)
	expectPage(t, site, strings.Replace(review, "seconds=0", "seconds=", 1), "the journal must have", "!Save defaults")
	expectPage(t, site, strings.Replace(review, "daily=7", "daily=", 1), "is not a whole number", "!Save defaults")
	expectPage(t, site, "/report", "web0", "up to 12s", "3.0 GiB", "12 days")
	expectPage(t, newSite(t, withMachines(api.RoleGateway, 1)), "/settings", "10 last", "!Review defaults")
}
