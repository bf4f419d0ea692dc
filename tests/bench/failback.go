package main

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

const (
	failbackChange = 64 << 20
	failbackWrite  = 64 << 10
)

// failbackCost is the cost of one failback at the home gateway.
type failbackCost struct {
	space, link    float64 // bytes
	copy, downtime time.Duration
}

// measureFailback fails back a volume without holes, in which failbackChange random bytes were
// spread evenly at the standby site.
func measureFailback(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench failback`, %s\n\n", machine())
	row(&b, []string{"volume", "further space, MiB", "link, MiB", "copy, s", "downtime, s"})
	b.WriteString("|---|---:|---:|---:|---:|\n")

	for _, gib := range []int64{1, 10} {
		c, err := failbackRun(ctx, o, gib<<30)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "| %d GiB | %.1f | %.1f | %.1f | %.2f |\n", gib, c.space/(1<<20), c.link/(1<<20), c.copy.Seconds(), c.downtime.Seconds())
		fmt.Printf("%d GiB: %+v\n", gib, c)
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// spent returns the space that the home gateway uses apart from its write log, and the bytes on its
// link.
func (s *scriptedSites) spent() (space, link float64) {
	s.do(func() error {
		out, err := harness.Run(s.ctx, "du", "-sB1", "--exclude=log-*", filepath.Join(s.dir, "gw1", "groups"))
		_, scanned := fmt.Sscan(out, &space)
		for _, direction := range []string{"sent", "received"} {
			n, failed := s.daemons["gw1"].Metric(s.ctx, "weir_wire_bytes_total", map[string]string{"direction": direction})
			link += n
			err = cmp.Or(err, failed)
		}
		return cmp.Or(err, scanned)
	})
	return space, link
}

func failbackRun(ctx context.Context, o options, size int64) (c failbackCost, err error) {
	s, err := newScriptedSites(ctx, o)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, s.close()) }()

	s.failOver(size)
	if s.err != nil {
		return c, s.err
	}

	host, err := client.Dial(s.daemons["gw2"].Addresses.NBD, "v")
	if err != nil {
		return c, err
	}
	defer host.Close()

	data := make([]byte, failbackWrite)
	for off := int64(0); off < size; off += size / (failbackChange / failbackWrite) {
		_, _ = cryptorand.Read(data) // it cannot fail
		s.do(func() error { return host.WriteAt(data, off, false) })
	}

	s.weir("gw2", "wait", "v")
	s.weir("p1", "failback", "v", "--hold")
	space, link := s.spent()
	began := time.Now()
	s.weir("gw1", "failback", "v", "--yes")
	c.copy = time.Since(began)
	c.space, c.link = s.spent()
	c.space -= space
	c.link -= link

	s.do(func() (err error) {
		c.downtime, err = s.switchHost(host)
		return err
	})

	return c, s.err
}

// failOver replicates an adopted image from gw1, and lets gw2 serve its standby disk.
func (s *scriptedSites) failOver(size int64) {
	image, disk := filepath.Join(s.dir, "image.raw"), filepath.Join(s.dir, "disk.raw")
	addr, _, err := freePort()
	s.do(func() error {
		if err != nil {
			return err
		}
		return writeNumberedBlocks(image, size)
	})
	s.start("p1", "provider", "--listen", addr, "--bootstrap")

	for _, name := range []string{"gw1", "gw2"} {
		s.start(name, "gateway", "--providers", addr, "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0")
	}

	s.weir("gw1", "volume", "create", "v", "--adopt", image)
	s.weir("gw1", "disk", "add", "v", "raw", disk, "--node", "p1")
	s.weir("gw1", "wait", "v", "--timeout", "30m")
	s.serveAtStandby(disk)
}

// serveAtStandby fails gw1 over, and lets gw2 serve the volume v from its standby disk.
func (s *scriptedSites) serveAtStandby(disk string) {
	s.weir("p1", "failover", "gw1/main", "--force")
	s.weir("p1", "group", "grant", "gw1/main", "--to", "gw2")
	s.weir("gw2", "group", "restore", "--from", "gw1/main", "--disk", "v="+disk)
}

// writeNumberedBlocks creates an image whose blocks all differ, but compress well, so that the
// first sync is short.
func writeNumberedBlocks(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}

	buf := make([]byte, 1<<20)
	for off := int64(0); off < size && err == nil; off += int64(len(buf)) {
		for at := 0; at < len(buf); at += 4096 {
			binary.LittleEndian.PutUint64(buf[at:], uint64(off)+uint64(at)+1)
		}
		_, err = f.Write(buf)
	}

	return errors.Join(err, f.Close())
}

// switchHost ends the hold. Once the failback waits for the host, it returns the time from its
// logout to its first write at home.
func (s *scriptedSites) switchHost(host *client.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Minute)
	var command sync.WaitGroup
	defer command.Wait()
	defer cancel()

	args := []string{s.binary, "failback", "v", "--admin", s.daemons["p1"].Addresses.Admin}
	command.Go(func() { _, _ = harness.Run(ctx, args...) }) // the write below shows its success

	for waits := false; !waits; {
		st, err := s.daemons["p1"].Client.Status(ctx)
		if err := cmp.Or(err, sleep(ctx, time.Second)); err != nil {
			return 0, err
		}
		waits = len(st.Failbacks) > 0 && st.Failbacks[0].Stage == api.StageStopping && st.Failbacks[0].Progress().Waiting != ""
	}

	began := time.Now()
	err := host.Close()
	for ; err == nil; err = sleep(ctx, 10*time.Millisecond) {
		if c, refused := client.Dial(s.daemons["gw1"].Addresses.NBD, "v"); refused == nil {
			err := errors.Join(c.WriteAt(make([]byte, 4096), 0, true), c.Close())
			return time.Since(began), err
		}
	}

	return 0, err
}
