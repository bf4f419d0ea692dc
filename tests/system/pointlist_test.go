package system

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// weir snapshot list prints a --before value that continues the list.
func TestListOfPointsInPages(t *testing.T) {
	ctx := testContext(t, 2*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:4M"))
	for _, name := range []string{"first", "second", "third"} {
		weir(t, ctx, d, "snapshot", "create", "v@"+name)
	}

	out := run(t, ctx, "sh", "-c", `"$0" snapshot list v --limit 2 --admin "$1" 2>&1`, weirBinary, d.Addresses.Admin)
	next := regexp.MustCompile(`continue with --before (\d+)`).FindStringSubmatch(out)
	if wants(t, out, "third", "second"); next == nil || strings.Contains(out, "first") {
		t.Fatalf("the first page:\n%s", out)
	}

	out = weir(t, ctx, d, "snapshot", "list", "--before", next[1])
	if wants(t, out, "first"); strings.Contains(out, "second") {
		t.Errorf("the second page:\n%s", out)
	}
}
