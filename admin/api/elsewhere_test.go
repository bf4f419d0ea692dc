package api

import (
	"strings"
	"testing"
)

func TestAdviceForTheReturn(t *testing.T) {
	for want, e := range map[string]Elsewhere{
		"weir failback gw1/shop": {From: "gw1/shop", Holder: "dr"},
		"weir failback web": {
			From:       "dr/web",
			Holder:     "dr",
			FailedOver: true,
			Machine:    "web",
			VM:         true,
		},
		"weir restore db --at latest --disk NAME=DEVICE": {
			From:       "dr/db",
			Holder:     "dr",
			FailedOver: true,
			Machine:    "db",
		},
	} {
		if e.ReturnCommand() != want || !strings.Contains(e.Action(), want) {
			t.Errorf("%+v: got %q and %q, want %q", e, e.ReturnCommand(), e.Action(), want)
		}
	}
}
