package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// A turn of QEMU's mirror counts the bytes of the replay alone, and fails if the copy differs from
// the database's disk.
func TestMirrorTurn(t *testing.T) {
	testenv.Need(t, "nbdkit", "nbdcopy", "qemu-img", "qemu-storage-daemon")
	const size, written = 8 << 20, 64 << 10
	dir := t.TempDir()
	db := recordedLoad{
		before: filepath.Join(dir, "before.raw"),
		after:  filepath.Join(dir, "after.raw"),
	}

	if err := makeRandom(t.Context(), db.before, size); err != nil {
		t.Fatal(err)
	}

	content, err := os.ReadFile(db.before)
	if err != nil {
		t.Fatal(err)
	}

	db.writes = []recordedWrite{{off: 4096, length: written, data: bytes.Repeat([]byte("row "), written/4)}}
	copy(content[4096:], db.writes[0].data)
	if err := os.WriteFile(db.after, content, 0o600); err != nil {
		t.Fatal(err)
	}

	o := options{export: size, writes: "stable"}
	err = withTempDir("", func(dir string) error {
		return withCompressingMirror(t.Context(), o, dir, func(r replicator) error {
			turn, err := db.turn(t.Context(), 0, r)
			if err != nil {
				return err
			}
			if turn.link == 0 || turn.link > written/4 || turn.rate >= turn.hostRate {
				t.Errorf("the turn has the figures %+v", turn)
			}

			db.writes[0].data = bytes.Repeat([]byte("bad "), written/4)
			if _, err := db.turn(t.Context(), 0, r); err == nil || !strings.Contains(err.Error(), "mismatch") {
				return errors.Join(errors.New("a turn with another write was not refused for its content"), err)
			}
			return nil
		})
	})
	if err != nil {
		t.Fatal(err)
	}
}
