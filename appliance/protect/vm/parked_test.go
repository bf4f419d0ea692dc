package vm

import (
	"testing"
	"time"
)

func TestWhenAParkedVMIsRead(t *testing.T) {
	now := time.Now()
	earlier, longAgo := now.Add(-time.Hour), now.Add(-parkedRefresh)
	for name, c := range map[string]struct {
		stored            parking
		network, withLock bool
	}{
		"just shut down":        {parking{}, false, false},
		"shut down":             {parking{Mark: "a", Since: earlier}, true, false},
		"copied":                {parking{Mark: "a", Since: earlier, Copied: true}, false, false},
		"copied long ago":       {parking{Mark: "a", Since: longAgo, Copied: true}, true, false},
		"changed since":         {parking{Mark: "b", Since: earlier, Copied: true}.at("a", earlier), true, false},
		"protected while off":   {parking{Wanted: true}, true, true},
		"shut down again today": {parking{Mark: "b", Since: longAgo}, false, false},
	} {
		p := c.stored.at("a", now)
		if network, withLock := p.readDue(false, now), p.readDue(true, now); network != c.network || withLock != c.withLock {
			t.Errorf("%s: it is read from the network: %t; with a lock: %t", name, network, withLock)
		}
	}
}
