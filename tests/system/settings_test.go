package system

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// settingCase sets two values, changes one, and finds the other.
type settingCase struct {
	call *calls.Spec
	path string // of the call
	read string // the path that shows the settings; "": path

	both    string // a body that sets two values
	one     string // a body that changes the first value
	command string // a command that changes the first value; "" if there is none

	changed string // the first value in JSON, after one or command
	kept    string // the second value
}

const (
	bothOfRule = `{"retention": {"keep_last": 50, "keep_minutely": 7, "keep_daily": 9, "keep_journal_seconds": 7200}}`
	ofMain     = "/groups/main"
)

var settingCases = []settingCase{
	{
		call: calls.SetRetention.Spec, path: ofMain + "/retention",
		both: bothOfRule, one: `{"retention": {"keep_daily": 90}}`, command: "snapshot retention v --keep-daily 90",
		changed: `"keep_daily":90`, kept: `"keep_minutely":7,"keep_journal_seconds":7200`,
	},
	{
		call: calls.SetRetention.Spec, path: ofMain + "/retention",
		both: bothOfRule, one: `{"retention": {"keep_last": 0}}`, command: "snapshot retention v --keep-last 0",
		changed: `"keep_last":0,"keep_hourly":0,"keep_daily":0`, kept: `"keep_journal_seconds":7200`,
	},
	{
		call: calls.SetRetention.Spec, path: ofMain + "/retention",
		both: bothOfRule, one: `{"retention": {"keep_minutely": 0}}`, command: "snapshot retention v --keep-minutely 0 --yes",
		changed: `"keep_yearly":0,"keep_journal_seconds":7200`, kept: `"keep_last":50`,
	},
	{
		call: calls.SetDefaults.Spec, path: "/cluster/defaults",
		both: bothOfRule, one: `{"retention": {"keep_daily": 90}}`, command: "cluster defaults --keep-daily 90",
		changed: `"keep_daily":90`, kept: `"keep_minutely":7,"keep_journal_seconds":7200`,
	},
	{
		call: calls.SetSchedule.Spec, path: ofMain + "/schedules/nightly", read: ofMain + "/schedules",
		both:    `{"every_seconds": 43200, "at": "02:00", "days": ["mon"], "zone": "UTC", "expire_seconds": 86400}`,
		one:     `{"expire_seconds": 172800}`,
		command: "snapshot schedule set nightly --expire 2d",
		changed: `"expire_seconds":172800`, kept: `"every_seconds":43200,"at":"02:00","days":["mon"],"zone":"UTC"`,
	},
	{
		call: calls.ChangeGroup.Spec, path: ofMain,
		both: `{"limit": {"schedule": "900Mbit", "zone": "UTC"}}`, one: `{"limit": {"schedule": "800Mbit"}}`,
		command: "group limit 800Mbit",
		changed: `"in_force":"800Mbit"`, kept: `"zone":"UTC"`,
	},
	{
		call: calls.SetLimit.Spec, path: "/limit", read: "/status",
		both: `{"schedule": "700Mbit", "zone": "Europe/Vienna"}`, one: `{"schedule": "600Mbit"}`,
		command: "group limit --all 600Mbit",
		changed: `"in_force":"600Mbit"`, kept: `"zone":"Europe/Vienna"`,
	},
	{
		call: calls.ChangeGroup.Spec, path: ofMain,
		both: `{"standby": {"mode": "auto", "except": ["v"]}}`, one: `{"standby": {"mode": "none"}}`,
		command: "group standby none",
		changed: `"mode":"none"`, kept: `"except":["v"]`,
	},
	{
		call: calls.ChangeGroup.Spec, path: ofMain,
		both: `{"weight": 3, "objective_seconds": 600}`, one: `{"weight": 4}`, command: "group weight 4",
		changed: `"weight":4`, kept: `"objective_seconds":600`,
	},
	{
		call: calls.SetGroupMode.Spec, path: ofMain + "/mode", read: ofMain,
		both: `{"mode": "sync", "degrade_after": 30}`, one: `{"mode": "sync"}`, command: "group mode sync",
		changed: `"mode":"sync"`, kept: `"degrade_after":30`,
	},
	{
		call: calls.SetAccess.Spec, path: "/volumes/v/access",
		both: `{"hosts": [{"name": "192.0.2.1"}], "users": [{"name": "ann", "secret": "a long enough secret"}]}`,
		one:  `{"hosts": [{"name": "192.0.2.2"}]}`, command: "volume access set v --host 192.0.2.2",
		changed: `{"name":"192.0.2.2"}`, kept: `"users":[{"name":"ann"}]`,
	},
	{
		call: calls.SetAutopilot.Spec, path: "/cluster/autopilot",
		both: `{"cleanup": true, "grace_seconds": 600}`, one: `{"grace_seconds": 1200}`, command: "cluster autopilot --grace 20m",
		changed: `"grace_seconds":1200`, kept: `"cleanup":true`,
	},
	{
		call: calls.NameSnapshot.Spec, path: ofMain + "/snapshots/first",
		both: `{"name": "first"}`, one: `{"expire_seconds": 86400}`,
		changed: `"expires":`, kept: `"name":"first"`,
	},
	{
		call: calls.SetLock.Spec, path: ofMain + "/lock",
		both: `{"days": 1, "quota_bytes": 1073741824}`, one: `{"quota_bytes": 2147483648}`,
		changed: `"quota_bytes":2147483648`, kept: `"days":1`,
	},
	{
		call: calls.ChangeUser.Spec, path: "/users/ann",
		both: `{"role": "operator", "password": "a long password"}`, one: `{"password": "another long password"}`,
		changed: `"name":"ann"`, kept: `"role":"operator"`,
	},
	{
		call: calls.StartProtection.Spec, path: "/protections/db",
		both: `{"kind": "other", "source": "old", "every_seconds": 77}`, one: `{"kind": "other", "source": "new"}`,
		changed: `"source":"new"`, kept: `"every_seconds":77`,
	},
}

// callsWithoutCase gives the reason for each other call that changes something and has a body.
var callsWithoutCase = map[string]string{
	"it has one setting": "setQuota setMinimumRetention setPackaging setWrites resizeVolume pauseProtection setTimeServers " +
		"setSystemClock changePassword",
	"it replaces a document":             "setMachine setPlan setServiceSettings setSystemNetwork setUp",
	"it adds or removes what it names":   "changeSite grantGroup",
	"its second field locates the first": "setProtectionStandby",
	"the tests of protected machines do": "protectVMs enrollServer",
	"it is a message of a protector":     "reportProtector beginRound abortRound sealRound",
	"it creates something or is an action": "addAlertReceiver silenceAlerts createClone purgeGroup revokeCertificates " +
		"createJoinToken addDisk requestFailback cancelFailback createGroup decideGroup startFailback startMigration " +
		"createSnapshot exportSnapshot thinPoints restoreMachine retireMachine createMoment forcePair initPair removePair " +
		"recoverSystem createToken createUser createVolume chooseDisk moveVolume cutoverVolumes finishMove",
}

func TestEveryCallWithSettingsHasACase(t *testing.T) {
	var known []string
	for _, ids := range callsWithoutCase {
		known = append(known, strings.Fields(ids)...)
	}
	for _, c := range settingCases {
		known = append(known, c.call.ID)
	}

	for _, call := range calls.All() {
		if call.Changes() && call.Body != nil && !slices.Contains(known, call.ID) {
			t.Errorf("add the call %s to settingCases, or to callsWithoutCase with the reason", call.ID)
		}
	}
}

//weir:extra
func TestChangingOneSettingKeepsTheOthers(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	weir(t, ctx, d, "snapshot", "create", "v@first")
	for _, name := range []string{"root", "ann"} {
		callWithJSON(t, ctx, d, http.MethodPost, "/users", `{"name": "`+name+`", "role": "admin", "password": "the first password"}`)
	}

	for _, c := range settingCases {
		check := func(change string) {
			settings := callWithJSON(t, ctx, d, http.MethodGet, cmp.Or(c.read, c.path), "")
			if !strings.Contains(settings, c.changed) || !strings.Contains(settings, c.kept) {
				t.Errorf("%s: after %s, want %s and %s in %s", c.call.ID, change, c.changed, c.kept, settings)
			}
		}

		callWithJSON(t, ctx, d, c.call.Method, c.path, c.both)
		callWithJSON(t, ctx, d, c.call.Method, c.path, c.one)
		check(c.one)

		if c.command != "" {
			callWithJSON(t, ctx, d, c.call.Method, c.path, c.both)
			weir(t, ctx, d, strings.Fields(c.command)...)
			check(c.command)
		}
	}
}

// callWithJSON makes a call as a program in another language would, and returns the compact answer.
func callWithJSON(t *testing.T, ctx context.Context, d *harness.Daemon, method, path, body string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s %s %s: %v", method, path, body, err)
		}
	}

	token, err := os.ReadFile(filepath.Join(d.Data, "run", "token"))
	must(err)
	address := "http://" + strings.TrimPrefix(d.Addresses.Admin, "http://") + calls.Root + path
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	must(err)
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", "application/json")

	response, err := http.DefaultClient.Do(request)
	must(err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	must(err)
	if response.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s %s: %s", method, path, body, answer)
	}

	var compact bytes.Buffer
	must(json.Compact(&compact, answer))
	return compact.String()
}

//weir:extra
func TestDeletionsNeedConfirmation(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	write := func(export string, value byte) {
		if err := dialNBD(t, d, export).WriteAt(bytes.Repeat([]byte{value}, 4096), 0, true); err != nil {
			t.Fatal(err)
		}
	}
	for value := range byte(4) {
		write("v", value+1)
		weir(t, ctx, d, "wait", "v")
	}

	// Each command refuses a rule that deletes points, and one that deletes only the journal.
	const fewerPoints = "--keep-last 1 --keep-minutely 0 --keep-hourly 0 --keep-daily 0"
	for _, command := range []string{"cluster defaults ", "snapshot retention v "} {
		testenv.Until(t, "the journal has points", func() bool {
			return strings.Contains(weir(t, ctx, d, strings.Fields(command+"--keep-journal 0 --dry-run")...), "would remove")
		})
		wants(t, declined(t, ctx, d, 2, strings.Fields(command+"--keep-journal 0")...), "would remove the journal", "add --yes")
		wants(t, declined(t, ctx, d, 2, strings.Fields(command+fewerPoints)...), "would be deleted", "add --yes")
		wants(t, weir(t, ctx, d, strings.Fields(command)...), "120 last, 60 minutely, 24 hourly, 9 daily, a journal of 24 hours")
	}
	wants(t, weir(t, ctx, d, strings.Fields("cluster defaults --yes "+fewerPoints)...), "1 last, a journal of 24 hours")

	// Only a clone that has writes needs the confirmation, which --force does not replace.
	weir(t, ctx, d, "snapshot", "create", "v@s")
	for _, name := range []string{"unused", "used"} {
		weir(t, ctx, d, "snapshot", "serve", "v@s", "--writable", "--name", name)
	}
	write("v@used", 9)
	weir(t, ctx, d, "clone", "delete", "unused")
	wants(t, declined(t, ctx, d, 2, "clone", "delete", "used", "--force"), "written to v@used", "add --yes")
	weir(t, ctx, d, "clone", "delete", "used", "--force", "--yes")
}
