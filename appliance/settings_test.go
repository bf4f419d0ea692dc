package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

func TestIneffectiveSettingsStopNoUpgrade(t *testing.T) {
	good := testConfig(t)
	good.Name = "office"
	bad := good
	bad.Listen = "0.0.0.0:8481"
	if _, err := vetSettings(api.RoleAll, &bad); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a new folder: %v", err)
	}
	s := start(t, api.RoleAll, good)
	if name := s.Status().Node; name != "office" {
		t.Errorf("it is called %q", name)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := vetSettings(api.RoleAll, &bad); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a folder that has started with good settings: %v", err)
	}
	if err := os.Remove(filepath.Join(good.Data, checkedFile)); err != nil {
		t.Fatal(err)
	}
	warnings, err := vetSettings(api.RoleAll, &bad)
	if told := advertised(bad); err != nil || len(warnings) != 1 || told == "" || config.Wildcard(told) {
		t.Errorf("a folder of an earlier version: %q, %v, advertised as %q", warnings, err, told)
	}
}
