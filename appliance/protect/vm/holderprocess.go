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
	"syscall"
	"time"
)

// holderExitWait is how long a round waits for its holder to clean up. The holder continues alone
// after that.
const holderExitWait = 20 * time.Second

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

// during runs read while the holder keeps a backup. It succeeds only if the backup was intact until
// read returned.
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
