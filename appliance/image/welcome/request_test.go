package welcome

import (
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestSetupRequestAsPowerShellSavesIt(t *testing.T) {
	want := api.SetupRequest{Role: api.ApplianceTrial, Cards: []api.NetworkCard{{Name: "eth0", DNS: []string{"192.0.2.1"}}}}
	for _, text := range []string{
		`{"role": "trial", "cards": [{"name": "eth0", "dns": ["192.0.2.1"]}]}`,
		"\ufeff" + `{"role": "trial", "cards":` + "\r\n" + `{"name": "eth0", "dns": "192.0.2.1"}}`,
	} {
		if got, err := parseSetupRequest([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is read as %+v: %v", text, got, err)
		}
	}

	for _, text := range []string{`{"rol": "trial"}`, `{"cards": {"nam": "eth0"}}`, `{"cards": {"dns": 1}}`} {
		if _, err := parseSetupRequest([]byte(text)); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
