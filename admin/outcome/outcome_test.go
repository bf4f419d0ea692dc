package outcome

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// example is a call that has returned no error, and what the form must say about it.
type example struct {
	in     string // the JSON body
	result string // JSON; "" if the call's State has stayed the same
	mark   Mark
	text   string // a part of the text, or of the link's path
}

var (
	sameSetting = example{mark: Unchanged, text: "Nothing was changed"}
	failedRun   = []example{{result: `{"kind":"drill","result":"failed"}`, mark: Failed, text: "has failed"}}
	failedDisk  = []example{
		{result: `{"state":"failed","error":"no space"}`, mark: Warning, text: "no space"},
		{result: `{"state":"clean","place":"/a.img"}`, mark: OK, text: "has the standby disk /a.img. It is up to date"},
	}
	heldCutover  = []example{{result: `{"state":"fenced","error":"the hook failed"}`, mark: Warning, text: "not finished"}}
	failedChange = []example{
		{result: `{"state":"failed","error":"no route"}`, mark: Failed, text: "no route"},
		{result: `{"state":"running"}`, mark: Begun},
	}
	partFailback = []example{{result: `{"machines":[{"name":"db","left_out":"no room"}]}`, mark: Warning, text: "db"}}
)

// examples has the calls that can partly fail or change nothing, without returning an error.
var examples = map[string][]example{
	"testAlerts": {
		{result: `{"receivers":[{"name":"a"},{"name":"b"}]}`, mark: OK, text: "accepted by a and b"},
		{result: `{"receivers":[{"name":"a"},{"name":"b","error":"it answered 500"}]}`, mark: Warning, text: "b has failed: it answered 500"},
		{result: `{"receivers":[{"name":"b","error":"it answered 500"}]}`, mark: Failed, text: "No receiver"},
	},
	"revert": {
		{result: `{"to":{"group":"g"},"before":"before-revert-7","volumes":[{"name":"v"}]}`, mark: OK, text: "/groups/g/restore?point=before-revert-7&volume=v"},
		{result: `{"volumes":[{"name":"v"}]}`, mark: OK, text: "cannot be undone"},
		{result: `{"discarded_snapshots":["noon"]}`, mark: Warning, text: "are lost: noon"},
		{result: `{"before":"b","uncommitted":true}`, mark: Warning, text: "do not have the revert yet"},
	},
	"createSnapshot": {
		{result: `{"group":"g","name":"myFiles.1"}`, mark: OK, text: "/groups/g/points/myFiles.1"},
		{result: `{"name":"s","expires":"2030-01-02T12:00:00Z"}`, mark: OK, text: "It expires at 2030"},
		{result: `{"name":"s","stalled":true}`, mark: Warning, text: "cannot be read"},
	},
	"scrub": {
		{result: `{"sound":true}`, mark: OK, text: "sound"},
		{result: `{"nodes":[{"node":"p1"},{"node":"p2","error":"unreachable"}]}`, mark: Failed, text: "p2 was not read"},
		{result: `{"volumes":[{"volume":"v","lost_bytes":4096}]}`, mark: Failed, text: "4.0 KiB of volume v"},
	},
	"verify": {
		{result: `{"volumes":[{"volume":"a","equal":true},{"volume":"b"}]}`, mark: Failed, text: "everything.\n– volume b differs"},
		{result: `{"equal":true}`, mark: Unchanged, text: "nothing to verify"},
	},
	"failoverGroups": {
		{result: `{"items":[{"name":"a","state":"done"},{"name":"b","state":"fenced"}]}`, mark: Warning, text: "b is not finished"},
		{result: `{"items":[{"served":{"warnings":["no host may attach"]}}]}`, mark: Warning, text: "no host may attach"},
		{result: `{"items":[]}`, mark: Unchanged},
	},
	"cutoverVolumes": {
		{result: `{"groups":[{"name":"gw2/a","served":{"gateway":"gw2","home":"gw1/a"}}]}`, mark: OK, text: "gw2 serves the volumes of gw1/a"},
		{result: `{"groups":[{"served":{}}],"notes":["gw1/b is left out"]}`, mark: Warning, text: "gw1/b is left out"},
	},
	"finishMove": {
		{result: `{"groups":[{}],"revoked":true,"leftovers":[{"volume":"a","path":"/a.img"}]}`, mark: OK, text: "volume a: /a.img"},
		{result: `{"groups":[{}],"remains":"it still has b"}`, mark: OK, text: "not revoked, because it still has b"},
		{result: `{"groups":[{}],"notes":["gw1 keeps its copy"]}`, mark: Warning, text: "keeps its copy"},
		{result: `{"revoked":true}`, mark: Unchanged},
	},
	"restoreMachine": {
		{result: `{"domain":"web","compare_later":true}`, mark: OK, text: "still being compared with the point. It is not running"},
		{result: `{"untracked":["vda"]}`, mark: Warning, text: "vda"},
	},
	"setLock": {
		{in: `{"dry_run":true}`, result: `{"days":3}`, mark: Unchanged, text: "only an estimate"},
		{in: `{"dry_run":true}`, result: `{"refusal":"no quota"}`, mark: Warning, text: "no quota"},
		{result: `{"days":3,"room":{"advised_bytes":1024}}`, mark: Warning, text: "may not last"},
	},
	"moveVolume": {
		{result: `{}`, mark: Unchanged, text: "already in group"},
		{result: `{"from":"g","warnings":["a disk stays behind"]}`, mark: Warning, text: "stays behind"},
	},
	"setQuota":     {sameSetting, {result: `{"quota_bytes":1,"held_bytes":2}`, mark: Warning, text: "replication pauses"}},
	"setGroupMode": {sameSetting, {result: `{"mode":"sync","degraded":true}`, mark: Warning, text: "do not wait"}},

	"resizeVolume":   {sameSetting},
	"setWrites":      {sameSetting},
	"setPackaging":   {sameSetting},
	"setTimeServers": {sameSetting},

	"nameSnapshot": {{result: `{"damaged":true}`, mark: Warning, text: "damaged"}},
	"createMoment": {{result: `{"points":[{},{"lost":true}]}`, mark: Warning, text: "cannot be read"}},
	"setSchedule":  {{result: `{"error":"the hook failed"}`, mark: Warning, text: "the hook failed"}},
	"createClone":  {{result: `{"error":"no space"}`, mark: Warning, text: "no space"}},
	"setRetention": {{result: `{"drops":[{}],"unlisted":31}`, mark: OK, text: "deletes 32 recovery points"}},
	"setDefaults":  {{result: `{"drops":2}`, mark: OK, text: "deletes 2 recovery points"}},
	"setAccess":    {{result: `{"warning":"NBD needs no secret"}`, mark: Warning, text: "needs no secret"}},
	"setLimit":     {{result: `{"local":true,"limit":{}}`, mark: Warning, text: "does not apply"}},
	"forgetHosts":  {{result: `{"hosts":[]}`, mark: Unchanged}},
	"protectVMs":   {{result: `{"skipped":[{"name":"db","reason":"it is off","failed":true}]}`, mark: Warning, text: "db is not protected"}},
	"setPlan":      {{result: `{"readiness":{"problems":["no bridge"]}}`, mark: Warning, text: "not ready"}},
	"checkPlan":    {{result: `{"readiness":{"problems":["no bridge"],"cause":"no bridge"}}`, mark: Failed, text: "no bridge"}},
	"stopRun":      {{result: `{"error":"a clone remains"}`, mark: Warning, text: "a clone remains"}},
	"cancelJob":    {{result: `{"state":"done"}`, mark: Warning, text: "already ended"}},
	"changeSite":   {{in: `{"name":"s"}`, result: `{"items":[{"name":"s","gateways":["gw2"]}]}`, mark: OK, text: "has no node"}},
	"verifyPair":   {{result: `{"differ":["a/log"]}`, mark: Failed, text: "a/log"}},
	"growDataDisk": {{result: `{"error":"no size"}`, mark: Warning, text: "no size"}},

	"addDisk": failedDisk, "chooseDisk": failedDisk,
	"drill": failedRun, "failoverPlan": failedRun, "cutoverPlan": failedRun,
	"startMigration": heldCutover, "cutover": heldCutover, "abortMigration": heldCutover, "closeMigration": heldCutover,
	"requestFailback": partFailback, "cancelFailback": partFailback,
	"restartSystem": failedChange, "recoverSystem": failedChange, "setSystemNetwork": failedChange, "setServiceSettings": failedChange,
}

// allOrNothing has the other calls with a result: each does all that it was asked, or returns an
// error.
var allOrNothing = strings.Fields(`addAlertReceiver assembleSnapshot changeGroup changeUser createGroup createJoinToken
	createToken createUser createVolume enrollServer exportSnapshot forcePair importVolume initPair installUpdate removeNode
	removePair replaceNode retireMachine rollBackSystem setSystemClock stopProtection switchPair`)

var (
	formCall   = regexp.MustCompile(`data-(?:call="([A-Z]+) |upload=")/api/v1([^"]*)"( data-job)?`)
	parameters = regexp.MustCompile(`\{\{[^}]*\}\}|\{[a-z]+\}`)
)

// formCalls returns the calls of all forms in the console's templates.
func formCalls(t *testing.T) map[string]*calls.Spec {
	files, err := filepath.Glob("../web/templates/*.html")
	if err != nil {
		t.Fatal(err)
	}

	found := map[string]*calls.Spec{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		forms := formCall.FindAllStringSubmatch(string(text), -1)
		if len(forms) != strings.Count(string(text), "data-call=")+strings.Count(string(text), "data-upload=") {
			t.Errorf("%s has a form whose call cannot be read", file)
		}
		if strings.Contains(string(text), "data-done") {
			t.Errorf("%s has a fixed sentence of success", file)
		}

		for _, form := range forms {
			i := slices.IndexFunc(calls.All(), func(c *calls.Spec) bool {
				sameMethod := c.Method == form[1] || (form[1] == "" && c.Upload)
				return sameMethod && parameters.ReplaceAllString(c.Path, "*") == parameters.ReplaceAllString(form[2], "*")
			})
			if i < 0 {
				t.Errorf("%s: no call matches %s", file, form[0])
				continue
			}
			found[calls.All()[i].ID] = calls.All()[i]
		}
	}

	return found
}

// describe returns the outcome of an example in the way that the dispatcher gets it.
func describe(t *testing.T, call *calls.Spec, e example) Outcome {
	if call.Long {
		return OfJob(api.Job{Kind: call.ID, State: api.JobDone, Result: json.RawMessage(e.result)})
	}

	decode := func(text string, into reflect.Value) {
		if text == "" {
			return
		}
		d := json.NewDecoder(strings.NewReader(text))
		d.DisallowUnknownFields()
		if err := d.Decode(into.Addr().Interface()); err != nil {
			t.Fatalf("%s: %s: %v", call.ID, text, err)
		}
	}

	in := reflect.New(call.In).Elem()
	decode(e.in, in.FieldByName("Body"))
	if call.Out == nil {
		return Of(call, in.Interface(), nil, false)
	}

	out := reflect.New(call.Out).Elem()
	decode(e.result, out)
	return Of(call, in.Interface(), out.Interface(), e.result == "")
}

func TestEveryFormSaysWhatItsCallHasDone(t *testing.T) {
	forms := formCalls(t)
	for id, call := range forms {
		if o := describe(t, call, example{result: "{}"}); o.Text == "" || strings.Contains(o.Text, "%!") {
			t.Errorf("a form calls %s, whose result is described as %q", id, o.Text)
		}
		if call.Out != nil && examples[id] == nil && !slices.Contains(allOrNothing, id) {
			t.Errorf("a form calls %s: add it to examples or to allOrNothing", id)
		}

		for _, e := range examples[id] {
			if o := describe(t, call, e); o.Mark != e.mark || !strings.Contains(o.Text+" "+o.Link.Path, e.text) {
				t.Errorf("%s with the result %s: %+v, want %s and %q", id, e.result, o, e.mark, e.text)
			}
		}
	}

	for id := range describers {
		if forms[id] == nil {
			t.Errorf("no form calls %s", id)
		}
	}
	for id := range examples {
		if forms[id] == nil {
			t.Errorf("the examples of %s were not used", id)
		}
	}
}

func TestJobWithoutResultHasNoOutcome(t *testing.T) {
	for _, job := range []api.Job{
		{Kind: "scrub", State: api.JobFailed, Result: json.RawMessage(`{"sound":true}`)},
		{Kind: "scrub", State: api.JobDone}, // as a viewer gets it
	} {
		if o := OfJob(job); o != (Outcome{}) {
			t.Errorf("%+v: %+v", job, o)
		}
	}
}
