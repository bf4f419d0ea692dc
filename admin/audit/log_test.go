package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, dir string) *Log {
	t.Helper()
	at := time.Unix(1_800_000_000, 0).UTC()
	l, err := Open(durable.Files{}, dir, func() time.Time { at = at.Add(time.Second); return at })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func note(t *testing.T, l *Log, who, action string, status int) uint64 {
	t.Helper()
	seq, err := l.Begin(api.AuditEntry{
		Who:    who,
		Action: action,
		Target: "/" + action,
		Before: json.RawMessage(`{"n":1}`),
	})
	if err == nil && status != 0 {
		err = l.End(seq, status, "", json.RawMessage(`{"n":2}`))
	}
	if err != nil {
		t.Fatal(err)
	}
	return seq
}

func query(t *testing.T, l *Log, f Filter, limit int) (out string, more bool, damaged int) {
	t.Helper()
	list, more, damaged, err := l.Query(f, limit)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		out += fmt.Sprintf("%d %s %s %d; ", e.Seq, e.Who, e.Action, e.Status)
	}
	return out, more, damaged
}

func TestQuery(t *testing.T) {
	l := open(t, t.TempDir())
	note(t, l, "adam", "createVolume", 201)
	note(t, l, "eve", "deleteVolume", 409)

	seq, err := l.Begin(api.AuditEntry{Who: "eve", Action: "scrub"})
	if err != nil {
		t.Fatal(err)
	}

	note(t, l, "adam", "createVolume", 201)
	if err := l.End(seq, 200, "", nil); err != nil {
		t.Fatal(err)
	}

	note(t, l, "adam", "createUser", 0)

	for name, tc := range map[string]struct {
		f    Filter
		want string
	}{
		"all":    {Filter{}, "5 adam createUser 0; 4 adam createVolume 201; 3 eve scrub 200; 2 eve deleteVolume 409; 1 adam createVolume 201; "},
		"who":    {Filter{Who: "eve"}, "3 eve scrub 200; 2 eve deleteVolume 409; "},
		"action": {Filter{Action: "createVolume"}, "4 adam createVolume 201; 1 adam createVolume 201; "},
		"target": {Filter{Target: "delete"}, "2 eve deleteVolume 409; "},
		"failed": {Filter{Failed: true}, "5 adam createUser 0; 2 eve deleteVolume 409; "},
		"page":   {Filter{Before: 3}, "2 eve deleteVolume 409; 1 adam createVolume 201; "},
		"since":  {Filter{Since: time.Unix(1_800_000_000+6, 0)}, "5 adam createUser 0; 4 adam createVolume 201; "},
		"until":  {Filter{Until: time.Unix(1_800_000_000+3, 0)}, "1 adam createVolume 201; "},
	} {
		if got, more, damaged := query(t, l, tc.f, 10); got != tc.want || more || damaged != 0 {
			t.Errorf("%s: %s, more %v, damaged %d; want %s", name, got, more, damaged, tc.want)
		}
	}

	if got, more, _ := query(t, l, Filter{}, 2); got != "5 adam createUser 0; 4 adam createVolume 201; " || !more {
		t.Errorf("a page of two: %s, more %v", got, more)
	}
}

// However a crash truncates the file, every complete line survives and the log continues after it.
func TestEveryPrefix(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	for i := range 2 {
		note(t, l, "adam", fmt.Sprint("a", i), 200)
	}

	if err := l.Close(); err != nil {
		t.Fatal(err)
	}

	name := fmt.Sprintf("%020d.log", 1)
	whole, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}

	for n := range len(whole) + 1 {
		edge := n == 0 || n == len(whole) || strings.Contains(string(whole[max(0, n-2):min(n+1, len(whole))]), "\n")
		for _, rest := range []string{"", "\x00\x00", "00000000 {}\n"} {
			if !edge && (n%13 != 0 || rest != "") {
				continue
			}

			cut := t.TempDir()
			if err := os.WriteFile(filepath.Join(cut, name), append(whole[:n:n], rest...), 0o600); err != nil {
				t.Fatal(err)
			}

			l := open(t, cut)
			begun := strings.Count(string(whole[:strings.LastIndexByte(string(whole[:n]), '\n')+1]), `"begin"`)
			list, _, damaged, err := l.Query(Filter{}, 10)
			if err != nil || len(list) != begun || damaged != 0 {
				t.Fatalf("%d bytes and %q: %d entries, want %d, %d damaged, %v", n, rest, len(list), begun, damaged, err)
			}
			if seq := note(t, l, "eve", "next", 200); seq != uint64(begun+1) {
				t.Fatalf("%d bytes: the next entry is %d, want %d", n, seq, begun+1)
			}
			if list, _, damaged, err = l.Query(Filter{}, 10); err != nil || len(list) != begun+1 || list[0].Status != 200 || damaged != 0 {
				t.Fatalf("%d bytes: %+v, %v", n, list, err)
			}

			_ = l.Close()
		}
	}
}

// A corrupted line is skipped and counted, and does not affect other lines.
func TestDamage(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	for i := range 3 {
		note(t, l, "adam", fmt.Sprint("a", i), 200)
	}

	path := filepath.Join(dir, fmt.Sprintf("%020d.log", 1))
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	at := strings.Index(string(b), `"a1"`)
	b[at+1] ^= 1
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, _, damaged := query(t, l, Filter{}, 10); got != "3 adam a2 200; 1 adam a0 200; " || damaged != 1 {
		t.Errorf("%s, %d damaged", got, damaged)
	}
}

func TestRotation(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	l.limit = 4 << 10

	body := json.RawMessage(`"` + strings.Repeat("x", 1<<10) + `"`)
	fill := func(n int) []uint64 {
		for range n * 4 {
			if _, err := l.Begin(api.AuditEntry{Who: "adam", Request: body}); err != nil {
				t.Fatal(err)
			}
		}
		list, err := segments(dir)
		if err != nil {
			t.Fatal(err)
		}
		return list
	}

	next := uint64(1) // the next entry to be dropped
	l.OnDrop(func(first, last uint64) {
		if first != next || last < first {
			t.Errorf("told that %d to %d go, want from %d on", first, last, next)
		}
		next = last + 1
	})

	if list := fill(segmentsKept + 4); len(list) < segmentsKept+2 || list[0] != 1 {
		t.Errorf("%d young segments from %d on: some are gone", len(list), list[0])
	}
	if list := fill(segmentsMax); len(list) != segmentsMax || list[0] != next || next == 1 {
		t.Errorf("%d segments from %d on, want %d from %d on", len(list), list[0], segmentsMax, next)
	}

	l.now = func() time.Time { return time.Now().Add(keptFor + time.Hour) }
	list := fill(2)
	if len(list) != segmentsKept || list[0] != next {
		t.Fatalf("%d segments of old entries from %d on, want %d from %d on", len(list), list[0], segmentsKept, next)
	}

	first := list[0]
	got, _, _, err := l.Query(Filter{}, 1<<20)
	if err != nil || got[len(got)-1].Seq != first || len(got) != int(got[0].Seq-first+1) {
		t.Errorf("%d entries from %d to %d, the oldest segment begins at %d, %v", len(got), got[len(got)-1].Seq, got[0].Seq, first, err)
	}

	last := got[0].Seq
	_ = l.Close()
	if seq := note(t, open(t, dir), "eve", "next", 200); seq != last+1 {
		t.Errorf("the next entry is %d, want %d", seq, last+1)
	}
}

// A failed write does not corrupt later entries.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	note(t, l, "adam", "a", 200)
	good := l.mu.file

	half, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("%020d.log", 1)), os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}

	l.mu.file = vfs.FromOS(half) // refuses writes
	if _, err := l.Begin(api.AuditEntry{Who: "eve"}); err == nil {
		t.Fatal("an entry was written to a file that refuses it")
	}

	_ = good.Close()
	if seq := note(t, l, "eve", "b", 200); seq != 2 {
		t.Errorf("entry %d, want 2", seq)
	}
	if got, _, damaged := query(t, l, Filter{}, 10); got != "2 eve b 200; 1 adam a 200; " || damaged != 0 {
		t.Errorf("%s, %d damaged", got, damaged)
	}
}

func TestRedact(t *testing.T) {
	for in, want := range map[string]string{
		"":  "",
		" ": "",
		"{": `"(not JSON)"`,
		`"` + strings.Repeat("x", bodyBytesMax) + `"`:                  `"(too long to keep)"`,
		`{"name":"a","password":"p"}`:                                  `{"name":"a","password":"(hidden)"}`,
		`{"old":"a","new":"b"}`:                                        `{"new":"(hidden)","old":"(hidden)"}`,
		`{"users":[{"name":"a","secret":"s"}]}`:                        `{"users":[{"name":"a","secret":"(hidden)"}]}`,
		`{"secret":["a","b"],"client_secret":{"x":1}}`:                 `{"client_secret":{"x":1},"secret":"(hidden)"}`,
		`{"token":{"id":"7","sha256":"x"},"API_KEY":"k","monkey":"m"}`: `{"API_KEY":"(hidden)","monkey":"m","token":{"id":"7","sha256":"x"}}`,
	} {
		if got := string(Redact([]byte(in))); got != want {
			t.Errorf("%.40s becomes %s, want %s", in, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	b, err := encode(line{Version: 1, Begin: &api.AuditEntry{Seq: 7, Who: "adam"}})
	if err != nil {
		f.Fatal(err)
	}

	f.Add(b[:len(b)-1])
	f.Add([]byte("00000000 {}"))

	f.Fuzz(func(t *testing.T, b []byte) {
		if x, ok := parse(b); ok {
			if again, err := encode(x); err != nil || len(again) == 0 {
				t.Errorf("%q is parsed and not encoded: %v", b, err)
			}
		}
	})
}
