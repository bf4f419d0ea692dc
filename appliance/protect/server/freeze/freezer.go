package freeze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// dirtyBytesMax is the most dirty page cache with which a freeze is attempted.
const dirtyBytesMax = 64 << 20

// Serve is the body of the freezer process. It reads a Request from in, writes a line to out when
// the freeze begins, and thaws when in ends, ctx is done or the limit is reached.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	var r Request
	if err := json.NewDecoder(in).Decode(&r); err != nil {
		return fmt.Errorf("reading the request to freeze: %w", err)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	go func() { // it ends with the process
		_, _ = io.Copy(io.Discard, in)
		cancel()
	}()

	return hold(ctx, kernel{}, r, out)
}

// hold freezes the file systems, and returns when all are thawed.
func hold(ctx context.Context, k system, r Request, out io.Writer) error {
	for _, mount := range r.Mounts {
		if ctx.Err() != nil {
			return nil
		}
		if err := k.sync(mount); err != nil {
			return err
		}
	}

	if dirty, err := k.dirtyBytes(); err != nil {
		return err
	} else if dirty > dirtyBytesMax {
		return fmt.Errorf("%d MiB of the page cache are still unwritten after a sync, so a freeze could last longer than permitted", dirty>>20)
	}

	if _, err := fmt.Fprintln(out, "freezing"); err != nil {
		return err
	}

	// Each file system has its own goroutine for the thaw, because the freeze of the next one can
	// block beyond the limit.
	ctx, cancel := context.WithTimeout(ctx, r.Limit)
	defer cancel()

	var thaws errgroup.Group
	for i, mount := range r.Mounts {
		if ctx.Err() != nil {
			break
		}

		record, err := freezeRecorded(k, r.Records, i, mount)
		if err == nil {
			thaws.Go(func() error {
				<-ctx.Done()
				if err := k.thaw(mount); err != nil {
					return err
				}
				return os.Remove(record)
			})
			continue
		}

		// Some file systems cannot be frozen, and a freeze by another program is not ours to end.
		if !errors.Is(err, syscall.EOPNOTSUPP) && !errors.Is(err, syscall.EBUSY) {
			cancel()
			return errors.Join(err, thaws.Wait())
		}
	}

	return thaws.Wait()
}
