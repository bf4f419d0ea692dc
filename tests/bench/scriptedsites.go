package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/tests/harness"
)

// scriptedSites runs the steps of a measurement with the home gateway gw1, and with the node p1 and
// the gateway gw2 at the standby site. After an error, it skips all further steps.
type scriptedSites struct {
	ctx         context.Context
	binary, dir string
	network     *harness.Network // if set, the standby site is on its other machine
	daemons     map[string]*harness.Daemon
	err         error
}

// newScriptedSites creates the certificates, and starts no daemon. The caller must close the sites.
func newScriptedSites(ctx context.Context, o options) (*scriptedSites, error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return nil, err
	}

	s := &scriptedSites{ctx: ctx, binary: o.binary, dir: dir, network: o.network, daemons: map[string]*harness.Daemon{}}
	s.run(s.binary, "cluster", "init", "--out", s.path("certs"), "--nodes", "p1", "--gateways", "gw1,gw2")
	return s, nil
}

// close kills the daemons, and removes all files.
func (s *scriptedSites) close() (err error) {
	for _, d := range s.daemons {
		err = errors.Join(err, d.Kill())
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

func (s *scriptedSites) path(name string) string { return filepath.Join(s.dir, name) }

func (s *scriptedSites) do(step func() error) {
	if s.err == nil {
		s.err = step()
	}
}

// run runs a program, and returns its output.
func (s *scriptedSites) run(argv ...string) (output string) {
	s.do(func() (err error) {
		output, err = harness.Run(s.ctx, argv...)
		return err
	})
	return output
}

// runAt is like run, on the machine of the named daemon.
func (s *scriptedSites) runAt(name string, argv ...string) string {
	if s.network != nil && name != "gw1" {
		argv = s.network.On(secondaryMachine, argv...)
	}
	return s.run(argv...)
}

// weir runs a command for the named daemon.
func (s *scriptedSites) weir(at string, args ...string) string {
	return s.runAt(at, slices.Concat([]string{s.binary}, args, []string{"--data", s.path(at)})...)
}

func (s *scriptedSites) spec(name string, args []string) harness.Spec {
	return harness.Spec{
		Binary: s.binary,
		Data:   s.path(name),
		Log:    s.path(name + ".log"),
		Args:   append(args, "--certs", filepath.Join(s.dir, "certs", name), "--admin", "127.0.0.1:0"),
	}
}

// start starts a daemon on this machine.
func (s *scriptedSites) start(name string, args ...string) {
	s.launch(name, func() (*harness.Daemon, error) { return s.spec(name, args).Start(s.ctx) })
}

// startAcrossLink starts a daemon on the other machine, and waits until it listens on addr.
func (s *scriptedSites) startAcrossLink(name, addr string, args ...string) {
	s.launch(name, func() (*harness.Daemon, error) { return startAcrossLink(s.ctx, s.network, s.spec(name, args), addr) })
}

func (s *scriptedSites) launch(name string, start func() (*harness.Daemon, error)) {
	s.do(func() error {
		d, err := start()
		if err == nil {
			s.daemons[name] = d
		}
		return err
	})
}
