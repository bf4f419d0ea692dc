package restoremachine

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/restore/vmrestore"
)

func TestFullReadsAreAnnounced(t *testing.T) {
	const offer, risk = "--quick postpones", "may start with damage"
	for name, c := range map[string]struct {
		situation
		gap, untracked string
		want           []string // a part of each note
	}{
		"running":     {situation{saves: true, running: true, compared: true}, "", "", []string{"compared in full while the VM still runs", offer}},
		"off":         {situation{saves: true}, "", "", []string{"compared in full while the VM is off", offer}},
		"cannot halt": {situation{saves: true, running: true, haltError: errors.New("on_reboot")}, "", "", []string{"is off", "on_reboot", offer}},
		"no undo":     {situation{}, "no trace", "no bitmap", []string{"without an undo"}},
		"incomplete":  {situation{incomplete: true}, "", "", []string{"not complete"}},
		"damaged":     {situation{saves: true, running: true, compared: true, damaged: true}, "", "", []string{"missed damage"}},

		"quick":             {situation{quick: true, saves: true, running: true, compared: true}, "", "", []string{risk}},
		"quick, a device":   {situation{quick: true, saves: true}, "no trace", "", []string{"disk vda is compared in full"}},
		"quick, restarted":  {situation{quick: true, saves: true, running: true}, "", "no bitmap", []string{"still runs", risk}},
		"quick, taken over": {situation{quick: true, saves: true, takenOver: true}, "", "", []string{"not read them yet", risk}},
	} {
		got := c.fullReadNotes([]vmrestore.Reading{{Disk: "vda", Bytes: 1 << 40, Gap: c.gap}}, c.untracked)
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOutcomeOfARestore(t *testing.T) {
	for _, c := range []struct {
		result     vmrestore.Result
		level, end string
	}{
		{vmrestore.Result{}, "info", "0 B were written"},
		{vmrestore.Result{Assumed: []string{"vda"}}, "info", "have yet to be compared"},
		{vmrestore.Result{Untracked: []string{"vda"}}, "warning", "lacks those changes"},
		{vmrestore.Result{Saved: []vmrestore.Saved{{Disk: "vdb", File: "/vm/saved"}}}, "info", "/vm/saved"},
	} {
		if level, text := (record{}).outcome("point 7", c.result); level != c.level || !strings.HasSuffix(text, c.end) {
			t.Errorf("got %s %q, want %s with the end %q", level, text, c.level, c.end)
		}
	}
}
