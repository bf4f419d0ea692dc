package appliance

import (
	"bytes"
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// A provider is rolled back while its running gateway still considers the last point committed.
// Hosts keep writing, and a wait returns only when the provider has the content again (G15).
//
//weir:extra
func TestProviderPutBackUnderAGateway(t *testing.T) {
	for _, c := range []putBack{
		{name: "within the session, idle", inSession: true},
		{name: "within the session, a small write", inSession: true, written: 4096},
		{name: "within the session, a large write", inSession: true, written: 1 << 20},
		{name: "to before the session, idle"},
		{name: "to before the session, a small write", written: 4096},
		{name: "to before the session, a large write", written: 1 << 20},
	} {
		t.Run(c.name, c.run)
	}
}

type putBack struct {
	name      string
	inSession bool // the earlier state has the gateway's session and a point; otherwise it lacks even the group
	written   int  // bytes written before the gateway cannotice
}

func (c putBack) run(t *testing.T) {
	pc, gc := siteConfigs(t)
	p := start(t, api.RoleProvider, pc)
	defer func() { stop(t, p) }()

	pc.Listen = p.Addresses().Provider
	earlier := filepath.Join(t.TempDir(), "earlier")
	backUp := func() {
		stop(t, p)
		if err := os.CopyFS(earlier, os.DirFS(pc.Data)); err != nil {
			t.Fatal(err)
		}
		p = start(t, api.RoleProvider, pc)
	}

	if !c.inSession {
		backUp()
	}

	gc.Providers, gc.Volumes = []string{pc.Listen}, []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	g := start(t, api.RoleGateway, gc)
	defer stop(t, g)

	wait := func() api.Point {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		w, err := g.verifier.Wait(ctx, "v", quiet)
		if err != nil {
			t.Fatal(err)
		}
		return w.Point
	}

	if wait(); c.inSession {
		backUp()
	}

	put(t, g, "v", bytes.Repeat([]byte{7}, 4096), 0)
	lost := wait()

	stop(t, p)
	if c.written > 0 {
		noise := make([]byte, c.written)
		_, _ = rand.Read(noise) // never fails
		put(t, g, "v", noise, 1<<20)
	}

	pc.Data = earlier
	p = start(t, api.RoleProvider, pc)
	if now := wait(); now.Timeline == lost.Timeline {
		t.Errorf("the wait names %+v, though the provider has lost %+v", now, lost)
	}

	put(t, g, "v", bytes.Repeat([]byte{8}, 4096), 4096)
	if v, err := g.verifier.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
		t.Errorf("verify: %+v, %v", v, err)
	}
}
