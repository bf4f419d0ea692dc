package leaf_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
)

func countingKey(t *testing.T) leaf.Key {
	t.Helper()
	secret := make([]byte, leaf.KeyBytes)
	for i := range secret {
		secret[i] = byte(i)
	}

	key, err := leaf.KeyOf(secret)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// The expected value comes from OpenSSL, by the steps in docs/dev/formats/README.md.
func TestKeyedLeafOfKnownBlock(t *testing.T) {
	const want = 0x3f6dee5e94dfe5c5
	if got := countingKey(t).Of([]byte("weir")); got != want {
		t.Errorf("leaf is %#x, want %#x", got, uint64(want))
	}
}

func TestKeyTellsCollidingBlocksApart(t *testing.T) {
	a, b := leaftest.Colliding(t)
	key, other := leaf.NewKey(), leaf.NewKey()
	if key.Of(a) == key.Of(b) || key.Of(a) == other.Of(a) {
		t.Error("other content or another key gives the same leaf")
	}

	keys := leaf.Keys{key}
	if !keys.Verify(a, key.Of(a)) || !keys.Verify(a, leaf.Key{}.Of(a)) || keys.Verify(b, key.Of(a)) || keys.Verify(a, other.Of(a)) {
		t.Error("Verify accepts a wrong leaf, or refuses a right one")
	}
}

func TestKeyIsComparableAfterStorage(t *testing.T) {
	for _, want := range []leaf.Scheme{{}, leaf.NewKey().Below(7), leaf.NewKey().Scheme()} {
		stored, err := json.Marshal(want)
		runtime.GC()

		var got leaf.Scheme
		if failed := json.Unmarshal(stored, &got); err != nil || failed != nil || got != want {
			t.Errorf("%v became %v: %v, %v", want, got, err, failed)
		}
	}

	if _, err := leaf.KeyOf(make([]byte, leaf.KeyBytes-1)); err == nil {
		t.Error("a short key was accepted")
	}
}

func TestKeyIsNotPrinted(t *testing.T) {
	key := countingKey(t)
	var out bytes.Buffer
	fmt.Fprintf(&out, "%v %+v %#v %x\n", key, key.Below(3), key, struct{ Scheme leaf.Scheme }{key.Scheme()})
	slog.New(slog.NewJSONHandler(&out, nil)).Info("", "key", key, "scheme", key.Scheme())
	slog.New(slog.NewTextHandler(&out, nil)).Info("", "key", key, "scheme", key.Scheme())

	for _, secret := range []string{"0a0b0c0d", "10 11 12 13", "0xa, 0xb"} {
		if strings.Contains(out.String(), secret) {
			t.Errorf("the output has the key:\n%s", &out)
		}
	}
}

// Differs has exactly the blocks whose leaves differ.
func TestSchemesDiffer(t *testing.T) {
	var schemes []leaf.Scheme
	for _, key := range []leaf.Key{leaf.NewKey(), leaf.NewKey()} {
		schemes = append(schemes, key.Below(0), key.Below(1), key.Below(3), key.Scheme())
	}

	content := bytes.Repeat([]byte{1}, 5*leaf.BlockSize-512)
	for _, a := range schemes {
		for _, b := range schemes {
			ours, theirs := a.Append(nil, 0, content), b.Append(nil, 0, content)
			for block := range int64(5) {
				if differs := ours[block] != theirs[block]; differs != a.Differs(b).Contains(block) {
					t.Errorf("block %d with %s and with %s: differs is %v, span is %v", block, a, b, differs, a.Differs(b))
				}
			}
		}
	}
}
