package testenv

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// recorder records how a helper ends a test.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) end(verdict, format string, args ...any) {
	r.outcome = verdict + ": " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *recorder) Fatalf(format string, args ...any) { r.end("fail", format, args...) }
func (r *recorder) Skipf(format string, args ...any)  { r.end("skip", format, args...) }

func outcome(t *testing.T, f func(testing.TB)) string {
	r, done := &recorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		f(r)
	}()
	<-done
	return r.outcome
}

func TestMissingProgram(t *testing.T) {
	for required, want := range map[string]string{"": "skip: needs no-such-program", "1": "fail: needs no-such-program"} {
		t.Setenv(RequireVariable, required)
		if got := outcome(t, func(t testing.TB) { Need(t, "sh", "no-such-program") }); !strings.HasPrefix(got, want) {
			t.Errorf("%s=%s: got %q, want %q", RequireVariable, required, got, want)
		}
	}
}

func TestEventually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := time.Now().Add(WaitLimit / 2)
		Until(t, "a minute has passed", func() bool { return time.Now().After(ready) })
		got := outcome(t, func(t testing.TB) { Eventually(t, "three voters", func() error { return errors.New("two voters") }) })
		if want := `fail: waited 2m0s for "three voters": two voters`; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestPollChecksOnceAfterItsContextEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Poll(ctx, func() error { return nil }); err != nil {
		t.Error(err)
	}
}

func TestSeedDependsOnRunTestAndCall(t *testing.T) {
	draw := func(run string) [2]uint64 {
		t.Setenv(SeedVariable, run)
		clear(seeds.calls)
		return [2]uint64{Seed(t), Seed(t)}
	}

	first, again, other := draw("7"), draw("7"), draw("8")
	if first != again || first == other || first[0] == first[1] {
		t.Errorf("seed 7 gives %d and then %d, and seed 8 gives %d", first, again, other)
	}

	t.Run("subtest", func(t *testing.T) {
		if got := Seed(t); got == other[0] {
			t.Errorf("two tests got the seed %d", got)
		}
	})
}

func TestAddressStaysReserved(t *testing.T) {
	port := netip.MustParseAddrPort(Address(t)).Port()
	if err := lockPort(int(port)); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("reserving port %d again: %v", port, err)
	}
}
