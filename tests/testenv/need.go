package testenv

import (
	"os"
	"os/exec"
	"testing"
)

// RequireVariable names the environment variable that turns a missing prerequisite into a failure.
// The runner sets it for root on Debian, so that CI cannot pass by skipping tests.
const RequireVariable = "WEIR_REQUIRE_TOOLS"

// Missing ends a test whose prerequisite is missing. The test is skipped, or fails if
// RequireVariable is set.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv(RequireVariable) != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Need calls Missing unless all programs are installed.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, "needs %s; run tests/install.sh as root", program)
		}
	}
}

// NeedRoot calls Missing unless the test runs as root. The purpose completes the sentence "needs
// root to …".
func NeedRoot(t testing.TB, purpose string) {
	t.Helper()
	if os.Getuid() != 0 {
		Missing(t, "needs root to %s", purpose)
	}
}
