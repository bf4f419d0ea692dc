package system

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"
)

// A group's limit throttles replication and appears in the status. Lifting it takes effect at
// once, also for transfers in progress.
func TestLimitOfLink(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:64M"))
	weir(t, ctx, d, "group", "limit", "else 512kbit", "--zone", "UTC")
	const size = 8 << 20 // takes more than two minutes at the limit
	content := make([]byte, size)
	_, _ = rand.Read(content)

	c := dialNBD(t, d, "v")
	for off := 0; off < size; off += 1 << 20 {
		if err := c.WriteAt(content[off:off+1<<20], int64(off), true); err != nil {
			t.Fatal(err)
		}
	}

	if out := weir(t, ctx, d, "status"); !strings.Contains(out, "bandwidth limit 512kbit") {
		t.Errorf("the status says nothing of the limit:\n%s", out)
	}

	s, err := d.Client.Status(ctx)
	if err != nil || len(s.Groups) != 1 || s.Groups[0].Wire.SentBytes >= size {
		t.Fatalf("%+v, %v", s.Groups, err)
	}

	declined(t, ctx, d, 2, "group", "limit", "20MB")
	if out := weir(t, ctx, d, "group", "limit", "00:00-24:00 mon-sun unlimited", "--zone", "Europe/Vienna"); !strings.Contains(out, "unlimited") {
		t.Errorf("the new limit is said to be %s", out)
	}

	weir(t, ctx, d, "wait", "v", "--timeout", "60s")
	verified(t, ctx, d)
	if out := weir(t, ctx, d, "group", "limit", "08:00-18:00 20Mbit; 100Mbit", "--zone", "Europe/Vienna"); !strings.Contains(out, "Europe/Vienna") || !strings.Contains(out, " until ") {
		t.Errorf("the schedule is said to be %s", out)
	}
}
