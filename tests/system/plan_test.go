package system

import (
	"encoding/json"
	"math/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/lab/estimate"
	"github.com/weirstor/weir/tests/testenv"
)

// A trace that is recorded during a first sync has all of the host's writes and nothing else. The
// plan gives the time of the first copy, without the disk's empty space.
//
//weir:extra
func TestPlanDuringFirstSync(t *testing.T) {
	const size, data, written = 96 << 20, 4 << 20, 256 << 10
	ctx := testContext(t, 5*time.Minute)
	random := rand.New(rand.NewSource(1))
	content := make([]byte, size)
	random.Read(content[:data])

	image := filepath.Join(t.TempDir(), "lun.img")
	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}

	d := start(t, ctx, upSpec(t, "--volume", "other:1M"))
	weir(t, ctx, d, "group", "limit", "512kbit") // the first sync cannot end before the host has written

	recording := exec.CommandContext(ctx, weirBinary, "trace", "record", "--for", "1h", "--data", d.Data)
	if err := recording.Start(); err != nil {
		t.Fatal(err)
	}

	var traces []string
	testenv.Until(t, "the recording has begun", func() bool {
		traces, _ = filepath.Glob(filepath.Join(d.Data, "traces", "*.trace"))
		return len(traces) == 1
	})

	weir(t, ctx, d, "volume", "create", "web", "--adopt", image)
	block := make([]byte, written)
	random.Read(block)

	if err := dialNBD(t, d, "web").WriteAt(block, size-written, true); err != nil { // into a part that has not been sent
		t.Fatal(err)
	}

	weir(t, ctx, d, "group", "limit", "default")
	weir(t, ctx, d, "wait", "web")
	_ = recording.Process.Signal(os.Interrupt)
	_ = recording.Wait() // the exit code reports the interruption

	var answers []estimate.Answer
	testenv.Until(t, "the trace is complete", func() bool {
		out, err := exec.CommandContext(ctx, weirBinary, "plan", "--trace", traces[0], "--link", "100mbit", "--json").Output()
		return err == nil && json.Unmarshal(out, &answers) == nil && answers[0].FirstCopy != nil
	})

	got := answers[0]
	if got.Host < written*99/100 || got.Host > written || got.Wire < written*99/100 || got.Wire > written*11/10 {
		t.Errorf("the host has written %d random bytes, but the plan has %d, of which %d are sent", written, got.Host, got.Wire)
	}

	const want = (data + written) * 8 / 100e6
	if c := got.FirstCopy; !c.Ends || c.Seconds < want*0.7 || c.Seconds > want*1.3 {
		t.Errorf("the first copy is %+v, want about %.2f seconds", *c, want)
	}
}
