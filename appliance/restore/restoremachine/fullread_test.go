package restoremachine

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/restore/vmrestore"
)

func TestFullReadsAreAnnounced(t *testing.T) {
	const hint = "use --compare-first"
	for name, c := range map[string]struct {
		situation
		gap, untracked string
		want           []string // a part of each note
	}{
		"tracked":   {situation{saves: true, running: true}, "", "", []string{hint}},
		"a device":  {situation{saves: true}, "no trace", "", []string{"disk vda is compared in full"}},
		"restarted": {situation{saves: true, running: true}, "", "no bitmap", []string{"still runs", hint}},
		"cannot halt": {situation{
			saves:     true,
			running:   true,
			haltError: errors.New("on_reboot"),
		}, "", "", []string{"on_reboot", hint}},
		"taken over": {situation{saves: true, takenOver: true}, "", "", []string{"not read them yet", hint}},
		"no undo":    {situation{}, "no trace", "no bitmap", []string{"without an undo"}},
		"incomplete": {situation{incomplete: true}, "", "", []string{"not complete"}},
		"compare first": {situation{
			saves:        true,
			running:      true,
			compareFirst: true,
		}, "", "", []string{"is off", "still runs"}},
		"damaged": {situation{saves: true, running: true, damaged: true}, "", "", []string{"missed damage"}},
		"as advised": {situation{
			saves:        true,
			running:      true,
			damaged:      true,
			compareFirst: true,
		}, "", "", []string{"missed damage"}},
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
