package output

import (
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/cheggaaa/pb/v3"
	"github.com/mattn/go-isatty"

	"github.com/weirstor/weir/admin/api"
)

// Bar is a progress bar. It is shown only on a terminal, but notes and the reasons why an operation
// waits are also printed to a file or pipe.
type Bar struct {
	out     io.Writer // nil if no bar is shown
	reasons io.Writer // nil if nothing at all is printed
	mu      struct {
		sync.Mutex
		pb      *pb.ProgressBar
		what    string
		waiting string
		note    string
	}
}

// NewBar returns a bar that writes to out. It prints nothing if quiet is set.
func NewBar(out io.Writer, quiet bool) *Bar {
	if quiet {
		return &Bar{}
	}
	if f, ok := out.(*os.File); !ok || !isatty.IsTerminal(f.Fd()) {
		return &Bar{reasons: out}
	}
	return &Bar{out: out, reasons: out}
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
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.reasons != nil && p.Note != "" && p.Note != b.mu.note {
		b.finishLocked()
		b.mu.note = p.Note
		fmt.Fprintln(b.reasons, Escape(p.Note, ""))
	}

	if b.reasons != nil && p.Waiting != "" && p.Waiting != b.mu.waiting {
		b.finishLocked()
		b.mu.waiting = p.Waiting
		fmt.Fprintln(b.reasons, Escape(p.What+": waiting: "+p.Waiting, "\n"))
	}

	if b.out == nil {
		return
	}

	if b.mu.pb == nil || b.mu.what != p.What {
		b.finishLocked()
		b.mu.what = p.What
		b.mu.pb = pb.New64(p.Total).SetWriter(b.out).Set("prefix", p.What+" ").Set(pb.Bytes, p.Unit == "bytes").Start()
	}

	b.mu.pb.SetTotal(p.Total).SetCurrent(p.Done).Set("suffix", Escape(p.Outlook, ""))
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
