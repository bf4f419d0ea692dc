package appliance

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// TestCopyAfterRestart writes random bytes, restarts, and writes them again elsewhere in pieces.
// The copies soon cost almost nothing, although the restart emptied the index of earlier content.
func TestCopyAfterRestart(t *testing.T) {
	const piece, pieces, from, to = 64 << 10, 100, 1 << 20, 20<<20 + 512
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 32 << 20, BlockSize: 512}}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	noise := make([]byte, pieces*piece)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(noise) // never fails

	// write returns the bytes transferred since s was started.
	write := func(s *System, p []byte, off int64) (wire int64) {
		t.Helper()
		conn := dial(t, s, "v")
		defer conn.Close()

		if err := conn.WriteAt(p, off, false); err != nil {
			t.Fatal(err)
		}
		if _, err := s.verifier.Wait(ctx, "v", func(api.Progress) {}); err != nil {
			t.Fatal(err)
		}

		v, err := s.main().Volume("v")
		if err != nil {
			t.Fatal(err)
		}

		spent, rest := s.main().Shipper.ChunkCosts(v.ID())
		for _, x := range spent {
			wire += x.Wire
		}

		return wire + rest.Wire
	}

	s := start(t, api.RoleAll, c)
	if n := write(s, noise, from); n < int64(len(noise)) {
		t.Errorf("%d bytes for %d random bytes", n, len(noise))
	}

	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	before := int64(0)
	for at := 0; at < len(noise); at += piece { // none of the pieces was written since the restart
		after := write(s, noise[at:at+piece], int64(to+at))
		if after-before < 10<<10 {
			return
		}
		before = after
		time.Sleep(time.Second)
	}

	t.Errorf("%d bytes for copies after a restart, each of which cost as much as new content", before)
}
