package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const (
	parkedGrace   = 15 * time.Second   // for a restart or a restore, before the disks are opened unasked
	parkedRefresh = 7 * 24 * time.Hour // other hosts can write to network storage without a trace on this one
	startPoll     = 250 * time.Millisecond
)

// parking is the stored state of a VM that is shut off, and has a disk that only libvirt can open.
type parking struct {
	Mark   string    `json:"mark,omitempty"`   // changes whenever the VM may have changed
	Since  time.Time `json:"since,omitzero"`   // the VM has had that mark since then
	Copied bool      `json:"copied,omitempty"` // a sealed round has read the VM with that mark
	Wanted bool      `json:"wanted,omitempty"` // see RequestRead
}

// at returns the state after the VM was found with a mark.
func (p parking) at(mark string, now time.Time) parking {
	if p.Mark == mark {
		return p
	}
	return parking{Mark: mark, Since: now, Wanted: p.Wanted}
}

// readDue reports whether a round that nobody waits for reads the VM. exclusive says that the VM
// cannot start meanwhile.
func (p parking) readDue(exclusive bool, now time.Time) bool {
	switch {
	case p.Wanted:
		return true
	case exclusive:
		return false
	case p.Copied:
		return now.Sub(p.Since) >= parkedRefresh
	}
	return now.Sub(p.Since) >= parkedGrace
}

// RequestRead lets the rounds open a parked VM until one of them is sealed. No Source may be using
// dir.
func RequestRead(files durable.Files, dir string) error {
	st, err := loadState(files, dir, func(string) {})
	if err != nil {
		return err
	}
	st.Parked.Wanted = true
	return stateFile(dir).Write(files, st)
}

// needsServer reports whether inspectImage has failed only because the disk needs a DiskServer, and
// not because it is damaged or missing.
func needsServer(d disk, unreadable error) bool {
	if d.Element == nil || strings.Contains(d.Image+diskid.Source(d.Element), GuardSuffix) {
		return false
	}
	if _, err := os.Stat(d.Image); d.Image != "" && errors.Is(err, os.ErrNotExist) {
		return false
	}
	return opaque(d.Element) != "" || errors.Is(unreadable, os.ErrPermission)
}

// exclusive reports whether the servers of a parked VM would keep it from starting. QEMU locks
// files and devices, and a clone VOLUME@CLONE admits one host.
func (inv inventory) exclusive() bool {
	return slices.ContainsFunc(inv.images(), func(d disk) bool {
		shared := d.Element.Attr("type") == "network" && !strings.Contains(diskid.Source(d.Element), "@")
		return d.Stamp == "" && !shared
	})
}

// parkedMark returns a value for parking.Mark. For storage without a stamp, only libvirt's events
// show that the VM has not run.
func (s *Source) parkedMark(ctx context.Context, inv inventory) (string, error) {
	facts := []string{inv.XML}
	for _, d := range inv.images() {
		stamp, err := WriteStamp(d.Image)
		if err != nil {
			stamp, err = s.offPeriod.id(ctx, s.config)
		}
		if err != nil {
			return "", err
		}
		facts = append(facts, stamp)
	}

	return fmt.Sprintf("%x", xxh3.HashString128(strings.Join(facts, "\n")).Bytes()), nil
}

// parkingAfter returns the state to store when the round that reads inv has been sealed.
func (s *Source) parkingAfter(ctx context.Context, inv inventory) (parking, error) {
	if !slices.ContainsFunc(inv.images(), func(d disk) bool { return d.Socket != "" }) {
		s.offPeriod.end()
		return parking{}, s.update(func(st *state) { st.Parked = parking{} })
	}
	mark, err := s.parkedMark(ctx, inv)
	return parking{Mark: mark, Since: s.describedAt, Copied: true}, err
}

// Open implements protect.Opener.
func (s *Source) Open(ctx context.Context, requested bool) (out protect.Opening, _ error) {
	inv := s.described
	mark, err := s.parkedMark(ctx, inv)
	if err != nil {
		return out, err
	}

	// A start just before the mark would otherwise go unnoticed.
	if again, err := s.inspectHypervisor(ctx); err != nil || again.Running {
		s.offPeriod.end()
		return protect.Opening{Soon: true}, err
	}

	now := time.Now()
	p := s.state.Parked.at(mark, now)
	if err := s.update(func(st *state) { st.Parked = p }); err != nil {
		return out, err
	}

	out.Period = api.ParkedPeriod{Since: p.Since, Until: now}
	if requested || p.readDue(inv.exclusive(), now) {
		s.endServers, err = s.serve(ctx)
		out.Close = s.endServers
		return out, err
	}

	out.Soon = !p.Copied && !inv.exclusive()

	switch {
	case s.doubt(inv) != "":
		out.Period.Reason = s.doubt(inv)
	case p.Copied:
		out.Period.Reason = "the machine is shut off on this host, and its disks were read at " + api.TimeText(p.Since)
	default:
		out.Period.Reason = api.Step("the machine is shut off, and any writes after its last round are not copied yet; to copy them, run",
			shell.Join("weir", "snapshot", "create", s.machine+"@off-"+p.Since.UTC().Format("20060102-150405")))
	}

	return out, nil
}

// serve starts the servers of a parked VM. They end when done is called, or as soon as the VM
// begins to start, because its storage may serve only one client at a time.
func (s *Source) serve(ctx context.Context) (done func(), _ error) {
	closeServers, err := expose(ctx, s.config, forOneRound)
	if err != nil {
		s.tidy = false
		return nil, err
	}

	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer closeServers()
		awaitActive(watching, s.config)
	})

	return sync.OnceFunc(func() {
		stop()
		watcher.Wait()
		s.tidy = false // a server remains if libvirt was unreachable
	}), nil
}

// awaitActive returns when the VM begins to start, which causes no event, when libvirt fails, or
// when ctx ends.
func awaitActive(ctx context.Context, c Config) {
	h, err := connect(ctx, c)
	if err != nil {
		return
	}
	defer h.close()
	for backoff.Sleep(ctx, startPoll) == nil {
		if running, err := h.running(ctx); err != nil || running {
			return
		}
	}
}
