package contact

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/weirstor/weir/intercept/durable"
)

const (
	saveEvery    = time.Minute
	fileBytesMax = 4 << 20
)

// file is a Book on disk.
type file struct {
	Saved time.Time `json:"saved"` // what the ages count from
	Calls []Call    `json:"calls"`
}

// Load takes in what Keep has left at path, if anything. After an error the Book works all the same.
func (b *Book) Load(path string) error {
	var f file
	if err := durable.ReadJSON(path, fileBytesMax, &f); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	away := max(b.now().Sub(f.Saved), 0)
	for i := range f.Calls {
		f.Calls[i].Age += away
	}
	b.Merge(f.Calls)
	return nil
}

func (b *Book) save(path string) error {
	f := file{Saved: b.now(), Calls: b.Calls()}
	if len(f.Calls) == 0 {
		return nil
	}
	return durable.ReplaceJSON(path, f)
}

// Keep saves the Book at path until ctx ends: within a second when a gateway comes or leaves, else every minute, and at the end.
func (b *Book) Keep(ctx context.Context, path string, log *slog.Logger) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for saved, ended := b.now(), false; !ended; {
		select {
		case <-ctx.Done():
			ended = true
		case <-tick.C:
		}
		if b.tick() || ended || b.now().Sub(saved) >= saveEvery {
			saved = b.now()
			if err := b.save(path); err != nil {
				log.Warn("when gateways were last heard is not saved", "file", path, "err", err)
			}
		}
	}
}
