package hypervisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// ErrNoAgent reports that the QEMU guest agent is not running, or did not reply in time.
var ErrNoAgent = errors.New("the guest agent does not answer")

const (
	agentTimeoutSeconds = 10
	execPollMin         = 20 * time.Millisecond
	execPollMax         = time.Second
)

// agentRequest is a command of the guest agent's protocol
// (qemu.org/docs/master/interop/qemu-ga-ref.html).
type agentRequest struct {
	Execute   string         `json:"execute"`
	Arguments agentArguments `json:"arguments,omitzero"`
}

type agentArguments struct {
	Path          string   `json:"path,omitempty"`
	Args          []string `json:"arg,omitempty"`
	CaptureOutput bool     `json:"capture-output,omitempty"`
	PID           int64    `json:"pid,omitempty"`
}

type agentReply struct {
	PID      int64  `json:"pid"`
	Exited   bool   `json:"exited"`
	ExitCode int    `json:"exitcode"`
	Signal   int    `json:"signal"`
	Stdout   []byte `json:"out-data"`
	Stderr   []byte `json:"err-data"`
}

func (d Domain) agent(ctx context.Context, request agentRequest) (agentReply, error) {
	command, err := json.Marshal(request)
	if err != nil {
		return agentReply{}, err
	}

	var reply struct {
		Return agentReply `json:"return"`
	}

	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		text, err := l.QEMUDomainAgentCommand(dom, string(command), agentTimeoutSeconds, 0)
		if virt.HasCode(err, libvirt.ErrAgentUnresponsive, libvirt.ErrAgentUnsynced, libvirt.ErrAgentCommandTimeout) || err == nil && len(text) == 0 {
			return ErrNoAgent
		} else if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text[0]), &reply)
	})
	return reply.Return, err
}

// Ping returns nil if the guest agent answers.
func (d Domain) Ping(ctx context.Context) error {
	_, err := d.agent(ctx, agentRequest{Execute: "guest-ping"})
	return err
}

// Exec runs a program in the guest and waits for it. It returns the exit status, which is 128 plus
// the signal's number if the program was killed, and the standard output followed by the standard
// error. If ctx ends first, the program keeps running.
func (d Domain) Exec(ctx context.Context, program string, args ...string) (status int, output []byte, err error) {
	started, err := d.agent(ctx, agentRequest{"guest-exec", agentArguments{
		Path:          program,
		Args:          args,
		CaptureOutput: true,
	}})
	if err != nil {
		return 0, nil, err
	}

	for delay := execPollMin; ; delay = min(2*delay, execPollMax) {
		select {
		case <-ctx.Done():
			return 0, nil, fmt.Errorf("the command has not ended: %w", ctx.Err())
		case <-time.After(delay):
		}

		r, err := d.agent(ctx, agentRequest{"guest-exec-status", agentArguments{PID: started.PID}})
		if err != nil {
			return 0, nil, err
		}
		if r.Signal != 0 {
			r.ExitCode = 128 + r.Signal
		}
		if r.Exited {
			return r.ExitCode, append(r.Stdout, r.Stderr...), nil
		}
	}
}
