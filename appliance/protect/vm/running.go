package vm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/nbd/client"
)

// holderExitWait is how long a round waits for its holder to clean up. The holder continues alone after that.
const holderExitWait = 20 * time.Second

// copyRunning copies a running VM from a backup that a holder keeps. It also returns the VM as the holder found it.
func (s *Source) copyRunning(ctx context.Context, r *protect.Round) (protect.Result, inventory, error) {
	dir, err := os.MkdirTemp("", "weir-vm-")
	if err != nil {
		return protect.Result{}, inventory{}, err
	}
	defer os.RemoveAll(dir)
	request := holdRequest{Config: s.config, Dir: s.dir, Relay: filepath.Join(dir, "nbd"), Round: r.ID, Job: jobID(r.ID, 0), Disks: s.described.sourceDisks()}
	for _, d := range r.Disks {
		request.Since = append(request.Since, d.Since)
	}
	holder, err := startHolder(s.machine)
	if err != nil {
		return protect.Result{}, inventory{}, err
	}
	snap, err := holder.during(ctx, request, func(snap snapshot) error { return s.readBackup(ctx, r, request.Relay, snap) })
	if !holder.wait() || err != nil {
		// This is urgent if the holder was killed, so it waits neither for the next round nor stops for ctx.
		s.tidy = false
		urgent, cancel := context.WithTimeout(context.WithoutCancel(ctx), holderExitWait)
		defer cancel()
		_ = s.Tidy(urgent) // Describe repeats it and reports the error
	}
	if err != nil {
		return protect.Result{}, inventory{}, err
	}
	if snap.NotFrozen != "" {
		s.warnings = append(s.warnings, "the file systems were not frozen, so the recovery point is only crash-consistent: "+snap.NotFrozen)
	}
	if s.config.QMP != "" {
		err = s.update(func(st *state) { st.Last = &snap.Inventory })
	}
	return protect.Result{Moment: snap.Moment, Application: snap.Frozen}, snap.Inventory, err
}

// readBackup sends the changes of all disks from the exports at socket.
func (s *Source) readBackup(ctx context.Context, r *protect.Round, socket string, snap snapshot) error {
	at := func(export string) client.Place {
		return client.Place{Network: "unix", Address: socket, Export: export, Pipelined: true}
	}
	for i, d := range r.Disks {
		var err error
		switch {
		case i == len(snap.Inventory.Disks):
			err = sendNVRAM(ctx, d, at(s.config.nvramExport()))
		case d.Since == "" || snap.Untracked[i] != "":
			err = compare(ctx, d, at(d.Name), snap.Untracked[i])
		default:
			err = sendChanges(ctx, d, at(d.Name), at(s.config.object("changes", i)), s.config.changesBitmap())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// holderProcess is the gateway's end of a holder.
type holderProcess struct {
	in     io.WriteCloser
	out    *os.File
	exited chan error
}

func startHolder(machine string) (*holderProcess, error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{holderName, machine} // the argument is for ps
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of reach of the terminal's signals
	out, replies, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer replies.Close()
	cmd.Stdout = replies
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		out.Close()
		return nil, fmt.Errorf("starting the backup process: %w", err)
	}
	p := &holderProcess{in: in, out: out, exited: make(chan error, 1)}
	go func() { p.exited <- cmd.Wait() }()
	return p, nil
}

// during runs read while the holder keeps a backup. It succeeds only if the backup was intact until read returned.
func (p *holderProcess) during(ctx context.Context, request holdRequest, read func(snapshot) error) (snap snapshot, err error) {
	defer p.out.Close()
	defer p.in.Close()
	defer context.AfterFunc(ctx, func() { p.out.Close() })()
	replies := json.NewDecoder(p.out)
	if err = json.NewEncoder(p.in).Encode(request); err == nil {
		err = replies.Decode(&snap)
	}
	if err != nil {
		return snap, fmt.Errorf("the backup process has ended unexpectedly: %w", cmp.Or(ctx.Err(), err))
	}
	if snap.Error != "" {
		return snap, errors.New(snap.Error)
	}
	readErr := read(snap)
	p.in.Close()
	var v verdict
	if err := replies.Decode(&v); err != nil {
		return snap, fmt.Errorf("the backup process has ended unexpectedly: %w", cmp.Or(ctx.Err(), err))
	}
	if v.Error != "" { // it explains a failed read
		return snap, errors.New(v.Error)
	}
	return snap, readErr
}

// wait reports whether the holder has exited by itself in time.
func (p *holderProcess) wait() bool {
	select {
	case err := <-p.exited:
		return err == nil
	case <-time.After(holderExitWait):
		return false
	}
}
