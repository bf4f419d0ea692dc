package calls

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestEmptyValuesRemoveSettingsOfAVM(t *testing.T) {
	for body, want := range map[string]api.VMProtect{
		`{"name": "web"}`: {Name: "web"},
		`{"name": "web", "exclude": null, "freeze": null}`:  {Name: "web"},
		`{"name": "web", "exclude": ""}`:                    {Name: "web", Exclude: api.ExcludeNone},
		`{"name": "web", "freeze": false}`:                  {Name: "web", NoFreeze: true},
		`{"name": "web", "scratch_limit_bytes": 0}`:         {Name: "web", ScratchLimit: api.NoScratchLimit},
		`{"name": "web", "exclude": "vdb", "freeze": true}`: {Name: "web", Exclude: "vdb", Freeze: true},
		`{"all": true, "exclude": ""}`:                      {All: true},
	} {
		got, err := ProtectVMs.Decode(Request{Body: []byte(body)})
		if err != nil || got != (With[api.VMProtect]{Body: want}) {
			t.Errorf("%s: got %+v (%v), want %+v", body, got, err, want)
		}
	}
}
