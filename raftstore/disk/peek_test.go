package disk

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/testenv"
)

// Peek reads the disk whether or not it is cached, does not count as another program's use of it,
// and ends with a detach.
func TestPeek(t *testing.T) {
	r, got := newRealDisk(t, Refuse), make([]byte, 2*leaf.BlockSize)
	if r.Peek(got, 0) || r.PeekNumber() != 0 {
		t.Error("a disk that is not open can be read")
	}

	m := r.h.add(bytes.Repeat([]byte("content"), 1000))
	r.shows(m)

	want := append(bytes.Clone(m.content), make([]byte, len(got)-len(m.content))...)
	for _, cached := range []bool{true, false} {
		if !cached {
			if err := unix.Fadvise(r.backing.b.(*file).fd, 0, 0, unix.FADV_DONTNEED); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range []int{leaf.BlockSize, len(got)} { // the longer read passes the end of the file
			if !r.Peek(got[:n], 0) || !bytes.Equal(got[:n], want[:n]) || r.PeekNumber() != m.number {
				t.Errorf("cached %v: %d bytes of point %d were not read", cached, n, m.number)
			}
		}
	}

	if _, known, err := r.VerifyUnlessKnown(t.Context(), r.h); err != nil || !known {
		t.Errorf("after Peek the disk must be compared again: %v", err)
	}
	if err := r.Detach(); err != nil {
		t.Fatal(err)
	}
	if r.Peek(got, 0) || r.PeekNumber() != 0 {
		t.Error("a detached disk can be read")
	}
}

// A direct write waits for the reads in progress and admits no new ones, so that the page cache
// cannot keep outdated content.
func TestPeekBesideDirectWrites(t *testing.T) {
	f, want, got := directFile(t, directMin), bytes.Repeat([]byte{1}, directMin), make([]byte, PeekBytesMax)
	if !f.direct.peeks.enter() {
		t.Fatal("an idle file cannot be read")
	}
	if err := f.WriteAt(want, 0); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the write waits for the read", func() bool {
		if !f.peek(got, 0) {
			return true
		}
		if !leaf.IsZero(got) {
			t.Fatal("the write has not waited")
		}
		return false
	})

	f.direct.peeks.leave()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the file is read again", func() bool { return f.peek(got, 0) })
	if !bytes.Equal(got, want[:len(got)]) {
		t.Error("a read after the write returns outdated content")
	}
	if err := f.Close(); err != nil || f.peek(got, 0) {
		t.Errorf("a closed file can be read: %v", err)
	}
}

// heldReads is a file whose reads wait until the channel is closed.
type heldReads chan struct{}

func (h heldReads) ReadAt(p []byte, _ int64) (int, error) {
	<-h
	return copy(p, bytes.Repeat([]byte{7}, len(p))), nil
}

// A read that hangs is abandoned, and the disk is avoided until that read ends. The read still
// keeps the file from being closed.
func TestPeekGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g peekGate
		held, p := make(heldReads), make([]byte, leaf.BlockSize)
		if !g.enter() || g.readAndLeave(held, p, 0) {
			t.Fatal("a read that hangs has succeeded")
		}
		if g.enter() || g.mu.TryLock() {
			t.Fatal("while a read hangs, the file can be read or closed")
		}

		close(held)
		synctest.Wait()
		if !leaf.IsZero(p) {
			t.Error("an abandoned read has written to the caller's buffer")
		}
		if !g.enter() || !g.readAndLeave(held, p, 0) || p[0] != 7 {
			t.Error("the file is not read after it has responded")
		}
	})
}

func TestPeekAvoidsStalledDisk(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, leaf.BlockSize)))
	r.status.pendingSince.Store(time.Now().Add(-2 * peekWaitMax).UnixNano())
	if r.Peek(make([]byte, leaf.BlockSize), 0) {
		t.Error("a disk whose own call is overdue was read")
	}
}
