package output

import (
	"io"
	"os"
	"sync"

	"github.com/cheggaaa/pb/v3"
	"github.com/mattn/go-isatty"

	"github.com/weirstor/weir/admin/api"
)

// Bar is a progress bar. It is shown only on a terminal.
type Bar struct {
	out io.Writer
	mu  struct {
		sync.Mutex
		pb   *pb.ProgressBar
		what string
	}
}

// NewBar returns a bar that writes to out. It shows nothing if quiet is set or out is not a terminal.
func NewBar(out io.Writer, quiet bool) *Bar {
	f, ok := out.(*os.File)
	if quiet || !ok || !isatty.IsTerminal(f.Fd()) {
		return &Bar{}
	}
	return &Bar{out: out}
}

// Visible reports whether the bar is shown.
func (b *Bar) Visible() bool { return b.out != nil }

// Reader wraps r so that reading advances the bar. A total of 0 means that the size is unknown.
func (b *Bar) Reader(what string, total int64, r io.Reader) io.Reader {
	return &progressReader{r, b, api.Progress{What: what, Total: total, Unit: "bytes"}}
}

type progressReader struct {
	r   io.Reader
	bar *Bar
	at  api.Progress
}

// Read implements io.Reader.
func (c *progressReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.at.Done += int64(n)
	c.bar.Report(c.at)
	return n, err
}

// Report updates the bar. It is safe for concurrent use.
func (b *Bar) Report(p api.Progress) {
	if b.out == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.pb == nil || b.mu.what != p.What {
		b.finishLocked()
		b.mu.what = p.What
		b.mu.pb = pb.New64(p.Total).SetWriter(b.out).Set("prefix", p.What+" ").Set(pb.Bytes, p.Unit == "bytes").Start()
	}
	b.mu.pb.SetTotal(p.Total).SetCurrent(p.Done)
}

func (b *Bar) finishLocked() {
	if b.mu.pb != nil {
		b.mu.pb.Finish()
		b.mu.pb = nil
	}
}

// Close ends the bar's line. A later Report starts a new one.
func (b *Bar) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.finishLocked()
}
