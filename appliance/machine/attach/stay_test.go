package attach

import (
	"errors"
	"os"
	"testing"

	"github.com/weirstor/weir/target/nbd/client"
)

// A device is reconnected only to the content that it was attached to.
func TestAccept(t *testing.T) {
	const size = 1 << 20
	same := Describe("a")
	for name, c := range map[string]struct {
		content string // of the device
		offered client.Info
		want    error
	}{
		"same":                   {"a", client.Info{Size: size, Description: same}, nil},
		"grown":                  {"a", client.Info{Size: 2 * size, Description: same}, nil},
		"gateway was downgraded": {"a", client.Info{Size: size}, nil},
		"gateway was upgraded":   {"", client.Info{Size: size, Description: same}, nil},
		"foreign description":    {"a", client.Info{Size: size, Description: "content=b"}, nil},
		"other volume":           {"b", client.Info{Size: size, Description: same}, errOtherContent},
		"smaller":                {"", client.Info{Size: size / 2}, errOtherContent},
		"other block size":       {"", client.Info{Size: size, BlockMin: 4096}, errOtherContent},
		"read-only": {"a", client.Info{
			Size:        size,
			Flags:       client.FlagReadOnly,
			Description: same,
		}, errReadOnly},
	} {
		d := attached{Device: Device{Size: size}, blockSize: 512, content: c.content}
		if err := d.accept(c.offered); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}

	d := attached{Device: Device{Size: size}, blockSize: 512}
	_ = d.accept(client.Info{Size: size, Description: same})
	if err := d.accept(client.Info{Size: size, Description: Describe("b")}); !errors.Is(err, errOtherContent) {
		t.Errorf("the first identity was not remembered: %v", err)
	}
}

// A shutdown must not disconnect a device whose connections work.
func TestOutageNeedsMoreThanARefusal(t *testing.T) {
	refusal := unavailableError{&client.OptionError{}}
	var o outage
	if o.record(refusal) {
		t.Error("a refusal counts although no connection has broken")
	}
	if !o.record(unavailableError{os.ErrDeadlineExceeded}) {
		t.Error("an unreachable server does not count")
	}

	o.broken = true
	if !o.record(refusal) {
		t.Error("a refusal does not count although a connection has broken")
	}
	if o.record(nil) || o != (outage{}) {
		t.Errorf("a successful repair has left %+v", o)
	}
}

func FuzzIdentity(f *testing.F) {
	f.Add(Describe("a b&c"))
	f.Fuzz(func(t *testing.T, description string) {
		content := contentOf(client.Info{Description: description})
		if again := contentOf(client.Info{Description: Describe(content)}); again != content {
			t.Errorf("%q has the content %q, and %q when it is sent again", description, content, again)
		}
	})
}
