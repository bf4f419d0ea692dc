package output

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// A bar counts the bytes that are read without changing them. Without a terminal, it prints
// nothing.
func TestCounting(t *testing.T) {
	content := strings.Repeat("x", 300_000)
	var out bytes.Buffer
	for _, b := range []*Bar{{out: &out}, NewBar(&out, false)} {
		got, err := io.ReadAll(b.Reader("copying f", int64(len(content)), strings.NewReader(content)))
		b.Close()
		if err != nil || string(got) != content {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
		if shown := strings.Contains(out.String(), "copying f"); shown != b.Visible() {
			t.Errorf("a bar that shows %v wrote %q", b.Visible(), &out)
		}
		out.Reset()
	}
}

// Work of unknown length is still counted, and the next step gets a new bar.
func TestBarOfUnknownLength(t *testing.T) {
	var out bytes.Buffer
	b := &Bar{out: &out}
	b.Report(api.Progress{What: "gathering", Done: 2048, Unit: "bytes"})
	b.Report(api.Progress{What: "checking", Done: 1, Total: 2})
	b.Close()
	for _, want := range []string{"gathering", "2.00 KiB", "checking"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %q", want, &out)
		}
	}
}

// Without a terminal there is no bar, but each reason for waiting is still printed, once.
func TestWaitingIsPrinted(t *testing.T) {
	var out bytes.Buffer
	for _, b := range []*Bar{NewBar(&out, false), NewBar(&out, true)} {
		for _, why := range []string{"", "quota is full", "quota is full", "no provider"} {
			b.Report(api.Progress{What: "committing", Waiting: why})
		}
	}
	if want := "committing: waiting: quota is full\ncommitting: waiting: no provider\n"; out.String() != want {
		t.Errorf("printed %q, want %q", &out, want)
	}
}
