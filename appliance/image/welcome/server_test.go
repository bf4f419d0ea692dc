package welcome

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/image/firstboot"
)

// machine records the settings that it was set up with.
type machine struct {
	got *firstboot.Settings
	err error
}

func (m *machine) UnconfiguredReason() string { return "nobody has set it up" }
func (m *machine) Disks() []firstboot.Disk {
	return []firstboot.Disk{{Name: "vdb"}, {Name: "vda", Reason: "it has partitions"}}
}
func (m *machine) Configure(_ context.Context, s firstboot.Settings) ([]string, error) {
	if m.err != nil {
		return nil, m.err
	}
	m.got = &s
	return []string{"up"}, nil
}

func send(t *testing.T, s *Server, method, target, auth, body string) (int, string) {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	if strings.HasPrefix(body, "token=") {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if auth != "" {
		r.Header.Set("Authorization", auth)
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	b, err := io.ReadAll(w.Result().Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.Code, string(b)
}

// TestForm fills the form in as a browser does.
func TestForm(t *testing.T) {
	m := &machine{}
	s := New(m)
	if code, text := send(t, s, "GET", "/", "", ""); code != http.StatusUnauthorized || strings.Contains(text, "vdb") {
		t.Errorf("without the token: %d %s", code, text)
	}
	code, text := send(t, s, "GET", "/?token="+s.Token, "", "")
	if code != http.StatusOK || !strings.Contains(text, "nobody has set it up") || !strings.Contains(text, "vdb: empty") || !strings.Contains(text, "vda: it has partitions") {
		t.Errorf("the form: %d %s", code, text)
	}
	form := url.Values{"hostname": {"gw"}, "address": {"10.0.0.5/24"}, "gateway": {"10.0.0.1"}, "dns": {"10.0.0.1 10.0.0.2"}, "format": {"yes"}, "roles": {firstboot.DefaultRoles}}
	if code, _ := send(t, s, "POST", "/", "", "token=guess&"+form.Encode()); code != http.StatusUnauthorized || m.got != nil {
		t.Errorf("a guessed token: %d, %+v", code, m.got)
	}
	form.Set("roles", "nothing: {}")
	if code, text := send(t, s, "POST", "/", "", "token="+s.Token+"&"+form.Encode()); code != http.StatusUnprocessableEntity || !strings.Contains(text, "must be one of up, gateway, provider") ||
		!strings.Contains(text, `value="10.0.0.5/24"`) || !strings.Contains(text, `value="10.0.0.1 10.0.0.2"`) || !strings.Contains(text, `value="yes" checked`) {
		t.Errorf("an unknown role: %d %s", code, text)
	}
	form.Set("roles", firstboot.DefaultRoles)
	if code, text := send(t, s, "POST", "/", "", "token="+s.Token+"&"+form.Encode()); code != http.StatusOK || !strings.Contains(text, "set up as up") {
		t.Fatalf("set up: %d %s", code, text)
	}
	if g := m.got; g.Hostname != "gw" || g.Network.Address != "10.0.0.5/24" || len(g.Network.DNS) != 2 || !g.FormatDataDisk {
		t.Errorf("set up with %+v", g)
	}
	if roles := <-s.Done(); !slices.Equal(roles, []string{"up"}) {
		t.Errorf("roles %v", roles)
	}
}

// TestAPI sets up the appliance with a body in the format of a seed's user-data.
func TestAPI(t *testing.T) {
	m := &machine{}
	s := New(m)
	const body = "hostname: gw\nweir: {format_data_disk: true, roles: {up: {nbd: \"0.0.0.0:10809\"}}}"
	for _, auth := range []string{"", "Bearer guess", "Basic " + s.Token} {
		if code, _ := send(t, s, "POST", "/api/v1/appliance", auth, body); code != http.StatusUnauthorized || m.got != nil {
			t.Errorf("%q: %d", auth, code)
		}
	}
	if code, text := send(t, s, "GET", "/api/v1/appliance", "Bearer "+s.Token, ""); code != http.StatusOK || !strings.Contains(text, `"name":"vdb"`) {
		t.Errorf("state: %d %s", code, text)
	}
	m.err = errors.Join(firstboot.ErrNoDisk, errors.New("two are empty"))
	if code, text := send(t, s, "POST", "/api/v1/appliance", "Bearer "+s.Token, body); code != http.StatusUnprocessableEntity || !strings.Contains(text, "two are empty") {
		t.Errorf("no disk: %d %s", code, text)
	}
	m.err = firstboot.ErrIsSetUp
	if code, _ := send(t, s, "POST", "/api/v1/appliance", "Bearer "+s.Token, body); code != http.StatusConflict {
		t.Errorf("set up already: %d", code)
	}
	if code, _ := send(t, s, "POST", "/api/v1/appliance", "Bearer "+s.Token, "weir: 5"); code != http.StatusUnprocessableEntity {
		t.Errorf("no settings: %d", code)
	}
	m.err = nil
	if code, text := send(t, s, "POST", "/api/v1/appliance", "Bearer "+s.Token, body); code != http.StatusOK || m.got.Hostname != "gw" {
		t.Errorf("set up: %d %s", code, text)
	}
}
