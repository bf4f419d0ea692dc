package system

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFetchIsCompressed wipes a volume and reverts it, and then restores it at another gateway.
// Each takes at most 1.2 times the size of the content under zstd -3 on the link, in both
// directions together.
//
//weir:full-only
func TestFetchIsCompressed(t *testing.T) {
	testenv.Need(t, "zstd")
	const size = 8 << 20
	var text []byte
	for rng := rand.New(rand.NewPCG(1, 1)); len(text) < size; {
		text = fmt.Appendf(text, "GET /shop/item/%d status=200 bytes=%d client=192.0.2.%d agent=browser\n", rng.IntN(9999), rng.IntN(50000), rng.IntN(250))
	}

	program, err := os.ReadFile(weirBinary)
	if err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string][]byte{"text": text[:size], "program": program[:size]} {
		t.Run(name, func(t *testing.T) {
			ctx := testContext(t, 3*time.Minute)
			zstd := exec.CommandContext(ctx, "zstd", "-3")
			zstd.Stdin = bytes.NewReader(content)

			compressed, err := zstd.Output()
			if err != nil {
				t.Fatal(err)
			}

			measure := func(d *harness.Daemon, command ...string) {
				before := travelled(t, ctx, d)
				weir(t, ctx, d, command...)
				weir(t, ctx, d, "wait", "v")
				ratio := (travelled(t, ctx, d) - before) / float64(len(compressed))
				t.Logf("%v: %.2f times the %d bytes of zstd -3", command, ratio, len(compressed))
				if ratio < 0.5 || ratio > 1.2 {
					t.Error("want between 0.5 and 1.2 times")
				}
				reads(t, d, content, 0)
			}

			s := startSite(t, ctx, "--volume", "v:8M")
			write(t, s.gateway, content, 0)
			weir(t, ctx, s.gateway, "snapshot", "create", "v@good")

			for _, flag := range []string{"--discard-unsent=false", "--discard-unsent"} {
				write(t, s.gateway, make([]byte, size), 0)
				weir(t, ctx, s.gateway, "wait", "v")
				measure(s.gateway, "restore", "v", "--at", "good", "--yes", flag)
			}

			if err := s.gateway.Kill(); err != nil {
				t.Fatal(err)
			}

			s.grant(t, ctx, "gw2")
			measure(s.startGateway(t, ctx, "gw2"), "group", "restore", "--from", "gw1/main")
		})
	}
}
