package testenv

import (
	"os"
	"testing"
	"time"
)

// SetClock shifts the wall clock of the daemons whose variable WEIR_TEST_CLOCK names the file.
func SetClock(t testing.TB, file string, offset time.Duration) {
	t.Helper()
	next := file + ".next" // so that no reader sees a partial file
	if err := os.WriteFile(next, []byte(offset.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, file); err != nil {
		t.Fatal(err)
	}
}
