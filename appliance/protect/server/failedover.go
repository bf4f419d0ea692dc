package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/shell"
)

const (
	failedOverHook = "/etc/weir-protect.d/failed-over"
	hookTimeout    = 5 * time.Minute
)

var errFailedOver = errors.New(api.Step("this server was failed over, and is running beside its copy; shut it down, or run", "weir protect server --remove"))

// failoverWatch is the gateway and the source as the loop of rounds sees them. It keeps the agent
// of a failed-over server installed and reporting, so that the alert lasts and the hook runs again
// at each boot. The agent of a server that was cut over stays too, and powers it off at each boot.
type failoverWatch struct {
	protect.Target
	*source

	failedOver atomic.Bool // in the latest orders
	moved      atomic.Bool // likewise
	hookDone   bool
}

// run is protect.Run for this server.
func (s *source) run(ctx context.Context, gateway protect.Target) error {
	w := &failoverWatch{Target: gateway, source: s}
	return protect.Run(ctx, protect.Options{Machine: s.Machine, Source: w, Target: w, Logger: s.log})
}

// Report implements protect.Target.
func (w *failoverWatch) Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	orders, err := w.Target.Report(ctx, machine, in)
	if err == nil {
		w.failedOver.Store(orders.FailedOver)
		w.moved.Store(orders.Moved)
	}
	return orders, err
}

// Remove implements protect.Source.
func (w *failoverWatch) Remove(ctx context.Context) error {
	// The disks are compared because the destination may have been given the server's system UUID.
	if isStopped(w.host) || (w.moved.Load() && w.hasOwnDisk(w.host)) {
		return powerOff()
	}
	if !w.failedOver.Load() {
		return w.source.Remove(ctx)
	}
	if w.hookDone {
		return errFailedOver
	}
	w.log.Error(shell.OneLine(errFailedOver.Error()), "machine", w.Machine)
	err := w.runHook(ctx)
	w.hookDone = err == nil
	return errors.Join(errFailedOver, err)
}

func (w *failoverWatch) runHook(ctx context.Context) error {
	path := w.host.Path(failedOverHook)
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()

	c := exec.CommandContext(ctx, path)
	c.Env, c.Stdout, c.Stderr = append(os.Environ(), "WEIR_MACHINE="+w.Machine), os.Stderr, os.Stderr
	if err := c.Run(); err != nil {
		return fmt.Errorf("the hook %s has failed, and is run again: %w", failedOverHook, err)
	}
	return nil
}
