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
)

const (
	failedOverHook = "/etc/weir-protect.d/failed-over"
	systemctlPath  = "/bin/systemctl"
	hookTimeout    = 5 * time.Minute
)

var errFailedOver = errors.New("this server was failed over, so it is shut down; its disks are unchanged")

// failoverWatch is the gateway and the source as the loop of rounds sees them. It keeps the agent
// of a server that lives elsewhere installed, so that the server is powered off again at each boot.
type failoverWatch struct {
	protect.Target
	*source

	failedOver atomic.Bool // in the latest orders
	moved      atomic.Bool // likewise
	stopping   bool        // the shutdown has been requested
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
	if w.stopping {
		return errFailedOver
	}
	if !w.hasOwnDisk(w.host) {
		return errors.New("this computer is the copy of a server that was failed over, so its agent sends no rounds")
	}

	// Unlike after a cutover, the disks may have the only copy of the last writes. The server
	// therefore shuts down in order, even if the hook fails.
	w.log.Error(errFailedOver.Error(), "machine", w.Machine)
	hookErr := w.runHook(ctx)
	err := exec.CommandContext(ctx, w.host.Path(systemctlPath), "poweroff").Run()
	if err != nil {
		err = fmt.Errorf("the shutdown has failed, and is tried again: %w", err)
	}
	w.stopping = err == nil
	return errors.Join(hookErr, err, errFailedOver)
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
		return fmt.Errorf("the hook %s has failed: %w", failedOverHook, err)
	}
	return nil
}
