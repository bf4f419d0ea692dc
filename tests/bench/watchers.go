package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// adminPages are the pages that the watchers keep open, each with its event stream.
var adminPages = []string{"/", "/volumes/v", "/groups/main", "/events"}

const scrapeEvery = time.Second

// watchers simulate browsers and Prometheus reading a server's admin port, until close is called.
type watchers struct {
	base, token     string
	cancel          context.CancelFunc
	work            sync.WaitGroup
	events, scrapes atomic.Int64
	mu              struct {
		sync.Mutex
		errs []error
	}
}

// watchAdmin opens the pages of the server at the URL base and starts scraping its metrics. dir is
// its data directory.
func watchAdmin(ctx context.Context, base, dir string) (*watchers, error) {
	token, err := os.ReadFile(filepath.Join(dir, "run", "token"))
	if err != nil {
		return nil, err
	}
	w := &watchers{base: base, token: strings.TrimSpace(string(token))}
	ctx, w.cancel = context.WithCancel(ctx)
	for _, page := range adminPages {
		w.begin(ctx, func() error { return w.follow(ctx, page) })
	}
	w.begin(ctx, func() error { return w.scrape(ctx) })
	return w, nil
}

func (w *watchers) begin(ctx context.Context, f func() error) {
	w.work.Add(1)
	go func() {
		defer w.work.Done()
		if err := f(); err != nil && ctx.Err() == nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.mu.errs = append(w.mu.errs, err)
		}
	}()
}

func (w *watchers) get(ctx context.Context, path, accept string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base+path, nil)
	if err != nil {
		return nil, err
	}

	r.Header.Set("Accept", accept)
	r.Header.Set("Authorization", "Bearer "+w.token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("%s: %s", path, resp.Status), resp.Body.Close())
	}
	return resp, nil
}

// follow reads the stream of a page until ctx is done.
func (w *watchers) follow(ctx context.Context, page string) error {
	resp, err := w.get(ctx, page, "text/event-stream")
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()

	in := bufio.NewScanner(resp.Body)
	in.Buffer(nil, 4<<20)

	for in.Scan() {
		if strings.HasPrefix(in.Text(), "event: ") {
			w.events.Add(1)
		}
	}

	return errors.Join(fmt.Errorf("the stream of %s has ended", page), in.Err())
}

// scrape reads the metrics until ctx is done.
func (w *watchers) scrape(ctx context.Context) error {
	tick := time.NewTicker(scrapeEvery)
	defer tick.Stop()

	for {
		resp, err := w.get(ctx, "/metrics", "text/plain")
		if err != nil {
			return err
		}

		_, err = io.Copy(io.Discard, resp.Body)
		if err = errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}

		w.scrapes.Add(1)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// close stops the watchers and returns their errors. It also fails if they received no event or no
// metrics.
func (w *watchers) close() error {
	w.cancel()
	w.work.Wait()
	http.DefaultClient.CloseIdleConnections()
	w.mu.Lock()
	defer w.mu.Unlock()

	if err := errors.Join(w.mu.errs...); err != nil {
		return err
	}
	if w.events.Load() == 0 || w.scrapes.Load() == 0 {
		return fmt.Errorf("%d events and %d scrapes: the server was not looked at", w.events.Load(), w.scrapes.Load())
	}
	return nil
}
