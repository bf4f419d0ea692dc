package system

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/tests/harness/updatetest"
	"github.com/weirstor/weir/tests/testenv"
)

// says waits until the console output after the first n bytes matches want, and returns the
// submatches.
func (m *machine) says(t *testing.T, ctx context.Context, n int, want string) []string {
	t.Helper()
	r := regexp.MustCompile(want)
	var found []string
	waits(t, ctx, "the console shows "+want, func() error {
		out := m.console()
		if found = r.FindStringSubmatch(out[min(n, len(out)):]); found == nil {
			return fmt.Errorf("it shows:\n%s", out)
		}
		return nil
	})
	return found
}

// types enters the first line at the console prompt, and each further line after its own prompt
// appears.
func (m *machine) types(t *testing.T, ctx context.Context, first string, prompted ...string) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(m.dir, "serial.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()

	go func() { _, _ = io.Copy(io.Discard, conn) }() // the output is also in the log
	seen := len(m.console())

	enter := func(line string) {
		t.Helper()
		if _, err := conn.Write([]byte(line + "\r")); err != nil {
			t.Fatal(err)
		}
	}

	tick := time.NewTicker(3 * time.Second)
	defer tick.Stop()

	for !strings.Contains(m.console()[seen:], "weir> ") { // input is lost until the console has started
		enter("")
		select {
		case <-ctx.Done():
			t.Fatalf("no prompt: %s", m.console())
		case <-tick.C:
		}
	}

	for _, p := range append([]string{first}, prompted...) {
		prompt, line, asked := strings.Cut(p, "|")
		if !asked {
			prompt, line = "", p
		}
		if prompt != "" {
			m.says(t, ctx, seen, prompt)
		}
		seen = len(m.console())
		enter(line)
	}

	m.says(t, ctx, seen, "\n") // the echo shows that the port received the line
}

// posts sends settings to the first-boot setup page, which must present the certificate whose
// fingerprint is on the console.
func posts(t *testing.T, ctx context.Context, address, token, print, body string) (int, string) {
	t.Helper()
	c := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if sum := sha256.Sum256(s.PeerCertificates[0].Raw); hex.EncodeToString(sum[:]) != print {
				return errors.New("another certificate than the console says")
			}
			return nil
		},
	}}}
	defer c.CloseIdleConnections()

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+"/api/v1/appliance", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// TestApplianceByHand sets up an appliance with a browser's requests, installs a signed update from
// an attached disk, and rolls back. It then forces an unsigned, older update that does not start.
// Each time, the appliance must come up unaided with its settings and data.
//
//weir:full-only
func TestApplianceByHand(t *testing.T) {
	image := applianceImage(t)
	ctx := testContext(t, 80*time.Minute) // six boots, each taking minutes on a busy machine
	key := filepath.Join(t.TempDir(), "key")
	public, err := slots.NewKey(key)
	if err != nil {
		t.Fatal(err)
	}

	frontend, page := testenv.Address(t), testenv.Address(t)
	m := newMachine(t, image, map[int]string{10809: frontend, 8480: page})
	m.keeps, m.reboots, m.disks = true, true, []string{updatetest.Relabel(t, filepath.Dir(image), "9.0.1", key, nil)}
	m.boot(t, ctx)
	link := m.says(t, ctx, 0, `set up at https://[0-9.]+:8480/\?token=([A-Z2-9]+)`)
	print := m.says(t, ctx, 0, `certificate SHA-256\s+([0-9a-f]{64})`)[1]
	own := m.says(t, ctx, 0, `Weir appliance ([0-9.]+)`)[1]

	settings := "hostname: by-hand\nweir:\n  update_keys: [\"" + public.String() + "\"]\n  roles:\n    up: {nbd: \"0.0.0.0:10809\", admin: \"0.0.0.0:8480\", volume_hosts: all, volumes: [{name: v, size: 32M}]}\n"
	if code, text := posts(t, ctx, page, "guess", print, settings); code != http.StatusUnauthorized {
		t.Errorf("a guessed token: %d %s", code, text)
	}
	if code, text := posts(t, ctx, page, link[1], print, settings); code != http.StatusUnprocessableEntity || !strings.Contains(text, "confirm that it may be formatted") {
		t.Errorf("nobody agreed to format: %d %s", code, text)
	}
	if code, text := posts(t, ctx, page, link[1], print, strings.Replace(settings, "roles:", "format_data_disk: true\n  roles:", 1)); code != http.StatusOK {
		t.Fatalf("set up: %d %s", code, text)
	}

	c := m.dial(t, ctx, frontend, "v")
	want := pattern(3, 1<<20)
	if err := errors.Join(c.WriteAt(want, 4<<20, true), c.Close()); err != nil {
		t.Fatal(err)
	}

	m.says(t, ctx, 0, "there is no user yet; type w")

	n := len(m.console())
	m.types(t, ctx, "u")
	m.says(t, ctx, n, `version 9\.0\.1 has started and is now the current one`)
	m.holds(t, ctx, frontend, want)
	t.Log("updated to version 9.0.1, which came up and holds what was written")

	n = len(m.console())
	m.types(t, ctx, "b", `\[yes/no\] |yes`)
	m.says(t, ctx, n, "previous version: "+own)
	m.says(t, ctx, n, "Weir appliance "+own+"[^,0-9]")
	m.holds(t, ctx, frontend, want)
	t.Logf("back at version %s", own)

	m.cut()
	m.disks = []string{updatetest.Relabel(t, filepath.Dir(image), "9.0.0", "", map[string][]byte{"root.squashfs": make([]byte, 1<<20)})}
	m.boot(t, ctx)
	m.holds(t, ctx, frontend, want)
	m.types(t, ctx, "u", "to install it anyway: |no")
	m.says(t, ctx, 0, "not done: the update file is not signed by a key that this appliance trusts")
	m.types(t, ctx, "u", "Type unsigned to install it anyway: |unsigned", "Type older to install it anyway: |older")
	m.says(t, ctx, 0, `version 9\.0\.0 is on trial; the one before is started again`)
	n = len(m.console())
	m.says(t, ctx, n, "Weir appliance "+own)
	m.holds(t, ctx, frontend, want)
	t.Logf("version 9.0.0 does not start, and %s does again", own)
}

// holds checks that the volume contains want.
func (m *machine) holds(t *testing.T, ctx context.Context, frontend string, want []byte) {
	t.Helper()
	c := m.dial(t, ctx, frontend, "v")
	got := make([]byte, len(want))
	if err := errors.Join(c.ReadAt(got, 4<<20), c.Close()); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("what was written is not there: %v; console:\n%s", err, m.console())
	}
}
