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

// file is a Tracker on disk.
type file struct {
	Saved time.Time `json:"saved"` // the time to which the ages are relative
	Calls []Call    `json:"calls"`
}

// Load merges the calls that SaveLoop saved at path, if the file exists. The Tracker remains usable
// after an error.
func (b *Tracker) Load(path string) error {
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

func (b *Tracker) save(path string) error {
	f := file{Saved: b.now(), Calls: b.Calls()}
	if len(f.Calls) == 0 {
		return nil
	}
	return durable.ReplaceJSON(path, f)
}

// SaveLoop saves the Tracker at path until ctx is canceled: within a second after a gateway
// appears, stops or moves, otherwise every minute, and once more before it returns.
func (b *Tracker) SaveLoop(ctx context.Context, path string, log *slog.Logger) {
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
				log.Warn("the times of the last contact with gateways could not be saved", "file", path, "err", err)
			}
		}
	}
}
