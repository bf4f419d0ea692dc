package slots

import (
	"errors"
	"math/rand/v2"
	"os/exec"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func TestOlder(t *testing.T) {
	inOrder := []string{"0.1.0~rc1", "0.1.0", "0.1.0-1", "0.1.0-2", "0.1.0+fix", "0.1.1", "0.2", "0.9.9", "0.10.0", "1a", "1.0~~", "1.0~", "1.0", "9.0.1", "10"}
	for i, a := range inOrder {
		for j, b := range inOrder {
			if Older(a, b) != (i < j) {
				t.Errorf("%s before %s: %v", a, b, !(i < j))
			}
		}
	}
	if Older("1.0", "1.00") || Older("1.00", "1.0") || newest("", "1") != "1" || newest("1", "") != "1" || newest("2", "10") != "10" {
		t.Error("equal numbers, or the newest of two")
	}
}

// TestOlderAsDpkg checks that versions are ordered as dpkg orders them.
func TestOlderAsDpkg(t *testing.T) {
	testenv.Need(t, "dpkg")
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	rng := rand.New(rand.NewPCG(seed, 0))
	name := func() string {
		b := []byte{'0' + byte(rng.IntN(3))} // dpkg wants a digit first
		for range rng.IntN(6) {
			b = append(b, "0019aZ.+~-"[rng.IntN(10)])
		}
		return string(b) + "1"
	}

	for range 300 {
		a, b := name(), name()
		err := exec.Command("dpkg", "--compare-versions", a, "lt", b).Run()
		if exit := (*exec.ExitError)(nil); err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) {
			t.Fatalf("dpkg on %s and %s: %v", a, b, err)
		}
		if Older(a, b) != (err == nil) {
			t.Errorf("%s before %s: %v, dpkg says %v", a, b, Older(a, b), err == nil)
		}
	}
}
