package appliance

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/doctor"
)

// Volumes open to everybody are reported in an event, by doctor and on the page. The system listens
// on loopback only, and the test fakes a wildcard address.
func TestOpenVolumesAreTold(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "open", Size: 1 << 20}, {Name: "ruled", Size: 1 << 20}}
	c.VolumeHosts = []string{api.AllHosts}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	if _, err := s.frontends.SetAccess(t.Context(), "ruled", api.Access{Hosts: []api.AccessEntry{{Name: "192.0.2.1"}}}); err != nil {
		t.Fatal(err)
	}

	s.proc.SetAddresses(func(at *api.Addresses) { at.NBDListeners = "0.0.0.0:10809" })
	s.frontends.WarnExposed()

	for where, text := range map[string]string{
		"events": fmt.Sprint(s.proc.EventLog.Since(0)),
		"doctor": fmt.Sprint(doctor.Examine(t.Context(), doctor.Options{Config: c})),
		"pages":  volumePage(t, s, "open") + volumePage(t, s, "ruled"),
	} {
		if !strings.Contains(text, "anyone who can reach 0.0.0.0:10809 may read and write volume open") || strings.Count(text, "may read and write volume") != 1 ||
			!strings.Contains(text, "weir volume access set open") {
			t.Errorf("%s: %s", where, text)
		}
	}
}

// A new volume gets a secret if other computers reach iSCSI, unless its hosts are named. The test
// fakes the wildcard address.
func TestNewVolumesGetASecret(t *testing.T) {
	c, ctx, ok := testConfig(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	image := filepath.Join(t.TempDir(), "image.raw")
	ok(nil, os.WriteFile(image, make([]byte, 1<<20), 0o600))
	expect := func(v api.Volume, users int) {
		t.Helper()
		rules, err := s.frontends.Access(ctx, v.Name)
		if err != nil || len(rules.Users) != users {
			t.Errorf("%s has the rules %+v, want %d users: %v", v.Name, rules, users, err)
		}
	}
	create := func(in api.VolumeCreate, users int) {
		t.Helper()
		in.Size = 1 << 20
		v, err := s.volumes.CreateVolume(ctx, in)
		if err != nil || (v.CHAPSecret != "") != (users > 0) {
			t.Fatalf("%s has the secret %q: %v", in.Name, v.CHAPSecret, err)
		}
		expect(v, users)
	}

	create(api.VolumeCreate{Name: "local"}, 0)
	s.proc.SetAddresses(func(at *api.Addresses) { at.ISCSIListeners = "0.0.0.0:3260" })
	create(api.VolumeCreate{Name: "plain"}, 1)
	create(api.VolumeCreate{Name: "form", Access: &api.VolumeAccess{}}, 1)
	create(api.VolumeCreate{Name: "listed", Access: &api.VolumeAccess{Hosts: []api.AccessEntry{{Name: "192.0.2.1"}}}}, 0)

	imported, err := s.volumes.ImportVolume(ctx, "imported", api.VolumeImport{Source: image}, func(api.Progress) {})
	ok(nil, err)
	expect(imported, 1)
	create(api.VolumeCreate{Name: "adopted", Adopt: image}, 1)
}

func volumePage(t *testing.T, s *System, volume string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.Addresses().Page+"volumes/"+volume, nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer "+s.adminPort.Token)
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}

	b, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// If a huge volume is refused, the error is ErrInvalid and reveals no local path.
func TestHugeVolumesAreRefusedPlainly(t *testing.T) {
	c := testConfig(t)
	c.Volumes, c.Replication = []config.Volume{{Name: "v", Size: 1 << 20}}, false
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	for _, size := range []int64{1 << 50, 1 << 62} {
		_, created := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{
			Name:      fmt.Sprint(size),
			Size:      size,
			BlockSize: 512,
		})
		_, grown := s.volumes.ResizeVolume(t.Context(), "v", size)
		for _, err := range []error{created, grown} {
			if t.Log(err); err != nil && (!errors.Is(err, api.ErrInvalid) || strings.Contains(err.Error(), c.Data)) {
				t.Errorf("%d bytes: %v", size, err)
			}
		}
	}

	if err := s.main().Path.Err(); err != nil {
		t.Error(err)
	}
}
