package admin

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// distantContent is a volume whose reads take a fixed time. It fails from the offset damaged on.
type distantContent struct {
	Content
	data    []byte
	takes   time.Duration
	damaged int64

	mu            sync.Mutex
	reading, most int
}

var errDamagedStep = errors.New("damaged")

func (c *distantContent) ReadAt(p []byte, off int64) error {
	c.mu.Lock()
	c.reading++
	c.most = max(c.most, c.reading)
	c.mu.Unlock()

	time.Sleep(c.takes)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading--
	if off >= c.damaged {
		return errDamagedStep
	}
	copy(p, c.data[off:])
	return nil
}

func TestContentIsReadAhead(t *testing.T) {
	data := make([]byte, 20*contentStep+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	size := int64(len(data))

	for name, c := range map[string]struct {
		takes      time.Duration
		file       bool
		damaged    int64
		concurrent int
	}{
		"a long line": {time.Second, false, size, stepsAheadMax},
		"a thin line": {10 * time.Second, false, size, 1},
		"a file":      {time.Second, true, size, 1},
		"damage":      {time.Second, false, 1 + 15*contentStep, stepsAheadMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			content := &distantContent{data: data, takes: c.takes, damaged: c.damaged}
			var from FileContent = content
			if c.file {
				from = struct{ FileContent }{content}
			}

			r := NewContentReader(t.Context(), from, 1, size-1)
			got, err := io.ReadAll(r)
			_ = r.Close() // never fails
			if !bytes.Equal(got, data[1:c.damaged]) || errors.Is(err, errDamagedStep) != (c.damaged < size) {
				t.Errorf("%s: %d bytes, want the first %d; error: %v", name, len(got), c.damaged-1, err)
			}
			if content.most > c.concurrent || content.most < (c.concurrent+1)/2 || content.reading > 0 {
				t.Errorf("%s: %d reads at once, want up to %d; %d outlast Close", name, content.most, c.concurrent, content.reading)
			}
		})
	}
}
